import type { Closers } from "../../common/async/closers.js";
import type { Problem } from "../../coordinator/api/context.js";
import type { AgentSession } from "../../coordinator/fleet/fleet.js";
import type { CoordinatorCore, CoordinatorHooks } from "../../coordinator/module.js";
import type { RefusedWrites } from "./consul/refused-writes-warning.js";
import { refusedWritesWarning } from "./consul/refused-writes-warning.js";
import { DiscoveryPublisher } from "./coordinator/publisher.js";
import { ServiceCatalog } from "./coordinator/service-catalog.js";
import { decodeRefusedWrites } from "./wire/refused-writes.js";

export type DiscoveryCoordinatorHooks = CoordinatorHooks & {
  /** The writes that an agent's Consul API has refused, if any. */
  readonly refusedWritesOf: (agent: AgentSession) => RefusedWrites | null;
};

export function coordinatorDiscoveryHooks(
  core: CoordinatorCore,
  closers: Closers,
): DiscoveryCoordinatorHooks {
  const { networkIdentity } = core.identity.self();
  const catalog = closers.own(new ServiceCatalog({ ...core, networkIdentity }));
  const publisher = closers.own(new DiscoveryPublisher(core, catalog));
  const refusedWrites = new WeakMap<object, RefusedWrites | null>();
  const refusedWritesOf = ({ process }: AgentSession) => refusedWrites.get(process) ?? null;
  return {
    refusedWritesOf,
    connect: (link) => {
      const { hello, facts, process } = link;
      facts.servesConsul = hello.wantsCatalog;
      if (hello.answersDiscovery) publisher.connect(link);
      return {
        heartbeat: ({ discoveryUsage, refusedConsulWrites }, atMs) => {
          facts.discoveryUsage = discoveryUsage;
          refusedWrites.set(process, decodeRefusedWrites(refusedConsulWrites, atMs));
        },
      };
    },
    // A client that tries to register through the Consul API may not report the refusal itself.
    problems: ({ fleet, clock }) =>
      fleet.sessions().flatMap((agent): Problem[] => {
        const warning = agent.isConnected
          ? refusedWritesWarning(refusedWritesOf(agent), clock.monotonicMs())
          : null;
        return warning === null ? [] : [{ severity: "warning", subject: `agent ${agent.id}`, ...warning }];
      }),
  };
}
