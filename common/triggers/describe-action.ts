import type { ActionConfig, AgentCommand } from "../config/schema/triggers/action.js";
import { hasSecrets } from "../config/secrets/masks.js";
import { originOf } from "./actions/without-secrets.js";

/** Describes an action in one line, without secrets, for any user who may view the cluster. */
export function describeAction(action: ActionConfig): string {
  switch (action.type) {
    case "shell":
      return `shell: ${action.commands.map((command) => (hasSecrets(command) ? "(secret)" : command)).join("; ")}`;
    case "module":
      return `module: ${action.path}`;
    case "webhook":
      return `webhook: ${originOf(action.url)}`;
    case "notify":
      return `notify: ${action.via}`;
  }
}

export function describeAgentCommand({ name }: AgentCommand): string {
  return `command: ${name}`;
}
