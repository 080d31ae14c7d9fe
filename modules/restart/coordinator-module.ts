import { requireCluster } from "../../coordinator/api/rpc/arguments.js";
import type { CoordinatorModule } from "../../coordinator/module.js";
import type { RestartHooks } from "./coordinator-hooks.js";

/** Rolling restarts: the leader drains, restarts and checks the nodes of a cluster in turn. */
export const coordinatorRestartModule: CoordinatorModule<RestartHooks> = {
  name: "restart",
  isNeeded: ({ restarts }) => restarts.size > 0,
  load: async () => (await import("./coordinator-hooks.js")).coordinatorRestartHooks,
  methods: ({ modules, replica }) => {
    const methods = async () => (await modules.start(coordinatorRestartModule)).methods;
    return {
      startRestart: async (...call) => (await methods()).startRestart(...call),
      controlRestart: async (...call) => (await methods()).controlRestart(...call),
      // The web UI polls this in every installation, which must not start the module.
      listRestarts: async (request, call) => {
        if (replica.state.restarts.size > 0) return (await methods()).listRestarts(request, call);
        if (request.cluster !== "") requireCluster(replica.state, request.cluster);
        return { restarts: [] };
      },
    };
  },
};
