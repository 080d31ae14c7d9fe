import type { Closers } from "../../common/async/closers.js";
import type { ControlContext, Problem } from "../../coordinator/api/context.js";
import type { CoordinatorCore, CoordinatorHooks } from "../../coordinator/module.js";
import { clusterNodes } from "../../coordinator/state/state.js";
import { coordinatorRedisModule } from "../redis/coordinator-module.js";
import { RestartLoop } from "./restart-loop.js";
import { restartMethods } from "./restart-methods.js";

export type RestartHooks = CoordinatorHooks & { readonly methods: ReturnType<typeof restartMethods> };

export function coordinatorRestartHooks(core: CoordinatorCore, closers: Closers): RestartHooks {
  const { modules, logger } = core;
  const failovers = async () => (await modules.start(coordinatorRedisModule)).failovers;
  const loop = new RestartLoop({
    ...core,
    failovers: {
      replicationOf: async (cluster) => (await failovers()).replicationOf(cluster),
      switchOverFrom: async (...request) => (await failovers()).switchOverFrom(...request),
    },
    drainOf: core.drains.statusOf,
    logger: logger.child("restart"),
  });
  return { methods: restartMethods(core, closers.own(loop)), problems: restartProblems };
}

export function restartProblems({ replica }: ControlContext): Problem[] {
  return [...replica.state.restarts.values()]
    .filter(({ status }) => status === "stopped")
    .map(({ cluster, problem }) => ({
      severity: "warning",
      subject: `cluster ${cluster}`,
      message: `The rolling restart stopped: ${problem}`,
      hint: `Fix the cause and run duckctl restarts resume ${cluster}, or run duckctl restarts cancel ${cluster}`,
      consequence: `${clusterNodes(replica.state, cluster).every(({ state }) => state === "healthy") ? "All nodes are healthy now. " : ""}The remaining nodes are not restarted`,
    }));
}
