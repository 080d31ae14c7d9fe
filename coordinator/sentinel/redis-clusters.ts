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
import { serverReport } from "./server-reports.js";
import type { ServerReport } from "./server-reports.js";

type Options = {
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  /** The source of health check results. Returns null until health checking has started. */
  readonly checks: () => Pick<DecisionLoop, "factsOf" | "evidenceOf"> | null;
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
    const update = (): void => known.update(masterGroups(replica.state, known.all, this.#reports));
    const refresh = (): void => {
      this.#reports = this.#collectReports();
      update();
    };
    refresh();
    const cancelRefresh = repeatEvery(clock, REFRESH_EVERY_MS, refresh);
    this.#unsubscribe = [cancelRefresh, replica.onApplied(update), replica.onReplaced(update)];
    return known;
  }

  #collectReports(): ReadonlyMap<string, ServerReport> {
    const { replica, clock } = this.#options;
    const checks = this.#options.checks();
    const reports = new Map<string, ServerReport>();
    if (checks === null) return reports;
    const nowMs = clock.monotonicMs();
    for (const { name, type } of Object.values(replica.state.config.value.clusters)) {
      if (!CLUSTER_TYPES[type].speaksResp) continue;
      for (const node of clusterNodes(replica.state, name)) {
        const last = this.#reports.get(nodeKey(node));
        const replies = checks.evidenceOf(node).filter(({ outcome }) => /^(passed|degraded)$/.test(outcome));
        const repliedAtMs =
          replies.length === 0
            ? (last?.progress.repliedAtMs ?? nowMs)
            : nowMs - Math.min(...replies.map(({ ageMs }) => ageMs));
        const report = serverReport(node, checks.factsOf(node), repliedAtMs, last) ?? last;
        if (report !== undefined) reports.set(nodeKey(node), report);
      }
    }
    return reports;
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
