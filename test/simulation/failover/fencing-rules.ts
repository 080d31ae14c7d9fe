import type { NodeRef } from "../../../common/model/node.js";
import type { LeaseResponse } from "../../../common/model/redis/lease.js";
import { must } from "../../support/violation.js";
import type { SimulatedAgent } from "./agent.js";
import type { SimulatedProcess } from "./process.js";
import type { SimulatedRedis } from "./redis.js";

/**
 * The longest tolerated split brain. After a manual promotion or a resumed process, the agent has to check its server
 * and give the leader time to confirm it.
 */
const SPLIT_BRAIN_MAX_MS = 700;
/** An agent that starts or wakes may wait for one lease less `marginMs`, but at most `maxMs`, before it fences. */
const GRACE = { marginMs: 2_000, maxMs: 3_000 };
const LEASE_MS = 1_200;

export type FencingRulesOptions = {
  readonly nowMs: () => number;
  readonly servers: () => readonly SimulatedRedis[];
  readonly agentOf: (redis: SimulatedRedis) => SimulatedAgent;
  /** The process that the coordinators have recorded as the primary. A cluster's only node gets no command for that. */
  readonly recordedRunId: () => string | undefined;
};

/** Checks the fencing invariants against the true state of all servers and agents. */
export class FencingRules {
  readonly #options: FencingRulesOptions;
  /** The lease that each agent holds. It runs from the time of the request. */
  readonly #leases = new Map<
    SimulatedRedis,
    { readonly askedMs: number; readonly leaseMs: number; readonly agent: SimulatedProcess }
  >();
  #graceMs = LEASE_MS;
  #splitBrainSinceMs = Infinity;
  /** The processes that were primaries when clusterduck promoted another server, and the time of that promotion. */
  readonly #replacedMs = new Map<SimulatedProcess, number>();

  constructor(options: FencingRulesOptions) {
    this.#options = options;
  }

  /** Two primaries accept writes only briefly, as long as their agents are running. */
  onChange(): void {
    const { nowMs, servers, agentOf } = this.#options;
    this.#checkLeases();
    const writable = servers().filter((each) => {
      const { process, runningSinceMs } = agentOf(each);
      return (
        each.takesWrites && process.isRunning && nowMs() - runningSinceMs > this.#graceMs + SPLIT_BRAIN_MAX_MS
      );
    });
    if (writable.length < 2) this.#splitBrainSinceMs = Infinity;
    else this.#splitBrainSinceMs = Math.min(this.#splitBrainSinceMs, nowMs());
    const splitBrainMs = nowMs() - this.#splitBrainSinceMs;
    must(
      splitBrainMs <= SPLIT_BRAIN_MAX_MS,
      "one primary takes writes",
      () => `${writable.map(({ addr }) => addr).join(" and ")} both have for ${Math.round(splitBrainMs)} ms`,
    );
  }

  /** `replaced` lists the servers that must have been fenced before this change. */
  onRoleChange(redis: SimulatedRedis, replaced: readonly SimulatedRedis[]): void {
    this.#replacedMs.delete(redis.process);
    for (const { process, primary, nowMs } of replaced)
      if (primary === null && !this.#replacedMs.has(process)) this.#replacedMs.set(process, nowMs);
  }

  /** Even a server that was stalled acknowledges no write sent after its replacement, if its agent was running. */
  onWrite(redis: SimulatedRedis, sentMs: number): void {
    const { process, runningSinceMs } = this.#options.agentOf(redis);
    const lateMs = sentMs - (this.#replacedMs.get(redis.process) ?? Infinity);
    must(
      lateMs <= 0 ||
        !process.isRunning ||
        sentMs - Math.max(runningSinceMs, redis.strangerKillMs) <= this.#graceMs + SPLIT_BRAIN_MAX_MS,
      "a replaced primary acknowledges no new write",
      () => `${redis.addr} acknowledges one that was sent ${Math.round(lateMs)} ms after the promotion`,
    );
  }

  onLease(
    redis: SimulatedRedis,
    { granted, refused, askedAtMs, terms }: LeaseResponse,
    requestedAtWorldMs: number,
  ): void {
    const isNamed = (nodes: readonly NodeRef[]): boolean => nodes.some(({ addr }) => addr === redis.addr);
    if (isNamed(refused)) this.#leases.delete(redis);
    if (askedAtMs === 0 || !isNamed(granted)) return;
    const { nowMs, agentOf } = this.#options;
    const leaseMs = terms?.[0]?.leaseMs ?? LEASE_MS;
    this.#graceMs = Math.max(this.#graceMs, Math.min(GRACE.maxMs, leaseMs - GRACE.marginMs));
    if (requestedAtWorldMs + leaseMs <= nowMs()) return;
    const askedMs = Math.max(requestedAtWorldMs, this.#leases.get(redis)?.askedMs ?? 0);
    this.#leases.set(redis, { askedMs, leaseMs, agent: agentOf(redis).process });
    this.#checkLeases();
  }

  /** A snapshot of `from` is about to replace the dataset of `to`. */
  onFullSync(from: SimulatedRedis, to: SimulatedRedis): void {
    const { process, runningSinceMs } = this.#options.agentOf(from);
    must(
      from.isConfirmed ||
        from.runId === this.#options.recordedRunId() ||
        !process.isRunning ||
        runningSinceMs >= from.startedMs,
      "a restarted server serves no full sync before it is confirmed",
      () => `${to.addr} receives what ${from.addr} loaded from its disk`,
    );
  }

  #checkLeases(): void {
    if (this.#leases.size < 2) return;
    const { nowMs: now, agentOf } = this.#options;
    const nowMs = now();
    const live = [...this.#leases]
      .filter(([redis, { askedMs, leaseMs, agent }]) => {
        const { process, primary, demotedMs, startedMs } = redis;
        // The agent ignores a lease that it requested before the server restarted or was demoted.
        const isValid = askedMs + leaseMs > nowMs && askedMs >= Math.max(demotedMs, startedMs);
        const isFenced = agentOf(redis).state === "fenced";
        return isValid && !isFenced && primary === null && !process.isDead && !agent.isDead;
      })
      .map(([{ addr }]) => addr);
    must(live.length < 2, "one lease at a time", () => `${live.join(" and ")} have one`);
  }
}
