import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, mkdirSync } from "node:fs";
import type { Clock } from "../../common/async/clock.js";
import type { AgentCommandConfig, PortRange } from "../../common/config/model.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import { ancestorsOf, identifyProcess, isRunning, readProcess } from "../../common/process/processes.js";
import type { ProcessId } from "../../common/process/processes.js";
import { withoutServiceManager } from "../../common/daemon/systemd.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { inheritedEnvironment } from "../../common/system/inherited-environment.js";
import type { Logger } from "../../common/logging/logger.js";
import { formatAddress, parseAddress } from "../../common/model/address.js";
import type { PoolOrder } from "../../common/model/pool.js";
import { exitOf } from "../../common/process/child.js";
import { Supervisor } from "../../common/process/supervisor.js";
import { lookUpUser } from "../../common/system/users.js";
import { claimPort } from "./claim-port.js";
import { openInheritedFiles } from "./inherited-files.js";
import { canConnect, drainServer, portOf } from "./server-connections.js";
import type { Timeout } from "./server-connections.js";
import { serverCommand } from "./server-command.js";
import type { ServerNote, ServerNotes } from "./server-notes.js";
import { MARKER_VARIABLE, ServerProcesses } from "./server-processes.js";
import { stopServer } from "./server-stop.js";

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
  /** Read at each stop, so that a reloaded configuration applies to running servers. */
  readonly timeouts: () => { readonly drain: Timeout; readonly stop: Timeout };
  /** Stops waiting for a server that is shutting down. The next duck-agent process finishes the stop. */
  readonly abandon?: AbortSignal;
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
/** Five early exits in a row point to a fault of the server itself, so only then does the delay grow. */
const RESTARTS = { firstMs: 500, maxMs: 30_000, stableAfterMs: 2_000, fastRestarts: 5 };

/** `killed`: the stop timeout expired. `abandoned`: the server is still shutting down. */
export type StopResult = "stopped" | "killed" | "abandoned";

/**
 * One server that runs until it is stopped: it has a session of its own, so that it outlives whoever keeps it, and is
 * found again by its note.
 */
export class KeptServer {
  readonly #options: KeptServerOptions;
  readonly #claim: PidFile | null;
  #note: ServerNote;
  /** Null if the main process is not our child, so that its exit code is unknown. */
  #child: ChildProcess | null = null;
  /** Null between two starts. */
  #processes: ServerProcesses | null;
  /** Whether the server has ever accepted a connection, or may have before we adopted it. */
  #hasServed: boolean;

  private constructor(options: KeptServerOptions, note: ServerNote, claim: PidFile | null) {
    this.#options = options;
    this.#note = note;
    this.#claim = claim;
    this.#processes = note.server === null ? null : this.#track(note.server, note.listener);
    this.#hasServed = note.server !== null || note.phase !== "starting";
    if (note.signalled !== undefined) this.#processes?.resume();
  }

  /** Finds the server of this name that still runs, or a port for a new one. @throws ClusterduckError LISTEN_FAILED, DISK_FAILED */
  static async open(options: KeptServerOptions): Promise<KeptServer> {
    const { name, cluster, pooled, host, notes } = options;
    const keeper = identifyProcess(process.pid);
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
   * @throws ClusterduckError COMMAND_FAILED when its program cannot be started, or a new pool server keeps exiting.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, name, pooled, mayStart = () => true } = this.#options;
    const supervisor = new Supervisor(RESTARTS, clock);
    await supervisor.keepRunning(signal, async () => {
      if (this.#processes === null && !mayStart()) return "stop";
      const processes = this.#processes ?? (await this.#start());
      const cause = await this.#watch(processes, signal);
      if (cause === null) return "stop";
      this.#write({ phase: afterExit(this.#note.phase) });
      const { crashes, uptimeMs, delayMs } = supervisor.recordCrash({ wasReady: this.#hasServed });
      const { pid } = processes.main;
      logger.warn("server.exited", { server: name, pid, cause, livedMs: uptimeMs, againMs: delayMs });
      // Its other processes may still hold the port, or data to save.
      if ((await this.#terminate(processes)) === "abandoned") return "stop";
      // The coordinators can then try another host before the pool's start timeout.
      if (pooled !== undefined && !this.#hasServed && crashes >= RESTARTS.fastRestarts)
        throw new ClusterduckError(
          "COMMAND_FAILED",
          `Server "${name}" exited ${crashes} times without listening on ${this.addr}; last cause: ${cause}`,
        );
      return "restart";
    });
  }

  /** Deregisters the server, drains it unless `hurry` aborts, and stops all of its processes. */
  async stop(hurry: AbortSignal): Promise<StopResult> {
    const { logger, name, notes } = this.#options;
    const processes = this.#processes;
    let result: StopResult = "stopped";
    if (processes !== null) {
      this.#write({ phase: "leaving" });
      if (processes.isRunning() && this.#note.signalled === undefined) {
        const { addr } = this;
        await drainServer({ ...this.#options, addr, timeout: this.#options.timeouts().drain }, hurry);
      }
      result = await this.#terminate(processes);
      if (result === "stopped")
        logger.info("server.stopped", { server: name, addr: this.addr, pid: processes.main.pid });
    }
    if (result !== "abandoned") notes.remove(name);
    this.release();
    return result;
  }

  /** It runs on without us. */
  release(): void {
    this.#claim?.remove();
  }

  async #start(): Promise<ServerProcesses> {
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
    const marker = randomUUID();
    // Should we be killed before we know its pid, it is found by this note and its folder.
    this.#write({ server: null, marker });
    const [file = "", ...words] = serverCommand(command.command, { host, port, dir: isEnclosed ? "." : dir });
    // The environment of `duck-agent run` is meant for its server. The agent's is not, and may hold a join token.
    const inherited = pooled === undefined ? process.env : inheritedEnvironment();
    const files = openInheritedFiles(notes.dir, marker, output);
    let child: ChildProcess;
    try {
      child = spawn(file, words, {
        env: { ...withoutServiceManager(inherited), PORT: String(port), ...env, [MARKER_VARIABLE]: marker },
        // A session of its own: Ctrl-C in our terminal is not meant for it, and it outlives us.
        detached: true,
        stdio: files.stdio,
        cwd: dir,
        ...identity,
      });
    } finally {
      files.close();
    }
    const { pid = -1 } = child;
    // The child may be a zombie already. Its start time is still needed to recognize a daemon that it forked.
    const server = identifyProcess(pid) ?? { pid, start: readProcess(pid)?.start ?? "", boot: "" };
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
    this.#processes = this.#track(server, undefined);
    return this.#processes;
  }

  #track(main: ProcessId, listener: ProcessId | undefined): ServerProcesses {
    return new ServerProcesses({ main, listener, port: portOf(this.addr), marker: this.#note.marker });
  }

  /** Registers the server when it accepts connections, and waits for it to exit. @returns The cause; null if `signal` aborted. */
  async #watch(processes: ServerProcesses, signal: AbortSignal): Promise<string | null> {
    let isReady = false;
    for (;;) {
      // Before the test of `signal`, so that a stop reaches a daemon that has just been forked.
      if (!processes.isRunning()) {
        const { cause, mayHaveForked } = await this.#mainExit();
        const daemon = mayHaveForked ? await this.#findDaemon(processes, isReady) : undefined;
        if (daemon === undefined) return signal.aborted ? null : cause;
        this.#follow(processes, daemon);
      }
      if (signal.aborted) return null;
      if (!isReady && (await canConnect(this.addr))) isReady = await this.#register(processes);
      await this.#options.clock.sleep(LOOK_EVERY_MS, signal);
    }
  }

  /** @returns False if the server has exited meanwhile. */
  async #register(processes: ServerProcesses): Promise<boolean> {
    const { logger, name, onServing } = this.#options;
    const [listener] = await processes.portOwners();
    if (!processes.isRunning()) return false;
    processes.listener = listener && idOf(listener);
    if (listener !== undefined && this.#child === null) {
      // A launcher can leave several programs. Only now is it known which of them is the server.
      const lineage = [listener, ...ancestorsOf(listener.pid)];
      if (!lineage.some(({ pid }) => pid === processes.main.pid)) this.#follow(processes, listener);
    }
    this.#hasServed = true;
    this.#write({ phase: "serving", listener: processes.listener, signalled: undefined });
    logger.info("server.serving", { server: name, addr: this.addr, pid: processes.main.pid });
    onServing?.(this.addr);
    return true;
  }

  async #mainExit(): Promise<{ readonly cause: string; readonly mayHaveForked: boolean }> {
    const child = this.#child;
    if (child === null)
      return { cause: "unknown (the server is not a child of this duck-agent process)", mayHaveForked: true };
    // The exit event may be all that keeps this process alive.
    child.ref();
    const { code, cause } = await exitOf(child);
    return { cause, mayHaveForked: code === 0 };
  }

  /** The process to supervise after the main process has exited, if the server went into the background. */
  async #findDaemon(processes: ServerProcesses, isReady: boolean): Promise<ProcessId | undefined> {
    if (!isReady) return (await processes.portOwners())[0] ?? processes.members()[0];
    if (processes.listener !== undefined && isRunning(processes.listener)) return processes.listener;
    // nginx opens its port before it forks. Without an exit code, these could be the workers of a crashed master.
    return this.#child === null ? undefined : (await processes.portOwners())[0];
  }

  #follow(processes: ServerProcesses, daemon: ProcessId): void {
    this.#child = null;
    processes.main = idOf(daemon);
    this.#write({ server: processes.main });
    this.#options.logger.info("server.daemonized", { server: this.#options.name, pid: daemon.pid });
  }

  async #terminate(processes: ServerProcesses): Promise<StopResult> {
    const { clock, logger, name, abandon, timeouts } = this.#options;
    const { ms, setting } = timeouts().stop;
    const killed = await stopServer(processes, {
      clock,
      deadlineMs: clock.monotonicMs() + ms,
      abandon,
      signalled: this.#note.signalled,
      onSignalled: (signalled) => this.#write({ signalled: signalled.map(idOf) }),
    });
    if (abandon?.aborted === true) return "abandoned";
    this.#processes = null;
    this.#write({ server: null, listener: undefined, signalled: undefined });
    if (killed.length === 0) return "stopped";
    logger.error("server.killed", {
      server: name,
      addr: this.addr,
      processes: killed.map((each) => `${each.name} (pid ${each.pid})`).join(", "),
      reason: `The server did not exit within ${formatDuration(ms)} of SIGTERM and got SIGKILL; unsaved data may be lost`,
      hint: `Raise ${setting} if the server needs more time`,
    });
    return "killed";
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

/** Only these fields are stored in a note. */
function idOf({ pid, start, boot }: ProcessId): ProcessId {
  return { pid, start, boot };
}
