import type { AgentModule } from "../../agent/module.js";

/** Serves service discovery over DNS, HTTP and Consul's API. */
export const agentDiscoveryModule: AgentModule = {
  name: "discovery",
  isNeeded: ({ dns, http, consulApi }) => dns !== null || http !== null || consulApi !== null,
  isNeededFor: (message) => message.case === "services" || message.case === "catalog",
  load: async () => (await import("./agent-hooks.js")).agentDiscoveryHooks,
  // Without this field, a coordinator assumes an older agent that does not track its clients.
  defaults: { heartbeat: { discoveryUsage: {} } },
  commands: {
    describeStatus: async (status) =>
      (await import("./consul/agent-status.js")).describeAgentConsulApi(status),
  },
};
