/** Builders for parsed cluster configuration. */
import assert from "node:assert/strict";
import type { ActionConfig, ShellAction } from "../../common/config/schema/triggers/action.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { NodeConfig } from "../../common/config/schema/node.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";

/** A cluster configuration with defaults for the fields that the test omits. */
export function clusterOf(overrides: Partial<ClusterConfig> & Pick<ClusterConfig, "name">): ClusterConfig {
  return {
    type: "http",
    nodes: [],
    checks: [{ id: "tcp", type: "tcp", options: {}, everyMs: 1_000, timeoutMs: 1_000, fall: 3, rise: 2 }],
    triggers: [],
    passWithoutChecks: false,
    minActiveNodes: 0,
    minSpareNodes: 0,
    purgeUnavailableMs: null,
    policy: { quorum: "majority", isDampingEnabled: true, removalBudget: 0.34, panicThreshold: 0.5 },
    ...overrides,
  };
}

export function nodeOf(addr: string, overrides: Partial<NodeConfig> = {}): NodeConfig {
  return { addr, attributes: {}, isDisabled: false, isSpare: false, ...overrides };
}

/** Asserts that the action is a shell action, and narrows its type. */
export function shellOf(action: ActionConfig | undefined): ShellAction {
  assert.ok(action?.type === "shell");
  return action;
}

export function triggerOf(id: string, on: TriggerConfig["on"], throttleMs = 0): TriggerConfig {
  return { id, on, throttleMs, env: {}, actions: [] };
}

/** Removes these fields at any depth, to simulate data stored by an older version. */
export function withoutFields<Value>(value: Value, ...fields: readonly string[]): Value {
  return JSON.parse(JSON.stringify(value), (key, each: unknown) =>
    fields.includes(key) ? undefined : each,
  ) as Value;
}
