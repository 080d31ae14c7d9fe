import type { AgentConfig, CoordinatorConfig, FileConfig } from "../../common/config/model.js";

/** Names in the file where they are not the model's own in snake case. */
const NAMES_IN_FILE: Readonly<Record<string, string>> = {
  grpc: "listen",
  agentHeartbeatMs: "agent_heartbeat",
  triggerStopTimeoutMs: "trigger_stop_timeout",
};

/** What of the agent's section a running embedded agent cannot take; all else of it takes effect at once. */
type AgentStartSettings = Pick<
  AgentConfig,
  | "id"
  | "stateDir"
  | "execChecks"
  | "extensions"
  | "tls"
  | "dns"
  | "http"
  | "recursors"
  | "dnsTrustedClients"
  | "agentCheck"
  | "sentinel"
>;

/** What of a coordinator's file its process takes at its start only. */
export type ProcessSettings = {
  readonly coordinator: CoordinatorConfig;
  /** A coordinator alone takes only what exec and module checks may run from it. */
  readonly agent: Partial<AgentStartSettings>;
};

export function settingsOf({ coordinator, agent }: FileConfig, hasAgent: boolean): ProcessSettings {
  const { execChecks, extensions } = agent;
  return { coordinator, agent: hasAgent ? agentStartSettings(agent) : { execChecks, extensions } };
}

export function agentStartSettings(config: AgentConfig): AgentStartSettings {
  const { id, stateDir, execChecks, extensions, tls, dns, http, agentCheck, sentinel } = config;
  const { recursors, dnsTrustedClients } = config;
  return {
    id,
    stateDir,
    execChecks,
    extensions,
    tls,
    dns,
    http,
    recursors,
    dnsTrustedClients,
    agentCheck,
    sentinel,
  };
}

/** The settings that differ, as the file names them: they need a restart. */
export function changedSettings(before: ProcessSettings, after: ProcessSettings): readonly string[] {
  const [was, is] = [bySection(before.coordinator), bySection(after.coordinator)];
  return [
    ...differing("coordinator", was.coordinator, is.coordinator),
    ...(isSame(was.transports, is.transports) ? [] : ["transports"]),
    ...differing("agent", before.agent, after.agent),
  ];
}

/** The model copies `control_group` into both listen addresses; in the file it is a key of its own. */
function bySection({ raft, ...coordinator }: CoordinatorConfig) {
  const { controlGroup, ...grpc } = coordinator.grpc;
  const { host, port } = raft.address;
  return {
    coordinator: { ...coordinator, grpc, controlGroup },
    transports: { ...raft, address: { host, port } },
  };
}

function differing(
  section: string,
  before: Readonly<Record<string, unknown>>,
  after: Readonly<Record<string, unknown>>,
): readonly string[] {
  return Object.keys(after)
    .filter((key) => !isSame(before[key], after[key]))
    .map((key) => `${section}.${NAMES_IN_FILE[key] ?? snakeCase(key)}`);
}

function isSame(left: unknown, right: unknown): boolean {
  return JSON.stringify(left) === JSON.stringify(right);
}

function snakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
