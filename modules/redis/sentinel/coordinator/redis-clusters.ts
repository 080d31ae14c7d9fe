import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Clock } from "../../../../common/async/clock.js";
import { repeatEvery } from "../../../../common/async/repeat.js";
import { CLUSTER_TYPES } from "../../../../common/config/cluster-types.js";
import { majorityOf } from "../../../../common/model/majority.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { PrimariesSchema } from "../../../../proto/gen/clusterduck/v1/agent_pb.js";
import { KnownClusters } from "../known-clusters.js";
import { encodePrimaries } from "../wire.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { clusterConfig, clusterNodes } from "../../../../coordinator/state/state.js";
import { masterGroups } from "./master-groups.js";
import { sentinelsOf } from "./sentinel-peers.js";
import { serverReport, updateReport } from "./server-reports.js";
import type { ServerReport } from "./server-reports.js";
import { clustersChangedBy } from "./changed-clusters.js";
import type { NodeRef } from "../../../../common/model/node.js";
import type { CoordinatorCore } from "../../../../coordinator/module.js";

type Options = {
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  /** The source of health check results. */
  readonly decisions: Pick<CoordinatorCore["decisions"], "repliesOf">;
  readonly clock: Clock;
};

/**
 * Combines the committed state, which names the primary, with this coordinator's latest health check results, which
 * stay out of the log. It does no work until `known` is first used.
 */
export class RedisClusters {
  readonly #options: Options;
  #known: KnownClusters | null = null;
  readonly #reports = new Map<string, ServerReport>();
  #unsubscribe: readonly (() => void)[] = [];

  constructor(options: Options) {
    this.#options = options;
  }

  get known(): KnownClusters {
    return (this.#known ??= this.#start());
  }

  /** Reads the latest results of these nodes. Call it when they were evaluated, as they are after any news. */
  refresh(nodes: Iterable<NodeRef>): void {
    const changed = this.#known === null ? null : this.#collectReports(nodes);
    if (changed !== null && changed.size > 0) this.#update(changed);
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  #start(): KnownClusters {
    const { replica, clock } = this.#options;
    const { state } = replica;
    const updateAll = (): void => {
      for (const key of this.#reports.keys()) if (!state.nodes.has(key)) this.#reports.delete(key);
      this.#update();
    };
    this.#known = new KnownClusters(clock, [], (cluster) =>
      this.#collectReports(clusterNodes(state, cluster), true),
    );
    this.#collectReports(state.nodes.values());
    updateAll();
    this.#unsubscribe = [
      replica.onApplied(({ command }) => {
        const changed = command === null ? null : clustersChangedBy(state, command);
        if (changed === null) updateAll();
        else this.#update(new Set(changed));
      }),
      replica.onReplaced(updateAll),
    ];
    return this.#known;
  }

  #update(changed?: ReadonlySet<string>): void {
    this.#known?.update(masterGroups(this.#options.replica.state, this.#known.all, this.#reports, changed));
  }

  /** Returns the clusters in which more than the progress of a server has changed. */
  #collectReports(nodes: Iterable<NodeRef>, isOnlyProgress = false): ReadonlySet<string> {
    const { replica, decisions, clock } = this.#options;
    const changed = new Set<string>();
    const nowMs = clock.monotonicMs();
    for (const node of nodes) {
      const type = clusterConfig(replica.state, node.cluster)?.type;
      if (type === undefined || !CLUSTER_TYPES[type].speaksResp) continue;
      const last = this.#reports.get(nodeKey(node));
      const { facts, repliedAtMs } = decisions.repliesOf(node);
      const report = updateReport(
        last,
        serverReport(node, facts, repliedAtMs ?? last?.progress.repliedAtMs ?? nowMs, last),
      );
      if (report === last || report === undefined || isOnlyProgress) continue;
      this.#reports.set(nodeKey(node), report);
      changed.add(node.cluster);
    }
    return changed;
  }
}

/** How often agents get offsets and reply times. Sentinel itself refreshes offsets every 10 s. */
const PROGRESS_EVERY_MS = 5_000;

export interface PrimariesSource {
  readonly current: () => MessageInitShape<typeof PrimariesSchema>;
  /** Calls `listener` when the primaries change or can be sent again. The returned function unsubscribes. */
  readonly onChange: (listener: () => void) => () => void;
}

/** The state that is streamed to agents, so that they can serve Sentinel clients. */
export function primariesSource(options: {
  readonly clusters: RedisClusters;
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly log: Pick<ReplicatedLog, "members" | "onLeadership">;
  readonly identity: CoordinatorCore["identity"];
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
        repeatEvery(clock, PROGRESS_EVERY_MS, () => {
          clusters.refresh(state.nodes.values());
          listener();
        }),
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
