import type { AgentModule } from "../../agent/module.js";

/** Declares the labelled containers of the local Docker or Podman as nodes. */
export const agentContainersModule: AgentModule = {
  name: "containers",
  isNeeded: ({ sources }) => sources.some(({ type }) => type === "docker"),
  sourceType: "docker",
  load: async () => (await import("./agent-hooks.js")).agentContainerHooks,
};
