import type { AgentCore } from "../../../agent/module.js";
import type { SentinelConfig } from "../../../common/config/schema/modules/sentinel.js";
import { openFilesMax } from "../../../common/net/connection-limit.js";
import type { Primaries } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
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
  return {
    primaries,
    capacity,
    onPrimaries: (message) => {
      if (primaries.update(decodePrimaries(message, clock.monotonicMs()))) core.saver.saveState();
    },
    serve: () =>
      startSentinel({ config, clusters: primaries.clusters, tier, operations: null, capacity, clock }),
  };
}
