import type { AgentModule } from "../../agent/module.js";
import { ServerNotes } from "../../agent/servers/server-notes.js";

/** Runs the servers that the coordinators order to keep a cluster at its minimum size. */
export const agentPoolsModule: AgentModule = {
  name: "pools",
  isNeeded: ({ stateDir }) => new ServerNotes(stateDir).all().some(({ order }) => order !== undefined),
  isNeededFor: (message) => message.case === "poolOrders",
  load: async () => (await import("./agent-hooks.js")).agentPoolHooks,
};
