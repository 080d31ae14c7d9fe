import type { ApiModules } from "../../coordinator/api/context.js";
import type { LinkModules } from "../../coordinator/fleet/agent-link.js";
import type { CoordinatorHooks } from "../../coordinator/module.js";

/** Stands in for a coordinator's modules, of which exactly these are running. */
export function runningModules(...running: CoordinatorHooks[]): LinkModules & ApiModules {
  return { running, startForMessage: () => null, startForState: () => null };
}
