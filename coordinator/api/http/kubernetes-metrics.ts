import { Gauge } from "prom-client";
import type { Registry } from "prom-client";

import { kubernetesConditions } from "../../state/tier/conditions.js";
import type { ControlContext } from "../context.js";

export function addKubernetesMetrics(registry: Registry, { replica }: Pick<ControlContext, "replica">): void {
  registry.registerMetric(
    new Gauge({
      name: "clusterduck_kubernetes_problems",
      help: "Kubernetes objects that the leader cannot read or update; error: a primary Service may be misrouted",
      labelNames: ["level"],
      registers: [],
      collect() {
        const conditions = kubernetesConditions(replica.state);
        for (const level of ["warning", "error"])
          this.set({ level }, conditions.filter(({ severity }) => severity === level).length);
      },
    }),
  );
}
