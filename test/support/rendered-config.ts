import assert from "node:assert/strict";
import { parseConfigText } from "../../common/config/load.js";
import { secretValuesField } from "../../common/config/secrets/variables.js";
import { renderBalancer } from "../../coordinator/render/render.js";
import type { Rendered } from "../../coordinator/render/rendering.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { IncidentTier } from "./incident-tier.js";

/** A state machine with a configuration from YAML. The variable `API_TOKEN` is set. */
export function configuredTier(yaml: string, level: number = FEATURE_LEVEL): IncidentTier {
  const tier = new IncidentTier(level);
  const { replicated: config, secretValues } = parseConfigText(yaml, "a.yaml", { API_TOKEN: "hunter2" });
  const origin = { source: "file", fileHash: "", ifRevision: null } as const;
  tier.propose({ type: "applyConfig", config, yaml, ...origin, ...secretValuesField(secretValues) });
  return tier;
}

/** Renders HAProxy's whole file from the YAML keys of the cluster "web" and of its load balancer. */
export function renderConfig(cluster: string, balancer: string, level?: number): Rendered {
  const { view } = configuredTier(
    `clusters: { web: { ${cluster} } }\nbalancers: { front: { type: haproxy, mode: file, clusters: [web], ${balancer} } }`,
    level,
  ).machine;
  const settings = view.config.value.balancers["front"];
  assert.ok(settings);
  const rendering = renderBalancer(view, settings);
  assert.equal(rendering.kind, "rendered");
  return rendering;
}
