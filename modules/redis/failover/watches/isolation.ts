/**
 * Finds a primary that works for its own host only, such as behind a new firewall rule. Its agent and a leader on its
 * host cannot tell, so the coordinators are asked to connect to it whenever no replica shows that it works.
 */
import type { Clock } from "../../../../common/async/clock.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { askCoordinators } from "../../readiness/coordinator-checks.js";
import type { CoordinatorProber } from "../../readiness/coordinator-checks.js";
import { isFreshAt } from "../leases/agent-reports.js";
import type { ReplicationEvidence } from "../../../../coordinator/state/failover/model.js";
import type { ServerView } from "../view.js";

export type IsolationOptions = {
  readonly cluster: string;
  readonly coordinators: CoordinatorProber;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onChange: () => void;
};

type Suspicion = {
  readonly addr: string;
  readonly sinceMs: number;
  askedMs: number;
  hadSuccessor?: boolean;
  /** When the last round began in which most coordinators could connect. Rounds overlap, so an earlier one may end later. */
  clearedMs: number;
  /** The period in which most coordinators on other hosts could not connect. */
  isolation?: ServerView["isolation"];
  /** When the first round of that period began, or else the suspicion. */
  foundMs: number;
};

export class IsolationWatch {
  readonly #options: IsolationOptions;
  #suspicion: Suspicion | null = null;

  constructor(options: IsolationOptions) {
    this.#options = options;
  }

  /**
   * Returns the primary as other hosts see it.
   * @param seenMs When a replica or its agent last showed that the primary works.
   */
  apply(
    primary: ServerView,
    seenMs: number,
    {
      servers,
      evidence,
    }: { readonly servers: readonly ServerView[]; readonly evidence: ReplicationEvidence | undefined },
  ): ServerView {
    const { addr } = primary;
    const nowMs = this.#options.clock.monotonicMs();
    // Neither a script nor the removal of the last replica ends an isolation.
    const isKnown = this.#suspicion?.addr === addr && this.#suspicion.isolation !== undefined;
    const isAlone = worksAlone(primary, evidence, nowMs) || (isKnown && isBusy(primary, nowMs));
    if (!isAlone || nowMs - seenMs < TIMING.secondMs || !(isKnown || this.#isWorthAsking(primary, servers))) {
      this.#suspicion = null;
      return primary;
    }
    // The host may be lost. Only a later report shows that its agent is overloaded, or that its link flaps.
    const suspectedMs = this.#suspicion?.addr === addr ? this.#suspicion.foundMs : Infinity;
    const { status, agent } = primary;
    if (status === null && !isFreshAt(nowMs, agent) && (agent?.reportedMs ?? 0) <= suspectedMs)
      return primary;
    if (this.#suspicion?.addr !== addr)
      this.#suspicion = {
        addr,
        sinceMs: nowMs,
        foundMs: nowMs,
        askedMs: -Infinity,
        clearedMs: -Infinity,
      };
    const hasSuccessor = servers.some((each) => each.addr !== addr && each.status?.isLoading === false);
    // Rounds were rare without a successor, so a new one must confirm the isolation before a failover.
    const { isolation: found, hadSuccessor } = this.#suspicion;
    if (hasSuccessor && hadSuccessor === false && found !== undefined)
      this.#suspicion.isolation = { ...found, untilMs: found.sinceMs };
    this.#suspicion.hadSuccessor = hasSuccessor;
    // A replica can be fenced or syncing for hours, and missing for longer.
    const [soonestMs, latestMs] = hasSuccessor
      ? [TIMING.pollMs, TIMING.absentMs]
      : [TIMING.absentMs, TIMING.refreshMs];
    const { sinceMs, askedMs } = this.#suspicion;
    const pauseMs = Math.min(
      latestMs,
      Math.max(soonestMs, this.#suspicion.isolation ? 0 : this.#suspicion.clearedMs - sinceMs),
    );
    // The isolation may be older than this leader. Replicas are not at fault for the time since.
    const lostMs = nowMs - this.#options.clock.wallMs() + (evidence?.lastSeen?.atMs ?? -Infinity);
    const usableMs = Math.max(seenMs, this.#suspicion.clearedMs, lostMs);
    // The replicas of a new primary need a moment to connect.
    if (nowMs >= Math.max(sinceMs + TIMING.heartbeatMs, askedMs + pauseMs)) {
      this.#suspicion.askedMs = nowMs;
      const onsetMs = lostMs > -Infinity ? usableMs : Math.max(seenMs, nowMs - TIMING.secondMs);
      void this.#runRound(this.#suspicion, nowMs, onsetMs, agent);
    }
    const { isolation, clearedMs } = this.#suspicion;
    if (isolation === undefined)
      return { ...primary, mayBeIsolated: clearedMs === -Infinity && nowMs - sinceMs < TIMING.restartMs };
    return {
      ...primary,
      isolation,
      status: null,
      failure: { kind: "silent", message: "only its own host can connect to it" },
      writableMs:
        primary.writableMs &&
        Math.min(primary.writableMs, Number.isFinite(usableMs) ? usableMs : isolation.sinceMs),
    };
  }

  /** Only a coordinator on another host can tell. A single server has no successor, so only an open question is pursued. */
  #isWorthAsking({ addr, agent }: ServerView, servers: readonly ServerView[]): boolean {
    const { coordinators } = this.#options;
    if (servers.length < 2) return this.#suspicion?.addr === addr && this.#suspicion.clearedMs === -Infinity;
    return localCoordinators(coordinators, agent).length < coordinators.members().length;
  }

  /** @param onsetMs When the isolation began, if this round is the first to find it. */
  async #runRound(
    suspicion: Suspicion,
    startedMs: number,
    onsetMs: number,
    agent: ServerView["agent"],
  ): Promise<void> {
    const { cluster, coordinators, clock, signal, onChange } = this.#options;
    const responses = await askCoordinators(coordinators, cluster, signal);
    const isAlone = responses.length < 2 && coordinators.members().length > 1;
    if (startedMs < suspicion.clearedMs || isAlone) return;
    const local = localCoordinators(coordinators, agent).map(({ id }) => id);
    const remote = responses.filter(({ id }) => !local.includes(id));
    const failures = remote.filter(({ servers }) =>
      servers.some(({ addr, failure }) => addr === suspicion.addr && failure === "unreachable"),
    );
    if (2 * failures.length > remote.length) {
      if (suspicion.isolation === undefined) suspicion.foundMs = startedMs;
      suspicion.isolation = {
        sinceMs: suspicion.isolation?.sinceMs ?? onsetMs,
        untilMs: clock.monotonicMs(),
        symptom: "was reachable only from its own host",
      };
      return onChange();
    }
    suspicion.isolation = undefined;
    suspicion.clearedMs = startedMs;
  }
}

/** The coordinators on an agent's host. */
export function localCoordinators(
  coordinators: CoordinatorProber,
  agent: ServerView["agent"],
): ReturnType<CoordinatorProber["members"]> {
  return coordinators
    .members()
    .filter(({ networkIdentity }) => networkIdentity === (agent?.networkIdentity ?? null));
}

function isBusy({ agent }: ServerView, nowMs: number): boolean {
  return isFreshAt(nowMs, agent) && agent?.liveness?.activity === "busy";
}

/** The primary responds to its agent or to the leader, but keeps no replica in sync. */
function worksAlone(
  { status, agent, isRecovering }: ServerView,
  evidence: ReplicationEvidence | undefined,
  nowMs: number,
): boolean {
  if (status === null)
    return agent?.liveness?.activity === "responsive" && nowMs - agent.reportedMs < TIMING.restartMs;
  const isAnyInSync = Object.values(evidence?.replicas ?? {}).some(
    ({ exclusion, behindSinceMs }) => exclusion === null && behindSinceMs === null,
  );
  // After a stall, Redis reads old acknowledgements from its sockets, and reports those replicas as active.
  return status.activeReplicas === 0 || !isAnyInSync || isRecovering === true;
}
