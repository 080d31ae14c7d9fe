import { COORDINATOR_MODULES } from "../../bin/src/coordinator-modules.js";
import type { ControlContext } from "../../coordinator/api/context.js";
import { createMetrics } from "../../coordinator/api/http/metrics/metrics.js";
import type { CoordinatorCore } from "../../coordinator/module.js";
import { code } from "./markdown.js";

type Metric = {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly labelNames: readonly string[];
};

/** From the registry, because a scrape shows only the labels of series that exist at that moment. */
export function declaredMetrics(): readonly Metric[] {
  const context = { version: "0", tls: {}, replica: { onApplied: () => undefined } };
  const { registry } = createMetrics(context as unknown as ControlContext);
  for (const module of COORDINATOR_MODULES) module.metrics?.(registry, context as unknown as CoordinatorCore);
  return registry.getMetricsAsArray() as unknown as readonly Metric[];
}

/** Leaves out the standard metrics of Node.js. */
export function metricList(): string {
  return declaredMetrics()
    .filter(({ name }) => !/^clusterduck_(process|nodejs)_/.test(name))
    .sort((one, other) => (one.name < other.name ? -1 : 1))
    .map(({ name, type, help, labelNames }) => {
      const series = labelNames.length === 0 ? name : `${name}{${labelNames.join(",")}}`;
      return `- ${code(series)}${type === "gauge" ? "" : ` (${type})`}: ${help}`;
    })
    .join("\n");
}
