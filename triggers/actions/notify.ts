import type { NotifyAction } from "../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { readSecretFile } from "../../common/secret-file.js";
import { postingFor } from "../notices/bodies.js";
import { sendMail } from "../notices/mail.js";
import { noticeOf } from "../notices/notice.js";
import type { Notice } from "../notices/notice.js";
import { NOTHING_DONE } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";
import { send } from "./send.js";

/** Tells people of an event, once. The run's record says in which words, and never by which secret. */
export async function runNotify(action: NotifyAction, context: ActionContext): Promise<ActionOutcome> {
  const notice = noticeOf(context.input);
  try {
    const secret = await secretOf(action);
    const outcome =
      action.via === "mail"
        ? await sendMail(action, secret, notice, context)
        : await post(action, secret, notice, context);
    return { ...outcome, outputTail: `${outcome.outputTail}\n${notice.text}`.trimStart() };
  } catch (thrown) {
    return { ...NOTHING_DONE, isSuccess: false, outputTail: notice.text, error: messageOf(thrown) };
  }
}

async function post(
  action: Exclude<NotifyAction, { readonly via: "mail" }>,
  secret: string,
  notice: Notice,
  context: ActionContext,
): Promise<ActionOutcome> {
  const { url, bodies } = postingFor(action, secret, notice, context.input);
  const headers = { "content-type": "application/json" };
  const { timeoutMs } = action;
  let outcome = NOTHING_DONE;
  for (const body of bodies) {
    outcome = await send({ url, headers, secrets: [secret], body: JSON.stringify(body), timeoutMs }, context);
    if (!outcome.isSuccess) break;
  }
  return outcome;
}

/** What lets anybody write there; empty: nothing is needed. @throws ClusterduckError that names the file. */
async function secretOf(action: NotifyAction): Promise<string> {
  const read = async (text: string | undefined, file: string | undefined, key: string): Promise<string> =>
    text ?? (file === undefined ? "" : (await readSecretFile(file, key)).trim());
  if (action.via === "mail") return read(action.password, action.password_file, "password_file");
  if (action.via === "pagerduty")
    return read(action.routing_key, action.routing_key_file, "routing_key_file");
  const url = await read(action.url, action.url_file, "url_file");
  if (URL.canParse(url) && /^https?:$/.test(new URL(url).protocol)) return url;
  throw new ClusterduckError(
    "CONFIG_INVALID",
    `Cannot use url_file "${action.url_file}": it does not contain a URL such as https://HOST/PATH`,
  );
}
