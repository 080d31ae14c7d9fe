/** Finds the changed settings that a reload cannot apply, because they need a restart. */
import { AGENT_STARTUP_KEYS } from "../../common/config/agent-startup-keys.js";
import type { FileConfig } from "../../common/config/model.js";
import { agentKeys } from "../../common/config/schema/agent.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import { coordinatorKeys } from "../../common/config/schema/coordinator.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import type { KeyTable } from "../../common/config/schema/keys.js";

const KEYS: Readonly<Record<keyof ProcessSettings, KeyTable>> = {
  coordinator: coordinatorKeys,
  agent: agentKeys,
};

/** The settings that a coordinator process reads only at its start. */
export type ProcessSettings = {
  readonly coordinator: CoordinatorConfig;
  /** Without an embedded agent, only the settings for exec and module checks. */
  readonly agent: Partial<AgentConfig>;
};

export function processSettingsOf({ coordinator, agent }: FileConfig, hasAgent: boolean): ProcessSettings {
  const { execChecks, extensions } = agent;
  return { coordinator, agent: hasAgent ? agentStartSettings(agent) : { execChecks, extensions } };
}

/** The settings that the embedded agent reads only at its start. All others can be reloaded. */
export function agentStartSettings(config: AgentConfig): Partial<AgentConfig> {
  return Object.fromEntries(AGENT_STARTUP_KEYS.map((key) => [key, config[key]]));
}

/** The YAML keys of the settings that differ, and so need a restart. */
export function changedSettings(before: ProcessSettings, after: ProcessSettings): readonly string[] {
  const [previous, current] = [bySection(before.coordinator), bySection(after.coordinator)];
  return [
    ...changedKeys("coordinator", previous.coordinator, current.coordinator),
    ...(isSame(previous.transports, current.transports) ? [] : ["transports"]),
    ...changedKeys("agent", before.agent, after.agent),
  ];
}

/** Groups the settings as in the YAML file, where `control_group` and `transports` are keys of their own. */
function bySection({ raft, autoReload: _reloadable, ...coordinator }: CoordinatorConfig) {
  const { controlGroup, ...grpc } = coordinator.grpc;
  const { host, port } = raft.address;
  return {
    coordinator: { ...coordinator, grpc, controlGroup },
    // Only a coordinator without data uses `bootstrap`, so a restart would not apply it either.
    transports: { ...raft, bootstrap: [], address: { host, port } },
  };
}

function changedKeys(
  section: keyof ProcessSettings,
  before: Readonly<Record<string, unknown>>,
  after: Readonly<Record<string, unknown>>,
): readonly string[] {
  return Object.keys({ ...after, ...before })
    .filter((key) => !isSame(before[key], after[key]))
    .map((key) => `${section}.${KEYS[section][key]?.name ?? key}`);
}

function isSame(left: unknown, right: unknown): boolean {
  return JSON.stringify(left) === JSON.stringify(right);
}
