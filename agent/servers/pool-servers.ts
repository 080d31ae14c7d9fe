import { resolve } from "node:path";
import type { Clock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { AgentConfig } from "../../common/config/model.js";
import { isRunning, sessionLeaderIn } from "../../common/process/processes.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { PoolOrder, PoolOrders, PoolServerReport } from "../../common/model/pool.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { KeptServer } from "./kept-server.js";
import { ServerNotes } from "./server-notes.js";
import type { ServerNote } from "./server-notes.js";

export type PoolServersOptions = {
  readonly stateDir: string;
  /** As it is now. */
  readonly config: () => AgentConfig;
  readonly isRegistered: (cluster: string, addr: string) => boolean;
  /** The coordinators are to hear of a server soon. */
  readonly onWord: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** How long the agent's own shutdown waits for servers that are stopping. Milliseconds. */
const CLOSE_WAIT_MS = 3_000;

type Kept = {
  order: PoolOrder;
  readonly stopping: AbortController;
  word: PoolServerReport;
  running: Promise<void>;
};

/**
 * The servers that this agent runs because clusters need more nodes. They outlive the agent: the next one finds them by
 * their notes, and starts what has died meanwhile when it hears that it is still wanted.
 */
export class PoolServers {
  readonly #options: PoolServersOptions;
  readonly #notes: ServerNotes;
  readonly #closing = new AbortController();
  readonly #abandon = new AbortController();
  /** Key: id. */
  readonly #kept = new Map<string, Kept>();
  /** Position of the newest orders. */
  #index: number;
  #hasHeard = false;

  constructor(options: PoolServersOptions) {
    this.#options = options;
    this.#notes = new ServerNotes(options.stateDir);
    // A coordinator that lags behind may not know yet what runs here.
    this.#index = Math.max(0, ...this.#notes.all().map(({ order }) => Number(order?.id ?? 0)));
  }

  /**
   * Finds the servers that an earlier agent has left.
   * @throws ClusterduckError CONFLICT where that one had another id: nobody wants them of this one, which would stop them all.
   */
  start(): void {
    for (const note of this.#notes.all()) {
      if (note.order === undefined) continue;
      const server = note.server ?? sessionLeaderIn(resolve(this.#notes.dataDir(note.name)));
      if (server === null || !isRunning(server)) continue;
      assertOwn(note, this.#options.config().id);
      if (note.server === null) this.#notes.write({ ...note, server });
      this.#keep(note.order, note.phase === "leaving");
    }
  }

  take(orders: PoolOrders): void {
    if (orders.index < this.#index) return;
    this.#index = orders.index;
    this.#hasHeard = true;
    const wanted = new Map(orders.servers.map((order) => [order.id, order]));
    for (const [id, kept] of this.#kept) {
      const order = wanted.get(id);
      if (order !== undefined) kept.order = order;
      else if (kept.word.error === "") kept.stopping.abort();
      else this.#kept.delete(id);
    }
    for (const order of wanted.values())
      if (!order.isReplaced && !this.#kept.has(order.id)) this.#keep(order);
    for (const { name, order } of this.#notes.all())
      if (order !== undefined && !this.#kept.has(order.id)) this.#forget(name);
    this.#options.onWord();
  }

  /** Null: nobody has said yet what is wanted. */
  words(): ReadonlyMap<string, PoolServerReport> | null {
    return this.#hasHeard ? new Map([...this.#kept].map(([id, { word }]) => [id, word])) : null;
  }

  /** The servers keep running. One that is draining gets SIGTERM now, and the next agent finishes a slow stop. */
  async close(): Promise<void> {
    this.#closing.abort();
    const cancel = this.#options.clock.after(CLOSE_WAIT_MS, () => this.#abandon.abort());
    await Promise.all([...this.#kept.values()].map(({ running }) => running));
    cancel();
  }

  #keep(order: PoolOrder, isLeaving = false): void {
    const kept: Kept = {
      order,
      stopping: new AbortController(),
      word: { addr: "", error: "" },
      running: Promise.resolve(),
    };
    if (isLeaving) kept.stopping.abort();
    this.#kept.set(order.id, kept);
    kept.running = this.#run(kept);
  }

  /** Never rejects. */
  async #run(kept: Kept): Promise<void> {
    const { logger, onWord } = this.#options;
    const { order, stopping } = kept;
    const closing = this.#closing.signal;
    try {
      const server = await this.#open(kept);
      try {
        await withAnySignal([stopping.signal, closing], (over) => server.run(over));
        if (closing.aborted && !stopping.signal.aborted) return;
        if ((await server.stop(closing)) === "abandoned") return;
      } finally {
        server.release();
      }
    } catch (thrown) {
      kept.word = { addr: "", error: messageOf(thrown) };
      logger.warn("server.failed", { server: nameOf(order), error: thrown });
    }
    if (kept.word.error === "" || stopping.signal.aborted) this.#kept.delete(order.id);
    this.#forget(nameOf(order));
    onWord();
  }

  async #open(kept: Kept): Promise<KeptServer> {
    const { config, clock, logger, isRegistered, onWord } = this.#options;
    const { order } = kept;
    const name = nameOf(order);
    const { id, commands, coordinators } = config();
    const known = this.#notes.read(name)?.server ?? null;
    // What runs is kept, whatever the file says by now.
    const isThere = known !== null && isRunning(known);
    const command = Object.hasOwn(commands, order.command) ? commands[order.command] : undefined;
    const ports = command?.ports ?? null;
    if (ports === null && !isThere)
      throw new ClusterduckError(
        "NOT_FOUND",
        `agent.commands on this host has no command "${order.command}" with "ports"`,
      );
    this.#notes.makeFolder();
    return KeptServer.open({
      name,
      cluster: order.cluster,
      notes: this.#notes,
      clock,
      logger,
      pooled: { order, agentId: id },
      mayStart: () => !kept.order.isReplaced,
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
      host: isThere ? "" : await sourceAddressFor(coordinators[0] ?? ""),
      isRegistered: async (addr) => isRegistered(order.cluster, addr),
      onServing: (addr) => {
        kept.word = { addr, error: "" };
        onWord();
      },
    });
  }

  #forget(name: string): void {
    const { clock, logger } = this.#options;
    this.#notes.forget(name, clock.wallMs()).catch((thrown: unknown) => {
      logger.warn("server.not_forgotten", { server: name, error: thrown });
    });
  }
}

function assertOwn({ agentId, addr, cluster }: ServerNote, id: string): void {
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
