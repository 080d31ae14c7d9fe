import assert from "node:assert/strict";
import { parseConfigText } from "../../common/config/load.js";
import { secretValuesField } from "../../common/config/secrets/variables.js";
import { renderBalancer } from "../../coordinator/render/render.js";
import type { Rendered } from "../../coordinator/render/rendering.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import type { StateView } from "../../coordinator/state/model.js";
import { IncidentTier } from "./incident-tier.js";
import { ScriptedState } from "./scripted-state.js";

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
  return render(
    configuredTier(`clusters: { web: { ${cluster} } }\n${balancerYaml(balancer)}`, level).machine.view,
  );
}

function render(view: StateView): Rendered {
  const settings = view.config.value.balancers["front"];
  assert.ok(settings);
  const rendering = renderBalancer(view, settings);
  assert.equal(rendering.kind, "rendered");
  return rendering;
}

/** Like `renderConfig`, after the coordinators have decided that the nodes `down` are down and the others healthy. */
export function renderDecided(cluster: string, balancer: string, down: readonly string[]): Rendered {
  const script = new ScriptedState(`{ web: { ${cluster} } }\n${balancerYaml(balancer)}`);
  script.decide([...script.state.nodes.keys()], "healthy");
  for (const addr of down) script.decide(`web/${addr}`, "down", { isConclusive: true });
  return render(script.state);
}

function balancerYaml(keys: string): string {
  return `balancers: { front: { type: haproxy, mode: file, clusters: [web], ${keys} } }`;
}
