import { isDeepStrictEqual } from "node:util";
import { AGENT_STARTUP_KEYS } from "../common/config/agent-startup-keys.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import { ClusterduckError } from "../common/errors.js";

/** The coordinators learn these from the agent's hello. */
const HELLO_KEYS = ["zone", "labels", "proxies", "commands"] as const;

/** What a running agent must do to apply a new configuration. */
export function reloadActionFor(before: AgentConfig, after: AgentConfig): "restart" | "resendHello" | "none" {
  const differs = (key: keyof AgentConfig): boolean => !isDeepStrictEqual(before[key], after[key]);
  // An empty list of coordinators is invalid. The restart fails on it and so reports the error.
  if (after.coordinators.length === 0 || AGENT_STARTUP_KEYS.some(differs)) return "restart";
  return HELLO_KEYS.some(differs) ? "resendHello" : "none";
}

/** Other settings may depend on these. A file without an `agent` section also changes them. */
const IDENTITY_KEYS: ReadonlySet<string> = new Set(["id", "stateDir", "tls"]);

/**
 * The part of `after` that is safe to apply without an operator, and the YAML keys that wait for a restart. All agents
 * receive a ConfigMap at about the same time, and no switchover precedes their reload.
 */
export function unattendedChange(
  before: AgentConfig,
  after: AgentConfig,
  { isRestartRisky }: { readonly isRestartRisky: boolean },
): { readonly config: AgentConfig; readonly restartKeys: readonly string[] } {
  const keys = (Object.keys({ ...before, ...after }) as (keyof AgentConfig)[]).filter(
    (key) => reloadActionFor(before, { ...before, [key]: after[key] }) === "restart",
  );
  const restartKeys = keys.map((key) => `agent.${snakeCase(key)}`);
  if (keys.some((key) => IDENTITY_KEYS.has(key))) return { config: before, restartKeys };
  if (!isRestartRisky) return { config: after, restartKeys: [] };
  return { config: { ...after, ...Object.fromEntries(keys.map((key) => [key, before[key]])) }, restartKeys };
}

/** @throws ClusterduckError CONFIG_INVALID */
export function assertHasCoordinators({ coordinators }: AgentConfig): void {
  if (coordinators.length > 0) return;
  throw new ClusterduckError("CONFIG_INVALID", "Cannot start the agent: agent.coordinators is empty", {
    hint: "List the gRPC address of every coordinator, for example coordinators: [10.0.0.1:7400]",
  });
}

function snakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
