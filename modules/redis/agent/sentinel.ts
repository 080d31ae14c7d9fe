import type { AgentCore } from "../../../agent/module.js";
import type { SentinelConfig } from "../../../common/config/schema/modules/sentinel.js";
import { formatAddress } from "../../../common/model/address.js";
import type { ObservationReport } from "../../../common/model/observation.js";
import { openFilesMax } from "../../../common/net/connection-limit.js";
import type { Primaries } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { HostAndPort } from "../sentinel/known-clusters.js";
import { PortCapacity } from "../sentinel/port/capacity.js";
import { PrimariesCache } from "../sentinel/primaries-cache.js";
import { startSentinel } from "../sentinel/server.js";
import type { SentinelServer } from "../sentinel/server.js";
import { decodePrimaries } from "../sentinel/wire.js";

export type AgentSentinel = {
  readonly primaries: PrimariesCache;
  readonly capacity: PortCapacity;
  readonly onPrimaries: (message: Primaries) => void;
  readonly serve: () => Promise<SentinelServer>;
};

/** The read-only listener of `agent.sentinel`, and the cache that it serves. */
export function agentSentinel(core: AgentCore, config: SentinelConfig): AgentSentinel {
  const { clock } = core;
  const primaries = new PrimariesCache(core.state().primaries, clock);
  const tier = () => primaries.tier(core.identity, core.coordinators.streams());
  const capacity = new PortCapacity(openFilesMax(), clock, core.logger);
  const checkedAsReplicaAtMs = ({ host, port }: HostAndPort, cluster: string): number | undefined => {
    const addr = formatAddress({ kind: "tcp", host, port });
    const isLinkedReplica = ({ node, observation: { facts } }: ObservationReport): boolean =>
      node.cluster === cluster && node.addr === addr && facts?.["master_link_status"] === "up";
    return core.schedule.latest().find(isLinkedReplica)?.takenAtMs;
  };
  return {
    primaries,
    capacity,
    onPrimaries: (message) => {
      if (primaries.update(decodePrimaries(message, clock.monotonicMs()))) core.saver.saveState();
    },
    serve: () =>
      startSentinel({
        config,
        clusters: primaries.clusters,
        tier,
        operations: null,
        capacity,
        checkedAsReplicaAtMs,
        clock,
      }),
  };
}
