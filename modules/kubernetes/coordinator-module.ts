import type { Registry } from "prom-client";
import { gaugesIn } from "../../common/gauges.js";
import type { CoordinatorCore, CoordinatorModule } from "../../coordinator/module.js";
import { kubernetesConditions } from "../../coordinator/state/tier/conditions.js";

/** Kubernetes: the leader points Services at the primary and the replicas, and follows scaled StatefulSets. */
export const coordinatorKubernetesModule: CoordinatorModule = {
  name: "kubernetes",
  // Every coordinator shows the problems that the leader has recorded.
  isNeeded: (state, { kubernetes }) => kubernetes !== undefined || kubernetesConditions(state).length > 0,
  load: async () => (await import("./coordinator-hooks.js")).coordinatorKubernetesHooks,
  metrics: addKubernetesMetrics,
};

function addKubernetesMetrics(registry: Registry, { replica }: CoordinatorCore): void {
  const help =
    "Kubernetes objects that the leader cannot read or update; error: a primary Service may be misrouted";
  gaugesIn(registry).labelled("kubernetes_problems", help, ["level"], (self) => {
    const conditions = kubernetesConditions(replica.state);
    for (const level of ["warning", "error"])
      self.set({ level }, conditions.filter(({ severity }) => severity === level).length);
  });
}
