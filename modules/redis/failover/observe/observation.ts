/** The leader's work for `failover: observe`. It has no way to change a server: it gets views, and commits records. */
import { BY_OBSERVATION } from "../../../../common/model/redis/failover.js";
import type { NodeRef } from "../../../../common/model/node.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { isNewPrediction, openDecision } from "../../../../coordinator/state/failover/failover-records.js";
import { clusterConfig } from "../../../../coordinator/state/state.js";
import type { Journal } from "../journal.js";
import { isSeenServing, isServing } from "../plan/primary-health.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, FailoverProblem, LiveServer } from "../view.js";
import { Announcements } from "./announcements.js";
import type { AnnouncementsOptions } from "./announcements.js";
import { actualPrimary } from "./follow.js";
import { predictionsOf } from "./predict.js";

export type ObservationOptions = AnnouncementsOptions & {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly journal: Journal;
  /** Runs the health checks of these nodes now. */
  readonly checkNow: (nodes: readonly NodeRef[]) => void;
};

export class ObservationRecorder {
  readonly #options: ObservationOptions;
  readonly #announcements: Announcements;
  #lastView: ClusterView | null = null;

  constructor(options: ObservationOptions) {
    this.#options = options;
    this.#announcements = new Announcements(options);
  }

  /**
   * Records what has happened and what would have. Resolves to null if that has outdated the view.
   * @throws as `Replica.propose`.
   */
  async record(view: ClusterView): Promise<readonly FailoverProblem[] | null> {
    const { replica } = this.#options;
    const { name: cluster, primary, servers } = view;
    const before = this.#lastView;
    this.#lastView = view;
    this.#announcements.listenOn(
      servers.map(({ addr }) => addr),
      clusterConfig(replica.state, cluster)?.checks ?? [],
    );
    const actual = actualPrimary(view, this.#announcements.primary);
    if (actual === undefined || actual === primary)
      for (const prediction of predictionsOf(view))
        if (isNewPrediction(replica.state, prediction))
          await replica.propose({ type: "predict", prediction }, "leader");
    if (actual !== undefined && (actual !== primary || !isServing(view, primary))) {
      const isWitnessed =
        before !== null &&
        view.nowMs - before.nowMs < TIMING.absentMs &&
        isLive(serverAt(before, actual.addr));
      await this.#recordPrimary(view, actual, isWitnessed);
      return null;
    }
    if (isWorking(view) && openDecision(replica.state, cluster) !== undefined)
      await replica.propose({ type: "noteRecovery", cluster }, "leader");
    return actual === undefined ? unknownPrimaryProblems(view) : [];
  }

  /** Closes the connections until the next `record`. */
  pause(): void {
    this.#announcements.listenOn([], []);
  }

  async #recordPrimary(view: ClusterView, { addr, status }: LiveServer, isWitnessed: boolean): Promise<void> {
    const { journal, checkNow } = this.#options;
    const { primary, nowMs } = view;
    const lostAtMs = isWitnessed && primary?.status === null && !isWorking(view) ? primary.writableMs : null;
    const reason = this.#reasonFor(view, addr, isWitnessed);
    const record = await journal.begin(
      { from: null, to: addr, reason },
      { by: BY_OBSERVATION, requestId: "" },
    );
    const pauseMs = lostAtMs === null ? null : nowMs - lostAtMs;
    await journal.end(record, { isDone: true, note: "", pauseMs, run: status.runId });
    checkNow(view.servers.map(({ node }) => node));
  }

  #reasonFor(view: ClusterView, addr: string, isWitnessed: boolean): string {
    if (view.record === undefined) return "the primary when the observation began";
    if (view.record.to === addr) return `${addr} restarted and stayed the primary`;
    const change = `${this.#announcements.primary === null ? "another tool" : "Sentinel"} promoted it`;
    if (openDecision(this.#options.replica.state, view.name) !== undefined) return change;
    if (!isWitnessed) return `${change} while clusterduck could not watch`;
    return isWorking(view) || view.primary?.status?.role === "replica"
      ? `${change}; clusterduck would have kept ${view.record.to}, which was working`
      : `${change} before clusterduck would have failed over`;
  }
}

function isWorking(view: ClusterView): boolean {
  const { primary } = view;
  if (primary === undefined) return false;
  // A report from just before an exit is still fresh.
  if (primary.status === null) return primary.failure?.kind === "silent" && isSeenServing(view, primary);
  return isServing(view, primary) && !primary.isRejectingWrites;
}

/** Sentinel discovers replicas by itself, so it may promote one that is not a node. */
function unknownPrimaryProblems({ name, servers, evidence }: ClusterView): readonly FailoverProblem[] {
  const live = servers.filter(isLive);
  if (live.some(({ status }) => status.role === "primary")) return [];
  const stray = live.find(
    ({ status }) =>
      status.isLinkUp &&
      status.replicationId !== evidence?.history[0]?.id &&
      serverAt({ servers }, status.source) === undefined,
  );
  if (stray === undefined) return [];
  const { source } = stray.status;
  return [
    {
      message: `Cannot observe the primary ${source}, because it is not a node`,
      hint: `duckctl nodes add ${name} ${source}`,
    },
  ];
}
