import type { CoordinatorModule } from "../../coordinator/module.js";
import { anyCluster } from "../../coordinator/module.js";

const hasPool = anyCluster(({ pool }) => pool !== undefined);

/** Server pools: the leader orders agents to start and stop servers, to keep a cluster at its size. */
export const coordinatorPoolsModule: CoordinatorModule = {
  name: "pools",
  isNeeded: (state) => hasPool(state) || state.poolServers.size > 0,
  // An agent with server commands may have servers that no pool wants any more.
  isNeededFor: (message) => message.case === "hello" && message.value.serverCommands.length > 0,
  load: async () => (await import("./coordinator-hooks.js")).coordinatorPoolsHooks,
};
