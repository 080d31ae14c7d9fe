import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync } from "node:fs";
import { connect } from "node:net";
import { portUse } from "../../appliers/file/connections.js";
import type { Clock } from "../../common/clock.js";
import type { AgentCommandConfig, PortRange } from "../../common/config/model.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import { identify, isRunning } from "../../common/daemon/processes.js";
import type { ProcessId } from "../../common/daemon/processes.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { inheritedEnvironment } from "../../common/inherited-environment.js";
import type { Logger } from "../../common/logger.js";
import { formatAddress, parseAddress } from "../../common/model/address.js";
import type { PoolOrder } from "../../common/model/pool.js";
import { lookUpUser } from "../../common/users.js";
import { claimPort } from "./claim-port.js";
import { serverCommand } from "./server-command.js";
import type { ServerNote, ServerNotes } from "./server-notes.js";

export type KeptServerOptions = {
  /** Claimed by the caller. */
  readonly name: string;
  readonly cluster: string;
  /** The tier wants it for a pool, of this agent. */
  readonly pooled?: { readonly order: PoolOrder; readonly agentId: string };
  /** Left out: always. */
  readonly mayStart?: () => boolean;
  /** Where others reach it. */
  readonly host: string;
  readonly command: Pick<AgentCommandConfig, "command" | "cwd" | "env" | "user">;
  readonly ports: PortRange;
  readonly notes: ServerNotes;
  /** Where its output goes. */
  readonly output: "inherit" | "ignore";
  /** Whether it is still a node of its cluster. */
  readonly isRegistered: (addr: string) => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** It answers, for the first time or again. */
  readonly onServing?: (addr: string) => void;
};

/** How often a server is looked at: whether it answers yet, still runs, or has ended. Milliseconds. */
const LOOK_EVERY_MS = 100;
const CONNECT_TIMEOUT_MS = 1_000;
/** Proxies have heard by then that a node is gone. Milliseconds. */
const PROXIES_TOLD_MS = 1_000;
/** Between an end and the next start. Milliseconds. */
const FIRST_PAUSE_MS = 500;
const LONGEST_PAUSE_MS = 30_000;
/** One that ends so often in a row, each time sooner than this, is at fault itself: the pauses grow. Milliseconds. */
const PATIENT_ENDS = 5;
const WELL_AFTER_MS = 2_000;
/** A server that was asked to end gets so long before it is killed. Milliseconds. */
const END_TIMEOUT_MS = 10_000;

/**
 * One server that runs until it is stopped: it has a session of its own, so that it outlives whoever keeps it, and is
 * found again by its note.
 */
export class KeptServer {
  readonly #options: KeptServerOptions;
  readonly #claim: PidFile | null;
  #note: ServerNote;
  #child: ChildProcess | null = null;

  private constructor(options: KeptServerOptions, note: ServerNote, claim: PidFile | null) {
    this.#options = options;
    this.#note = note;
    this.#claim = claim;
  }

  /** Finds the server of this name that still runs, or a port for a new one. @throws ClusterduckError LISTEN_FAILED, DISK_FAILED */
  static async open(options: KeptServerOptions): Promise<KeptServer> {
    const { name, cluster, pooled, host, notes } = options;
    const keeper = identify(process.pid);
    if (keeper === null) throw new Error("cannot find the current process in the process table");
    const known = notes.read(name);
    if (known !== null && known.cluster === cluster && known.server !== null && isRunning(known.server)) {
      options.logger.info("server.found", { server: name, addr: known.addr, pid: known.server.pid });
      const claim = notes.claim(`port-${portOf(known.addr)}`);
      return new KeptServer(options, { ...known, ...pooled, keeper, phase: "starting" }, claim);
    }
    // Its cluster knows it by its old address, where that is still free.
    const { port, claim } = await claimPort(notes, options.ports, known === null ? null : portOf(known.addr));
    const addr = formatAddress({ kind: "tcp", host, port });
    const phase = known?.addr === addr && known.cluster === cluster ? afterExit(known.phase) : "starting";
    const note = { name, cluster, addr, keeper, server: null, phase };
    return new KeptServer(options, { ...note, ...pooled }, claim);
  }

  get addr(): string {
    return this.#note.addr;
  }

  /**
   * Keeps it alive until `signal` aborts, when it runs on, or until it has ended and may not start again.
   * @throws ClusterduckError COMMAND_FAILED when its program cannot be started at all.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, name, onServing, mayStart = () => true } = this.#options;
    let ends = 0;
    while (!signal.aborted) {
      const startedMs = clock.monotonicMs();
      if (this.#note.server === null && !mayStart()) return;
      const server = this.#note.server ?? (await this.#start());
      if (await this.#answers(server, signal)) {
        this.#write({ phase: "serving" });
        logger.info("server.serving", { server: name, addr: this.addr, pid: server.pid });
        onServing?.(this.addr);
      }
      while (!signal.aborted && isRunning(server)) await clock.sleep(LOOK_EVERY_MS, signal);
      if (signal.aborted) return;
      // What it started itself may still hold its port.
      signalGroup(server, "SIGKILL");
      this.#write({ server: null, phase: afterExit(this.#note.phase) });
      const livedMs = clock.monotonicMs() - startedMs;
      ends = livedMs >= WELL_AFTER_MS ? 1 : ends + 1;
      const againMs = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** Math.max(0, ends - PATIENT_ENDS));
      const cause = await this.#causeOfEnd();
      logger.warn("server.exited", { server: name, pid: server.pid, cause, livedMs, againMs });
      await clock.sleep(againMs, signal);
    }
  }

  /** Has it leave its cluster, waits until its clients have left it or `hurry` aborts, and ends it. */
  async stop(hurry: AbortSignal): Promise<void> {
    const { clock, logger, name, notes } = this.#options;
    const { server } = this.#note;
    if (server !== null && isRunning(server)) {
      this.#write({ phase: "leaving" });
      await this.#clientsLeave(hurry);
      signalGroup(server, "SIGTERM");
      const deadlineMs = clock.monotonicMs() + END_TIMEOUT_MS;
      while (isRunning(server) && clock.monotonicMs() < deadlineMs) await clock.sleep(LOOK_EVERY_MS);
      signalGroup(server, "SIGKILL");
      logger.info("server.stopped", { server: name, addr: this.addr, pid: server.pid });
    }
    notes.remove(name);
    this.release();
  }

  /** It runs on without us. */
  release(): void {
    this.#claim?.remove();
  }

  async #start(): Promise<ProcessId> {
    const { command, notes, name, output, pooled } = this.#options;
    const { cwd, env, user } = command;
    const address = parseAddress(this.addr);
    const host = address.kind === "tcp" ? address.host : "";
    const dir = cwd ?? notes.dataDir(name);
    const identity = user === null ? null : await lookUpUser(user);
    mkdirSync(dir, { recursive: true, mode: 0o750 });
    // Another user cannot pass through the agent's own folder: it begins in this one, and needs no way there.
    const isEnclosed = cwd === null && identity !== null;
    if (isEnclosed) chownSync(dir, identity.uid, identity.gid);
    const port = portOf(this.addr);
    // Should we be killed before we know its pid, it is found by this note and its folder.
    this.#write({ server: null });
    const [file = "", ...words] = serverCommand(command.command, { host, port, dir: isEnclosed ? "." : dir });
    // The environment of `duck-agent run` is meant for its server. The agent's is not, and may hold a join token.
    const inherited = pooled === undefined ? process.env : inheritedEnvironment();
    const child = spawn(file, words, {
      // It does not speak to the service manager in our place.
      env: { ...inherited, NOTIFY_SOCKET: undefined, PORT: String(port), ...env },
      // A session of its own: Ctrl-C in our terminal is not meant for it, and it outlives us.
      detached: true,
      stdio: ["ignore", output, output],
      cwd: dir,
      ...identity,
    });
    const { pid = -1 } = child;
    // One that has ended already is as good as any that has.
    const server = identify(pid) ?? { pid, start: "", boot: "" };
    // At once: whoever comes after us must find it.
    if (pid > 0) this.#write({ server });
    try {
      await once(child, "spawn");
    } catch (thrown) {
      throw new ClusterduckError("COMMAND_FAILED", `Cannot start server "${name}": ${messageOf(thrown)}`, {
        cause: thrown,
        hint: `The command was: ${[file, ...words].join(" ")}`,
      });
    }
    // It keeps nobody from ending.
    child.unref();
    this.#child = child;
    return server;
  }

  async #causeOfEnd(): Promise<string> {
    const child = this.#child;
    if (child === null) return "unknown (the server was started by an earlier duck-agent process)";
    // Its end may be all that this process waits for.
    child.ref();
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
    return child.signalCode ?? `exit code ${child.exitCode}`;
  }

  /** False: it ended before, or `signal` aborted. */
  async #answers(server: ProcessId, signal: AbortSignal): Promise<boolean> {
    while (!signal.aborted && isRunning(server)) {
      if (await canConnect(this.addr)) return isRunning(server);
      await this.#options.clock.sleep(LOOK_EVERY_MS, signal);
    }
    return false;
  }

  async #clientsLeave(hurry: AbortSignal): Promise<void> {
    const { clock, isRegistered } = this.#options;
    while (!hurry.aborted && (await isRegistered(this.addr))) await clock.sleep(LOOK_EVERY_MS, hurry);
    await clock.sleep(PROXIES_TOLD_MS, hurry);
    const isUsed = async (): Promise<boolean> => {
      const use = await portUse([{ host: "", port: portOf(this.addr) }]);
      return use !== null && use.connections > 0;
    };
    while (!hurry.aborted && (await isUsed())) await clock.sleep(LOOK_EVERY_MS, hurry);
  }

  #write(change: Partial<ServerNote>): void {
    this.#note = { ...this.#note, ...change };
    try {
      this.#options.notes.write(this.#note);
    } catch (thrown) {
      // A full disk: the server goes on all the same.
      this.#options.logger.error("server.note_failed", { server: this.#note.name, error: thrown });
    }
  }
}

function afterExit(phase: ServerNote["phase"]): ServerNote["phase"] {
  return phase === "serving" ? "restarting" : phase;
}

function portOf(addr: string): number {
  const address = parseAddress(addr);
  return address.kind === "tcp" ? address.port : 0;
}

function canConnect(addr: string): Promise<boolean> {
  const address = parseAddress(addr);
  if (address.kind === "unix") return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connect({ host: address.host, port: address.port, timeout: CONNECT_TIMEOUT_MS });
    const end = (isThere: boolean): void => {
      socket.destroy();
      resolve(isThere);
    };
    socket.once("connect", () => end(true));
    socket.once("timeout", () => end(false));
    socket.once("error", () => end(false));
  });
}

/** The server leads a process group, which holds all that it has started. */
function signalGroup({ pid }: ProcessId, signal: NodeJS.Signals): void {
  if (pid <= 1) return;
  try {
    process.kill(-pid, signal);
  } catch {
    // All of it has ended.
  }
}
