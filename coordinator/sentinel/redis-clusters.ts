import type { Clock } from "../../common/async/clock.js";
import { repeatEvery } from "../../common/async/repeat.js";
import { CLUSTER_TYPES } from "../../common/config/cluster-types.js";
import { majorityOf } from "../../common/model/majority.js";
import { nodeKey } from "../../common/model/node.js";
import { KnownClusters } from "../../sentinel/known-clusters.js";
import { encodePrimaries } from "../../sentinel/wire.js";
import type { DecisionLoop } from "../decide/loop/decision-loop.js";
import type { PrimariesSource } from "../fleet/agent-publisher.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { OwnIdentity } from "../members/identity.js";
import type { Replica } from "../replica/replica.js";
import { clusterNodes } from "../state/state.js";
import { masterGroups } from "./master-groups.js";
import { sentinelsOf } from "./sentinel-peers.js";
import { serverReport, updateReport } from "./server-reports.js";
import type { ServerReport } from "./server-reports.js";
import { clustersChangedBy } from "../state/failover/changed-clusters.js";

type Options = {
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  /** The source of health check results. Returns null until health checking has started. */
  readonly checks: () => Pick<DecisionLoop, "repliesOf"> | null;
  readonly clock: Clock;
};

const REFRESH_EVERY_MS = 500;

/**
 * Combines the committed state, which names the primary, with this coordinator's latest health check results, which
 * stay out of the log. It does no work until `known` is first used.
 */
export class RedisClusters {
  readonly #options: Options;
  #known: KnownClusters | null = null;
  #reports: ReadonlyMap<string, ServerReport> = new Map();
  #unsubscribe: readonly (() => void)[] = [];

  constructor(options: Options) {
    this.#options = options;
  }

  get known(): KnownClusters {
    return (this.#known ??= this.#start());
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  #start(): KnownClusters {
    const { replica, clock } = this.#options;
    const known = new KnownClusters(clock);
    const update = (changed?: ReadonlySet<string>): void =>
      known.update(masterGroups(replica.state, known.all, this.#reports, changed));
    this.#collectReports();
    update();
    this.#unsubscribe = [
      repeatEvery(clock, REFRESH_EVERY_MS, () => {
        const changed = this.#collectReports();
        if (changed.size > 0) update(changed);
      }),
      replica.onApplied(({ command }) => {
        const changed = command === null ? null : clustersChangedBy(replica.state, command);
        update(changed === null ? undefined : new Set(changed));
      }),
      replica.onReplaced(() => update()),
    ];
    return known;
  }

  /** Returns the clusters in which more than the progress of a server has changed. */
  #collectReports(): ReadonlySet<string> {
    const { replica, clock } = this.#options;
    const checks = this.#options.checks();
    const changed = new Set<string>();
    if (checks === null) return changed;
    const reports = new Map<string, ServerReport>();
    const nowMs = clock.monotonicMs();
    for (const { name, type } of Object.values(replica.state.config.value.clusters)) {
      if (!CLUSTER_TYPES[type].speaksResp) continue;
      for (const node of clusterNodes(replica.state, name)) {
        const key = nodeKey(node);
        const last = this.#reports.get(key);
        const { facts, repliedAtMs } = checks.repliesOf(node);
        const report = updateReport(last, serverReport(node, facts, repliedAtMs ?? last?.progress.repliedAtMs ?? nowMs, last));
        if (report !== undefined) reports.set(key, report);
        if (report !== last) changed.add(name);
      }
    }
    this.#reports = reports;
    return changed;
  }
}

/** How often agents get offsets and reply times. Sentinel itself refreshes offsets every 10 s. */
const PROGRESS_EVERY_MS = 5_000;

/** The state that is streamed to agents, so that they can serve Sentinel clients. */
export function primariesSource(options: {
  readonly clusters: RedisClusters;
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly log: Pick<ReplicatedLog, "members" | "onLeadership">;
  readonly identity: OwnIdentity;
  readonly clock: Clock;
}): PrimariesSource {
  const { clusters, replica, log, identity, clock } = options;
  const { state } = replica;
  return {
    current: () =>
      encodePrimaries(
        {
          position: { term: state.term, index: state.index },
          clusters: clusters.known.all,
          sentinels: sentinelsOf(state, identity.self()),
          quorum: majorityOf(log.members().length),
        },
        clock.monotonicMs(),
      ),
    onChange: (listener) => {
      const cleanups = [
        repeatEvery(clock, PROGRESS_EVERY_MS, listener),
        clusters.known.onChange(listener),
        log.onLeadership(listener),
        replica.onApplied(({ command }) => {
          if (command?.type === "setMember" || command?.type === "removeMember") listener();
        }),
      ];
      return () => {
        for (const cleanup of cleanups) cleanup();
      };
    },
  };
}
