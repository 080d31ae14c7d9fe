import type { ActionConfig, AgentCommand } from "../common/config/model.js";
import { hasSecrets } from "../common/config/secrets.js";
import { originOf } from "./actions/without-secrets.js";

/** What an action does, on one line, for whoever may see the cluster. */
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

export function describeCommand({ name }: AgentCommand): string {
  return `command: ${name}`;
}

/** It sends something and runs nothing: that costs little, and may say of itself that it is a test. */
export function isMessage({ type }: ActionConfig): boolean {
  return type === "webhook" || type === "notify";
}
