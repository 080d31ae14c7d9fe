import type { NodeRef } from "../../../common/model/node.js";
import type { LeaseResponse } from "../../../common/model/lease.js";
import { LEASE_MS } from "../../../common/model/lease.js";
import { must } from "../raft/violation.js";
import type { SimulatedAgent } from "./agent.js";
import type { Process } from "./process.js";
import type { SimulatedRedis } from "./redis.js";

/**
 * Two servers may accept writes for this long: after a stranger promotes one, or one wakes up, its agent has to check it
 * and give the leader time to confirm it.
 */
const BOTH_MS = 700;
/** An agent that has just started first has to learn the state of its server. */
const FOUND_OUT_MS = LEASE_MS + BOTH_MS;

export type ObserverOptions = {
  readonly nowMs: () => number;
  readonly servers: () => readonly SimulatedRedis[];
  readonly agentOf: (redis: SimulatedRedis) => SimulatedAgent;
};

/** Checks the fencing invariants against the true state of all servers and agents. */
export class Observer {
  readonly #options: ObserverOptions;
  /** The lease that each agent holds. It runs from the time of the request. */
  readonly #leases = new Map<SimulatedRedis, { readonly askedMs: number; readonly agent: Process }>();
  #bothSinceMs = Infinity;
  bothMaxMs = 0;

  constructor(options: ObserverOptions) {
    this.#options = options;
  }

  /** Two primaries accept writes only briefly, as long as their agents are running. */
  onChange(): void {
    const { nowMs, servers, agentOf } = this.#options;
    this.#checkLeases();
    const taking = servers().filter((each) => {
      const { process, thereSinceMs } = agentOf(each);
      return each.takesWrites && process.isRunning && nowMs() - thereSinceMs > FOUND_OUT_MS;
    });
    if (taking.length < 2) this.#bothSinceMs = Infinity;
    else this.#bothSinceMs = Math.min(this.#bothSinceMs, nowMs());
    const bothMs = nowMs() - this.#bothSinceMs;
    this.bothMaxMs = Math.max(this.bothMaxMs, bothMs);
    must(
      bothMs <= BOTH_MS,
      "one primary takes writes",
      () => `${taking.map(({ addr }) => addr).join(" and ")} both have for ${Math.round(bothMs)} ms`,
    );
  }

  onLease(redis: SimulatedRedis, { granted, refused, askedAtMs }: LeaseResponse, askedTrueMs: number): void {
    const isNamed = (nodes: readonly NodeRef[]): boolean => nodes.some(({ addr }) => addr === redis.addr);
    if (isNamed(refused)) this.#leases.delete(redis);
    if (askedAtMs === 0 || !isNamed(granted)) return;
    const { nowMs, agentOf } = this.#options;
    if (askedTrueMs + LEASE_MS <= nowMs()) return;
    const askedMs = Math.max(askedTrueMs, this.#leases.get(redis)?.askedMs ?? 0);
    this.#leases.set(redis, { askedMs, agent: agentOf(redis).process });
    this.#checkLeases();
  }

  /** A snapshot of `from` is about to replace the dataset of `to`. */
  onFullSync(from: SimulatedRedis, to: SimulatedRedis): void {
    const { process, thereSinceMs } = this.#options.agentOf(from);
    must(
      from.isConfirmed || !process.isRunning || thereSinceMs >= from.startedMs,
      "a restarted server serves no full sync before it is confirmed",
      () => `${to.addr} receives what ${from.addr} loaded from its disk`,
    );
  }

  #checkLeases(): void {
    const { nowMs: now, agentOf } = this.#options;
    const nowMs = now();
    const live = [...this.#leases]
      .filter(([redis, { askedMs, agent }]) => {
        const { process, primary, demotedMs, startedMs } = redis;
        // The agent ignores a lease that it requested before the server restarted or was demoted.
        const isValid = askedMs + LEASE_MS > nowMs && askedMs >= Math.max(demotedMs, startedMs);
        const isFenced = agentOf(redis).state === "fenced";
        return isValid && !isFenced && primary === null && !process.isDead && !agent.isDead;
      })
      .map(([{ addr }]) => addr);
    must(live.length < 2, "one lease at a time", () => `${live.join(" and ")} have one`);
  }
}
