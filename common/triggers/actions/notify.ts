import type { NotifyAction } from "../../config/schema/triggers/notify.js";
import { messageOf } from "../../errors.js";
import { alertOf } from "../notices/alerts.js";
import { bodiesFor } from "../notices/bodies.js";
import { sendMail } from "../notices/mail.js";
import { noticeOf } from "../notices/notice.js";
import type { Notice } from "../notices/notice.js";
import { EMPTY_OUTCOME, failedOutcome } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";
import { postAlerts } from "./alertmanager.js";
import { loadRequest, readReceiverSecret } from "./receiver.js";
import type { HttpReceiver } from "./receiver.js";
import { postMessage } from "./send.js";

/** Sends one notification about an event. The outcome includes the text, but never a secret. */
export async function runNotify(action: NotifyAction, context: ActionContext): Promise<ActionOutcome> {
  const notice = noticeOf(context.input);
  try {
    const outcome =
      action.via === "mail"
        ? await sendMail(action, await readReceiverSecret(action), notice, context)
        : await post(action, notice, context);
    return { ...outcome, outputTail: `${outcome.outputTail}\n${notice.text}`.trimStart() };
  } catch (thrown) {
    return { ...failedOutcome(messageOf(thrown)), outputTail: notice.text };
  }
}

async function post(action: HttpReceiver, notice: Notice, context: ActionContext): Promise<ActionOutcome> {
  if (action.via === "alertmanager")
    return postAlerts(action, [alertOf(notice, action.labels, context.clock.wallMs())], context);
  const secret = await readReceiverSecret(action);
  const request = await loadRequest(action, secret);
  let outcome = EMPTY_OUTCOME;
  for (const body of bodiesFor(action.via, secret, notice, context.input)) {
    outcome = await postMessage({ ...request, body: JSON.stringify(body) }, context);
    if (!outcome.isSuccess) break;
  }
  return outcome;
}
