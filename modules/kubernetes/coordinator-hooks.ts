import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { ControlContext, Problem } from "../../coordinator/api/context.js";
import type { CoordinatorCore, CoordinatorHooks } from "../../coordinator/module.js";
import { kubernetesConditions } from "../../coordinator/state/tier/conditions.js";
import { coordinatorRedisModule } from "../redis/coordinator-module.js";
import type { KubernetesController } from "./controller.js";
import { startKubernetes } from "./controller.js";

export async function coordinatorKubernetesHooks(core: CoordinatorCore): Promise<CoordinatorHooks> {
  const { fleet, modules, logger } = core;
  const { id, kubernetes: config } = core.config;
  if (config === undefined) return { problems: kubernetesProblems };
  const redis = await modules.start(coordinatorRedisModule);
  let controller: KubernetesController | undefined;
  redis.setStoppingWith(async (node) => controller?.stoppingWith(node) ?? []);
  return {
    serve: (_access, closers) => {
      controller = startKubernetes({
        ...core,
        id,
        config,
        viewOf: (cluster) => redis.failovers.viewOf(cluster),
        addressesOf: (agentId) => fleet.sessions().find((agent) => agent.id === agentId)?.addresses ?? [],
        logger: logger.child("kubernetes"),
      });
      closers.own(controller);
    },
    beforeStop: async () => controller?.beforeStop(),
    routesReads: (name) =>
      config.clusters.some(({ cluster, replicaService }) => cluster === name && replicaService !== null),
    problems: kubernetesProblems,
  };
}

/** The Kubernetes objects that the leader cannot read or update. */
function kubernetesProblems({ replica }: ControlContext): Problem[] {
  return kubernetesConditions(replica.state).map(
    ({ severity, object, message, consequence, hint, sinceMs }) => ({
      severity,
      subject: object,
      message,
      consequence,
      hint,
      since: timestampFromMs(sinceMs),
    }),
  );
}
