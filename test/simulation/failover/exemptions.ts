/** The situations in which no failover design can protect data. The invariants skip only these. */
import type { Clock } from "../../../common/async/clock.js";
import type { SimulatedAgent } from "./agent.js";
import { DETACHED } from "./redis.js";
import type { SimulatedRedis } from "./redis.js";

/** An agent needs this long to reconnect to a restarted server and to send it a command. */
const REACH_MS = 50;
const POLL_MS = 10;
/** The longest time from a coordinator's last query to the command that it bases on the reply. */
const DECISION_MS = 1_000;
/** A replica's agent needs this long to learn which process its primary is. */
const ACQUAINTED_MS = 3_000;
/** A replica's agent detaches it from a host that is silent for 10 s. This includes the timeout of its last poll. */
const SILENT_HOST_MS = 12_500;

export class Exemptions {
  readonly #clock: Clock;
  readonly #agentOf: (redis: SimulatedRedis) => SimulatedAgent;
  readonly #unattended = new Set<SimulatedRedis>();
  readonly #setByStranger = new Set<SimulatedRedis>();
  readonly #roleChangedMs = new Map<SimulatedRedis, number>();
  readonly #strangerMs = new Map<SimulatedRedis, number>();

  constructor(clock: Clock, agentOf: (redis: SimulatedRedis) => SimulatedAgent) {
    this.#clock = clock;
    this.#agentOf = agentOf;
  }

  /**
   * The server has restarted, and its agent has not yet had a chance to send it a command. Redis accepts writes and
   * syncs as soon as it has loaded its data, and only the local agent can notice a restart in time.
   */
  isUnattended(redis: SimulatedRedis): boolean {
    return this.#unattended.has(redis);
  }

  /** The server's role was set by a REPLICAOF from a stranger (a client other than clusterduck). */
  isSetByStranger(redis: SimulatedRedis): boolean {
    return this.#setByStranger.has(redis);
  }

  /** A stranger changed the role so recently that a coordinator's command may be based on the role before. */
  isRacingStranger(redis: SimulatedRedis): boolean {
    return this.#clock.monotonicMs() - (this.#strangerMs.get(redis) ?? -Infinity) <= DECISION_MS;
  }

  /**
   * Redis reconnects to its primary's address by itself. The replica's agent can prevent that only if it was watching
   * when the primary disappeared, and the address then stayed unused for a while.
   */
  isRacingReconnect(replica: SimulatedRedis, source: SimulatedRedis): boolean {
    const processes = [replica.process, this.#agentOf(replica).process];
    const watchingSinceMs = Math.max(
      ...processes.map(({ isRunning, runningSinceMs }) => (isRunning ? runningSinceMs : Infinity)),
      this.#roleChangedMs.get(replica) ?? 0,
    );
    return (
      source.exitedMs - watchingSinceMs < ACQUAINTED_MS || source.startedMs - source.exitedMs < SILENT_HOST_MS
    );
  }

  onStart(redis: SimulatedRedis): void {
    const { process } = redis;
    let reachableMs = 0;
    const poll = (): void => {
      if (process.isDead || !this.#unattended.has(redis)) return;
      const isReachable = process.isRunning && !redis.isLoading && this.#agentOf(redis).process.isRunning;
      reachableMs = isReachable ? reachableMs + POLL_MS : 0;
      if (reachableMs > REACH_MS) this.#unattended.delete(redis);
      else this.#clock.after(POLL_MS, poll);
    };
    this.#setByStranger.delete(redis);
    this.#unattended.add(redis);
    poll();
  }

  onRoleChange(redis: SimulatedRedis, primary: string | null, isStranger: boolean): void {
    this.#roleChangedMs.set(redis, redis.nowMs);
    if (isStranger) {
      this.#setByStranger.add(redis);
      this.#strangerMs.set(redis, this.#clock.monotonicMs());
      return;
    }
    this.#unattended.delete(redis);
    if (primary === DETACHED || !this.isRacingStranger(redis)) this.#setByStranger.delete(redis);
  }

  /** The topology is correct, so a stranger's earlier command no longer explains a loss. */
  onHealthy(primary: SimulatedRedis): void {
    for (const redis of this.#setByStranger)
      if (redis === primary || redis.primary === primary.addr) this.#setByStranger.delete(redis);
  }
}
