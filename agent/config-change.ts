import { isDeepStrictEqual } from "node:util";
import type { AgentConfig } from "../common/config/model.js";

/** The agent reads these only when it starts. */
const STARTUP_KEYS = ["id", "stateDir", "tls", "execChecks", "extensions"] as const;
const LISTENER_KEYS = [
  "agentCheck",
  "sentinel",
  "consulApi",
  "dns",
  "http",
  "datacenter",
  "dnsConsulDomain",
  "recursors",
  "dnsTrustedClients",
] as const;
/** The coordinators learn these from the agent's hello. */
const HELLO_KEYS = ["zone", "labels", "proxies", "commands"] as const;

/** What a running agent must do to apply a new configuration. */
export function reloadActionFor(before: AgentConfig, after: AgentConfig): "restart" | "resendHello" | "none" {
  const differs = (key: keyof AgentConfig): boolean => !isDeepStrictEqual(before[key], after[key]);
  // An empty list of coordinators is invalid. The restart fails on it and so reports the error.
  if (after.coordinators.length === 0 || [...STARTUP_KEYS, ...LISTENER_KEYS].some(differs)) return "restart";
  return HELLO_KEYS.some(differs) ? "resendHello" : "none";
}
