import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, mkdirSync } from "node:fs";
import type { Clock } from "../../common/async/clock.js";
import type { AgentCommandConfig } from "../../common/config/schema/agent-commands.js";
import type { PortRange } from "../../common/config/schema/values.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import { ancestorsOf, identifyProcess, isRunning, readProcess } from "../../common/process/processes.js";
import type { ProcessId } from "../../common/process/processes.js";
import { withoutServiceManager } from "../../common/daemon/systemd/systemd.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, causedBy } from "../../common/errors.js";
import { inheritedEnvironment } from "../../common/system/inherited-environment.js";
import type { Logger } from "../../common/logging/logger.js";
import { formatAddress, parseAddress } from "../../common/model/address.js";
import type { PoolOrder } from "../../common/model/pool.js";
import { exitOf } from "../../common/process/child.js";
import { Supervisor } from "../../common/process/supervisor.js";
import { launchAs, lookUpUser } from "../../common/system/users.js";
import { claimPort } from "./claim-port.js";
import { openInheritedFiles } from "./inherited-files.js";
import { canConnect, drainServer, portOf } from "./server-connections.js";
import type { NamedTimeout } from "./server-connections.js";
import { serverCommand } from "./server-command.js";
import type { ServerNote, ServerNotes } from "./server-notes.js";
import { MARKER_VARIABLE, ServerProcesses } from "./server-processes.js";
import { stopServer } from "./server-stop.js";

export type SupervisedServerOptions = {
  /** The caller must have claimed this name. */
  readonly name: string;
  readonly cluster: string;
  readonly tags?: readonly string[];
  /** Set for a pool server: the coordinators' order, and the agent that received it. */
  readonly pooled?: { readonly order: PoolOrder; readonly agentId: string };
  /** Whether the server may be started or restarted. Default: always. */
  readonly mayStart?: () => boolean;
  /** The address that clients connect to. */
  readonly host: string;
  readonly command: Pick<AgentCommandConfig, "command" | "cwd" | "env" | "user">;
  readonly ports: PortRange;
  /** Read at each stop, so that a reloaded configuration applies to running servers. */
  readonly timeouts: () => { readonly drain: NamedTimeout; readonly stop: NamedTimeout };
  /** Stops waiting for a server that is shutting down. The next duck-agent process finishes the stop. */
  readonly abandon?: AbortSignal;
  readonly notes: ServerNotes;
  readonly output: "inherit" | "ignore";
  /** Whether the server is still a node of its cluster. */
  readonly isRegistered: (addr: string) => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when the server accepts connections, after each start or adoption. */
  readonly onServing?: (addr: string) => void;
};

const POLL_MS = 100;
/** Five early exits in a row point to a fault of the server itself, so only then does the delay grow. */
const RESTARTS = { firstMs: 500, maxMs: 30_000, stableAfterMs: 2_000, fastRestarts: 5 };

/** `killed`: the stop timeout expired. `abandoned`: the server is still shutting down. */
export type ServerStopResult = "stopped" | "killed" | "abandoned";

/**
 * Supervises one server: starts it, restarts it after an exit, and stops it. The server runs in its own session, so it
 * outlives the supervisor. The next supervisor adopts it (resumes supervising it) from its `ServerNote` on disk.
 */
export class SupervisedServer {
  readonly #options: SupervisedServerOptions;
  readonly #claim: PidFile | null;
  #note: ServerNote;
  /** The main process, if it is our child. Otherwise null, and its exit code is unknown. */
  #child: ChildProcess | null = null;
  /** The server's processes. Null between an exit and the next start. */
  #processes: ServerProcesses | null;
  /** Whether the server has ever accepted a connection, or may have before we adopted it. */
  #hasServed: boolean;

  private constructor(options: SupervisedServerOptions, note: ServerNote, claim: PidFile | null) {
    this.#options = options;
    this.#note = { ...note, tags: options.tags };
    this.#claim = claim;
    this.#processes = note.server === null ? null : this.#track(note.server, note.listener);
    this.#hasServed = note.server !== null || note.phase !== "starting";
    if (note.signalled !== undefined) this.#processes?.resume();
  }

  /** Adopts the running server of this name, or claims a port for a new one. Throws LISTEN_FAILED or DISK_FAILED. */
  static async open(options: SupervisedServerOptions): Promise<SupervisedServer> {
    const { name, cluster, pooled, host, notes } = options;
    const keeper = identifyProcess(process.pid);
    if (keeper === null) throw new Error("cannot find the current process in the process table");
    const known = notes.read(name);
    if (known !== null && known.cluster === cluster && known.server !== null && isRunning(known.server)) {
      options.logger.info("server.found", { server: name, addr: known.addr, pid: known.server.pid });
      const claim = notes.claim(`port-${portOf(known.addr)}`);
      return new SupervisedServer(options, { ...known, ...pooled, keeper, phase: "starting" }, claim);
    }
    // Prefer the previous port, because the cluster knows the server by that address.
    const { port, claim } = await claimPort(notes, options.ports, known === null ? null : portOf(known.addr));
    const addr = formatAddress({ kind: "tcp", host, port });
    const phase =
      known?.addr === addr && known.cluster === cluster ? phaseAfterExit(known.phase) : "starting";
    const note = { name, cluster, addr, keeper, server: null, phase };
    return new SupervisedServer(options, { ...note, ...pooled }, claim);
  }

  get addr(): string {
    return this.#note.addr;
  }

  /**
   * Keeps the server running until `signal` aborts (which does not stop it), or it exits and may not restart.
   * @throws ClusterduckError COMMAND_FAILED if the program cannot start, or a new pool server keeps exiting.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, name, pooled, mayStart = () => true } = this.#options;
    const supervisor = new Supervisor(RESTARTS, clock);
    await supervisor.keepRunning(signal, async () => {
      if (this.#processes === null && !mayStart()) return "stop";
      const processes = this.#processes ?? (await this.#start());
      const cause = await this.#watch(processes, signal);
      if (cause === null) return "stop";
      this.#updateNote({ phase: phaseAfterExit(this.#note.phase) });
      const { crashes, uptimeMs, delayMs } = supervisor.recordCrash({ wasReady: this.#hasServed });
      const { pid } = processes.main;
      logger.warn("server.exited", { server: name, pid, cause, livedMs: uptimeMs, againMs: delayMs });
      // The server's other processes may still hold the port, or have data to save.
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

  /** Deregisters the server, drains it unless `skipDrain` aborts, and stops all of its processes. */
  async stop(skipDrain: AbortSignal): Promise<ServerStopResult> {
    const { logger, name, notes } = this.#options;
    const processes = this.#processes;
    let result: ServerStopResult = "stopped";
    if (processes !== null) {
      this.#updateNote({ phase: "leaving" });
      if (processes.isRunning() && this.#note.signalled === undefined) {
        const { addr } = this;
        await drainServer({ ...this.#options, addr, timeout: this.#options.timeouts().drain }, skipDrain);
      }
      result = await this.#terminate(processes);
      if (result === "stopped")
        logger.info("server.stopped", { server: name, addr: this.addr, pid: processes.main.pid });
    }
    if (result !== "abandoned") notes.remove(name);
    this.release();
    return result;
  }

  /** Releases the claim on the port without stopping the server. */
  release(): void {
    this.#claim?.remove();
  }

  async #start(): Promise<ServerProcesses> {
    const { command, notes, name, output, pooled } = this.#options;
    const { cwd, env, user } = command;
    const address = parseAddress(this.addr);
    const host = address.kind === "tcp" ? address.host : "";
    const dir = cwd ?? notes.dataDir(name);
    const identity = user === null ? undefined : await lookUpUser(user);
    mkdirSync(dir, { recursive: true, mode: 0o750 });
    // Another user cannot traverse the state directory, so the server gets its data directory as ".".
    const needsRelativeDir = cwd === null && identity !== undefined;
    if (needsRelativeDir) chownSync(dir, identity.uid, identity.gid);
    const port = portOf(this.addr);
    const marker = randomUUID();
    // If this process is killed before it records the PID, the note and the data directory identify the server.
    this.#updateNote({ server: null, marker });
    const [file = "", ...args] = serverCommand(command.command, {
      host,
      port,
      dir: needsRelativeDir ? "." : dir,
    });
    // The environment of `duck-agent run` is meant for its server. The agent's is not, and may hold a join token.
    const inherited = pooled === undefined ? process.env : inheritedEnvironment();
    const {
      file: program,
      args: programArgs,
      ...launch
    } = launchAs(identity, {
      file,
      args,
      env: { ...withoutServiceManager(inherited), PORT: String(port), ...env, [MARKER_VARIABLE]: marker },
    });
    const files = openInheritedFiles(notes.dir, marker, output);
    let child: ChildProcess;
    try {
      child = spawn(program, programArgs, {
        ...launch,
        // A separate session: the server must not get our terminal's Ctrl-C, and must outlive this process.
        detached: true,
        stdio: files.stdio,
        cwd: dir,
      });
    } finally {
      files.close();
    }
    const { pid = -1 } = child;
    // The child may be a zombie already. Its start time is still needed to recognize a daemon that it forked.
    const server = identifyProcess(pid) ?? { pid, start: readProcess(pid)?.start ?? "", boot: "" };
    // Recorded immediately, so that the next supervisor finds the server.
    if (pid > 0) this.#updateNote({ server });
    try {
      await once(child, "spawn");
    } catch (thrown) {
      const hint = `The command was: ${[file, ...args].join(" ")}`;
      throw causedBy(thrown, "COMMAND_FAILED", `Cannot start server "${name}"`, hint);
    }
    child.unref();
    this.#child = child;
    this.#processes = this.#track(server, undefined);
    return this.#processes;
  }

  #track(main: ProcessId, listener: ProcessId | undefined): ServerProcesses {
    return new ServerProcesses({ main, listener, port: portOf(this.addr), marker: this.#note.marker });
  }

  /** Registers the server once it listens, and waits for its exit. Returns the cause, or null on abort. */
  async #watch(processes: ServerProcesses, signal: AbortSignal): Promise<string | null> {
    let isReady = false;
    for (;;) {
      // Before the test of `signal`, so that a stop reaches a daemon that has just been forked.
      if (!processes.isRunning()) {
        const { cause, mayHaveForked } = await this.#waitForMainExit();
        const daemon = mayHaveForked ? await this.#findDaemon(processes, isReady) : undefined;
        if (daemon === undefined) return signal.aborted ? null : cause;
        this.#adoptDaemon(processes, daemon);
      }
      if (signal.aborted) return null;
      if (!isReady && (await canConnect(this.addr))) isReady = await this.#register(processes);
      await this.#options.clock.sleep(POLL_MS, signal);
    }
  }

  /** Marks the server as serving, which makes it a node. Returns false if it has exited meanwhile. */
  async #register(processes: ServerProcesses): Promise<boolean> {
    const { logger, name, onServing } = this.#options;
    const [listener] = await processes.portOwners();
    if (!processes.isRunning()) return false;
    processes.listener = listener && idOf(listener);
    if (listener !== undefined && this.#child === null) {
      // A launcher can leave several programs. Only now is it known which of them is the server.
      const lineage = [listener, ...ancestorsOf(listener.pid)];
      if (!lineage.some(({ pid }) => pid === processes.main.pid)) this.#adoptDaemon(processes, listener);
    }
    this.#hasServed = true;
    this.#updateNote({ phase: "serving", listener: processes.listener, signalled: undefined });
    logger.info("server.serving", { server: name, addr: this.addr, pid: processes.main.pid });
    onServing?.(this.addr);
    return true;
  }

  async #waitForMainExit(): Promise<{ readonly cause: string; readonly mayHaveForked: boolean }> {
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

  #adoptDaemon(processes: ServerProcesses, daemon: ProcessId): void {
    this.#child = null;
    processes.main = idOf(daemon);
    this.#updateNote({ server: processes.main });
    this.#options.logger.info("server.daemonized", { server: this.#options.name, pid: daemon.pid });
  }

  async #terminate(processes: ServerProcesses): Promise<ServerStopResult> {
    const { clock, logger, name, abandon, timeouts } = this.#options;
    const { ms, setting } = timeouts().stop;
    const killed = await stopServer(processes, {
      clock,
      deadlineMs: clock.monotonicMs() + ms,
      abandon,
      signalled: this.#note.signalled,
      onSignalled: (signalled) => this.#updateNote({ signalled: signalled.map(idOf) }),
    });
    if (abandon?.aborted === true) return "abandoned";
    this.#processes = null;
    this.#updateNote({ server: null, listener: undefined, signalled: undefined });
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

  #updateNote(change: Partial<ServerNote>): void {
    this.#note = { ...this.#note, ...change };
    try {
      this.#options.notes.write(this.#note);
    } catch (thrown) {
      // A full disk must not stop the server.
      this.#options.logger.error("server.note_failed", { server: this.#note.name, error: thrown });
    }
  }
}

function phaseAfterExit(phase: ServerNote["phase"]): ServerNote["phase"] {
  return phase === "serving" ? "restarting" : phase;
}

/** Reduces a process to the fields that a note stores. */
function idOf({ pid, start, boot }: ProcessId): ProcessId {
  return { pid, start, boot };
}
