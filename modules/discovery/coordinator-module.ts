import { gaugesIn } from "../../common/gauges.js";
import type { CoordinatorModule } from "../../coordinator/module.js";
import type { DiscoveryCoordinatorHooks } from "./coordinator-hooks.js";

/** Service discovery: the data for the agents' DNS, HTTP and Consul listeners, and targets for Prometheus. */
export const coordinatorDiscoveryModule: CoordinatorModule<DiscoveryCoordinatorHooks> = {
  name: "discovery",
  isNeededFor: (message) =>
    message.case === "hello" && (message.value.answersDiscovery || message.value.wantsCatalog),
  load: async () => (await import("./coordinator-hooks.js")).coordinatorDiscoveryHooks,
  routes: [
    {
      path: "/sd/prometheus",
      authorizeAs: "listNodes",
      respond: async (...request) =>
        (await import("./coordinator/prometheus-discovery.js")).prometheusTargetsJson(...request),
    },
  ],
  metrics: (registry, { fleet, modules }) => {
    const help = "Writes that an agent's read-only Consul API has refused since the agent started";
    gaugesIn(registry).labelled("consul_refused_writes", help, ["agent"], (self) => {
      for (const agent of fleet.sessions()) {
        const count = modules.get(coordinatorDiscoveryModule)?.refusedWritesOf(agent)?.count;
        if (count !== undefined) self.set({ agent: agent.id }, count);
      }
    });
  },
};
