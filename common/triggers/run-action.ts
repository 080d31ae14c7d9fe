import type { ActionConfig } from "../config/schema/triggers/action.js";
import type { ActionContext, ActionOutcome } from "./actions/action.js";
import { runModuleAction } from "./actions/module.js";
import { runShell } from "./actions/shell.js";

/** Runs one action within its timeout. Slow imports are lazy, so that they do not delay a shell command. */
export async function runAction(action: ActionConfig, context: ActionContext): Promise<ActionOutcome> {
  switch (action.type) {
    case "shell":
      return runShell(action, context);
    case "module":
      return runModuleAction(action, context);
    case "notify": {
      const { runNotify } = await import("./actions/notify.js");
      return runNotify(action, context);
    }
    case "webhook": {
      const { runWebhook } = await import("./actions/webhook.js");
      return runWebhook(action, context);
    }
  }
}
