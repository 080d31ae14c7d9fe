import type { JsonValue } from "../../config/json.js";
import type { ModuleAction } from "../../config/schema/triggers/action.js";
import { messageOf } from "../../errors.js";
import { callModule } from "../../extension/run-module.js";
import { lookUpUser } from "../../system/users.js";
import { OUTPUT_TAIL_BYTES, failedOutcome } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";

/** Runs the `action` export of a user's JavaScript module on the event. */
export async function runModuleAction(action: ModuleAction, context: ActionContext): Promise<ActionOutcome> {
  try {
    const user = action.user === null ? undefined : await lookUpUser(action.user);
    const subject = JSON.parse(context.input) as JsonValue;
    const { answer, command } = await callModule(
      {
        user,
        path: action.path,
        env: context.env,
        timeoutMs: action.timeoutMs,
        outputBytes: OUTPUT_TAIL_BYTES,
        signal: context.signal,
        ...(context.onStarted === undefined ? {} : { onStarted: context.onStarted }),
        ...(action.cwd === null ? {} : { cwd: action.cwd }),
      },
      { part: "action", wish: "run", options: action.options, subject },
    );
    const isSuccess = answer.kind === "done";
    return {
      isSuccess,
      exitCode: command.kind === "exited" ? command.code : null,
      signal: command.kind === "killed" ? command.signal : null,
      ...(command.kind === "notStarted" ? { isNotStarted: true } : {}),
      outputTail: command.output,
      error: isSuccess ? "" : `Module ${JSON.stringify(action.path)} failed: ${answer.error}`,
    };
  } catch (thrown) {
    return failedOutcome(messageOf(thrown));
  }
}
