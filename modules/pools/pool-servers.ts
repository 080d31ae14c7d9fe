import { resolve } from "node:path";
import type { Clock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import { isRunning, sessionLeaderIn } from "../../common/process/processes.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { PoolOrder, PoolOrders, PoolServerReport } from "../../common/model/pool.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { SupervisedServer } from "../../agent/servers/supervised-server.js";
import { ServerNotes } from "../../agent/servers/server-notes.js";
import type { ServerNote } from "../../agent/servers/server-notes.js";

export type PoolServersOptions = {
  readonly stateDir: string;
  readonly config: () => AgentConfig;
  readonly isRegistered: (cluster: string, addr: string) => boolean;
  /** Called when `reports()` may have changed, so that the coordinators get it soon. */
  readonly onReportChange: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** How long the agent's own shutdown waits for servers that are stopping. */
const CLOSE_WAIT_MS = 3_000;

type PoolEntry = {
  order: PoolOrder;
  readonly stopping: AbortController;
  report: PoolServerReport;
  running: Promise<void>;
};

/**
 * Runs the servers that the coordinators order to keep a cluster at its minimum size. They outlive the agent: the next
 * agent finds them by their `ServerNote`, and restarts dead ones once the coordinators confirm the order.
 */
export class PoolServers {
  readonly #options: PoolServersOptions;
  readonly #notes: ServerNotes;
  readonly #closing = new AbortController();
  readonly #abandon = new AbortController();
  /** By order ID. */
  readonly #entries = new Map<string, PoolEntry>();
  #newestOrdersIndex: number;
  #hasOrders = false;

  constructor(options: PoolServersOptions) {
    this.#options = options;
    this.#notes = new ServerNotes(options.stateDir);
    // A lagging coordinator may not know about the servers here yet, so its orders must be ignored.
    this.#newestOrdersIndex = Math.max(0, ...this.#notes.all().map(({ order }) => Number(order?.id ?? 0)));
  }

  /**
   * Resumes supervising the servers that the previous agent left running.
   * @throws ClusterduckError CONFLICT if that agent had another ID: this one has no orders for them and would stop
   * them.
   */
  start(): void {
    for (const note of this.#notes.all()) {
      if (note.order === undefined) continue;
      const server = note.server ?? sessionLeaderIn(resolve(this.#notes.dataDir(note.name)));
      if (server === null || !isRunning(server)) continue;
      assertSameAgent(note, this.#options.config().id);
      if (note.server === null) this.#notes.write({ ...note, server });
      this.#supervise(note.order, note.phase === "leaving");
    }
  }

  applyOrders(orders: PoolOrders): void {
    if (orders.index < this.#newestOrdersIndex) return;
    this.#newestOrdersIndex = orders.index;
    this.#hasOrders = true;
    const wanted = new Map(orders.servers.map((order) => [order.id, order]));
    for (const [id, entry] of this.#entries) {
      const order = wanted.get(id);
      if (order !== undefined) entry.order = order;
      else if (entry.report.error === "") entry.stopping.abort();
      else this.#entries.delete(id);
    }
    for (const order of wanted.values())
      if (!order.isReplaced && !this.#entries.has(order.id)) this.#supervise(order);
    for (const { name, order } of this.#notes.all())
      if (order !== undefined && !this.#entries.has(order.id)) this.#retire(name);
    this.#options.onReportChange();
  }

  /** The state of each server, by order ID. Null until a coordinator has sent orders. */
  reports(): ReadonlyMap<string, PoolServerReport> | null {
    return this.#hasOrders ? new Map([...this.#entries].map(([id, { report }]) => [id, report])) : null;
  }

  /** Stops supervising. Servers keep running, but a draining one gets SIGTERM; the next agent finishes a slow stop. */
  async close(): Promise<void> {
    this.#closing.abort();
    const cancel = this.#options.clock.after(CLOSE_WAIT_MS, () => this.#abandon.abort());
    await Promise.all([...this.#entries.values()].map(({ running }) => running));
    cancel();
  }

  #supervise(order: PoolOrder, isStopping = false): void {
    const entry: PoolEntry = {
      order,
      stopping: new AbortController(),
      report: { addr: "", error: "" },
      running: Promise.resolve(),
    };
    if (isStopping) entry.stopping.abort();
    this.#entries.set(order.id, entry);
    entry.running = this.#run(entry);
  }

  /** Supervises one server until it is stopped or the agent closes. Never rejects. */
  async #run(entry: PoolEntry): Promise<void> {
    const { logger, onReportChange } = this.#options;
    const { order, stopping } = entry;
    const closing = this.#closing.signal;
    try {
      const server = await this.#open(entry);
      try {
        await withAnySignal([stopping.signal, closing], (signal) => server.run(signal));
        if (closing.aborted && !stopping.signal.aborted) return;
        if ((await server.stop(closing)) === "abandoned") return;
      } finally {
        server.release();
      }
    } catch (thrown) {
      entry.report = { addr: "", error: messageOf(thrown) };
      logger.warn("server.failed", { server: nameOf(order), error: thrown });
    }
    if (entry.report.error === "" || stopping.signal.aborted) this.#entries.delete(order.id);
    this.#retire(nameOf(order));
    onReportChange();
  }

  async #open(entry: PoolEntry): Promise<SupervisedServer> {
    const { config, clock, logger, isRegistered, onReportChange } = this.#options;
    const { order } = entry;
    const name = nameOf(order);
    const { id, commands, coordinators } = config();
    const recordedProcess = this.#notes.read(name)?.server ?? null;
    // A running server stays supervised even if its command was removed from the configuration.
    const isServerRunning = recordedProcess !== null && isRunning(recordedProcess);
    const command = Object.hasOwn(commands, order.command) ? commands[order.command] : undefined;
    const ports = command?.ports ?? null;
    if (ports === null && !isServerRunning)
      throw new ClusterduckError(
        "NOT_FOUND",
        `agent.commands on this host has no command "${order.command}" with "ports"`,
      );
    this.#notes.makeFolder();
    return SupervisedServer.open({
      name,
      cluster: order.cluster,
      notes: this.#notes,
      clock,
      logger,
      pooled: { order, agentId: id },
      mayStart: () => !entry.order.isReplaced,
      command: command ?? { command: [order.command], cwd: null, env: {}, user: null },
      ports: ports ?? { first: 1, last: 0 },
      timeouts: () => {
        const { drainMs, stopTimeoutMs } = { ...CONFIG_DEFAULTS.server, ...config().commands[order.command] };
        const key = `agent.commands.${order.command}`;
        return {
          drain: { ms: drainMs, setting: `${key}.drain` },
          stop: { ms: stopTimeoutMs, setting: `${key}.stop_timeout` },
        };
      },
      abandon: this.#abandon.signal,
      output: "ignore",
      host: isServerRunning ? "" : await sourceAddressFor(coordinators[0] ?? ""),
      isRegistered: async (addr) => isRegistered(order.cluster, addr),
      onServing: (addr) => {
        entry.report = { addr, error: "" };
        onReportChange();
      },
    });
  }

  #retire(name: string): void {
    const { clock, logger } = this.#options;
    this.#notes.retire(name, clock.wallMs()).catch((thrown: unknown) => {
      logger.warn("server.not_forgotten", { server: name, error: thrown });
    });
  }
}

function assertSameAgent({ agentId, addr, cluster }: ServerNote, id: string): void {
  if (agentId === undefined || agentId === id) return;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot start as agent "${id}": pool server ${addr} of cluster "${cluster}" is running on this host and belongs to agent "${agentId}"`,
    { hint: `Set agent.id to ${agentId}, or stop that agent's servers first if you do not need their data` },
  );
}

function nameOf({ cluster, id }: PoolOrder): string {
  return `${cluster}-pool-${id}`;
}
