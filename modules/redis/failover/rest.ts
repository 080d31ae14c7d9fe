/**
 * Lets the loop of a healthy cluster sleep. The agents' reports then keep the evidence current, but never cause an action:
 * any report that does not confirm the last view ends the rest, and the loop queries the servers itself.
 */
import type { Clock } from "../../../common/async/clock.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { CyclePacer } from "./cycle-pacer.js";
import type { ClusterObserver } from "./observer.js";
import { isLive } from "./view.js";
import type { ClusterView, FailoverWait, ServerView } from "./view.js";

export type RestOptions = {
  readonly observer: Pick<ClusterObserver, "followReports">;
  readonly pacer: Pick<CyclePacer, "reserveRestEnd">;
  readonly clock: Clock;
  /** Wakes the loop. */
  readonly onChange: () => void;
};

export class Rest {
  readonly #options: RestOptions;
  /** When the loop checks passwords and settings again. Null while it does not rest. */
  #end: ReturnType<CyclePacer["reserveRestEnd"]> | null = null;
  #confirmedUntilMs = 0;
  #cancel: () => void = () => undefined;

  constructor(options: RestOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#end !== null;
  }

  /** Stays true during the cycle between two rests, until the reports that confirmed the last view are too old. */
  get isSteady(): boolean {
    return this.#confirmedUntilMs > this.#options.clock.monotonicMs();
  }

  /** Returns whether the cluster may rest after this view. If so, `onChange` is called when the rest is over. */
  begin(view: ClusterView, action: FailoverWait): boolean {
    const dueMs = settingsReadMs(view) + TIMING.settingsMs;
    if (dueMs <= view.nowMs || !isSteady(view, action) || !this.#follow()) return false;
    this.#end = this.#options.pacer.reserveRestEnd(
      dueMs,
      view.policy.waitReplicas === undefined ? "plain" : "confirmed",
    );
    this.#watch();
    return true;
  }

  /** Call it whenever an agent has reported on a server of the cluster. */
  onReport(): void {
    if (this.isActive && !this.#follow()) this.#wake();
  }

  /** An agent has reported a change. */
  disturb(): void {
    this.#confirmedUntilMs = 0;
    this.#wake();
  }

  end(): void {
    this.#end?.release();
    this.#end = null;
    this.#cancel();
  }

  #follow(): boolean {
    this.#confirmedUntilMs = this.#options.observer.followReports();
    return this.#confirmedUntilMs > this.#options.clock.monotonicMs();
  }

  /** One timer for many reports: when it fires, later ones have usually postponed the end. */
  #watch(): void {
    const { clock } = this.#options;
    const leftMs = Math.min(this.#confirmedUntilMs, this.#end?.atMs ?? 0) - clock.monotonicMs();
    if (leftMs <= 0) return this.#wake();
    this.#cancel = clock.after(Math.ceil(leftMs), () => this.#watch());
  }

  #wake(): void {
    this.end();
    this.#options.onChange();
  }
}

/** The oldest reading of a setting that the agents do not report. A cycle in between does not renew it. */
function settingsReadMs({ servers, primary, policy, nowMs }: ClusterView): number {
  const readMs = servers
    .filter(isLive)
    .flatMap((server) => [
      server === primary ? nowMs : server.attempts.authenticatedMs,
      policy.waitReplicas !== undefined && server.status.hasAof ? (server.fsyncAskedMs ?? -Infinity) : nowMs,
    ]);
  return Math.min(nowMs, ...readMs);
}

/** Whether time alone cannot change the plan or the evidence. */
function isSteady(view: ClusterView, action: FailoverWait): boolean {
  const { primary, record, evidence, servers } = view;
  const isSettled =
    action.reason === "settled" && action.problems.length === 0 && action.untilMs === undefined;
  if (view.mode !== "auto" || !isSettled || primary?.status == null || record === undefined) return false;
  if (primary.mayBeIsolated === true || primary.isRecovering === true) return false;
  // What a new primary's AOF guarantees, and when a primary that cannot save is replaced, depend on the time.
  if (view.wallMs - record.end.atMs < TIMING.absentMs || primary.status.hasFailedToPersist) return false;
  const { replicationId } = primary.status;
  const isSteadyReplica = ({ addr, status, failure }: ServerView): boolean => {
    const entry = evidence?.replicas[addr];
    if (status === null) return failure?.kind === "refused" && entry?.exclusion !== null;
    const isInSync = entry?.exclusion === null && entry.behindSinceMs === null;
    return isInSync && status.isLinkUp && status.replicationId === replicationId;
  };
  return servers.every((server) => server === primary || isSteadyReplica(server));
}
