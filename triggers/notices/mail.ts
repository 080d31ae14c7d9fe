import { once } from "node:events";
import { connect } from "node:net";
import { createTransport } from "nodemailer";
import type { NotifyAction } from "../../common/config/model.js";
import { formatDuration } from "../../common/duration.js";
import { messageOf } from "../../common/errors.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { NOTHING_DONE } from "../actions/action.js";
import type { ActionContext, ActionOutcome } from "../actions/action.js";
import { hintOf } from "./notice.js";
import type { Notice } from "./notice.js";

/** What a server says stands in the run's record. A line has 512 at most (RFC 5321, section 4.5.3.1.5). */
const RESPONSE_MAX_BYTES = 8 * 1024;

/**
 * Hands one mail to a server. Beyond this host it goes over TLS wherever the server can, and a password never without.
 * Mails about one incident are one conversation. Never rejects.
 */
export async function sendMail(
  { server, username, from, to, timeoutMs }: Extract<NotifyAction, { readonly via: "mail" }>,
  password: string,
  notice: Notice,
  { key, clock, signal }: Pick<ActionContext, "key" | "clock" | "signal">,
): Promise<ActionOutcome> {
  const { protocol, hostname, port: written } = new URL(server);
  const host = hostname.replace(/^\[|\]$/g, "");
  const isSecure = protocol === "smtps:";
  const port = Number(written) || (isSecure ? 465 : 25);
  const isLocal = !isSecure && isLoopbackHost(host);
  // Ours, for the transport lets a mail that was given up keep its connection for as long as the server likes.
  const connection = connect({ host, port }).on("error", () => undefined);
  const transport = createTransport({
    connection,
    maxResponseSize: RESPONSE_MAX_BYTES,
    ...{ host, port, secure: isSecure, ignoreTLS: isLocal, requireTLS: !isLocal && username !== undefined },
    ...(username === undefined ? {} : { auth: { user: username, pass: password } }),
  });
  let give: (reason: string) => void = () => undefined;
  const givenUp = new Promise<never>((_, reject) => {
    give = (reason) => reject(new Error(reason));
  });
  const onAbort = (): void => give("clusterduck is shutting down");
  signal.addEventListener("abort", onAbort);
  const cancel = clock.deadline(timeoutMs, () => give(`no response within ${formatDuration(timeoutMs)}`));
  try {
    await Promise.race([once(connection, "connect"), givenUp]);
    const sent = transport.sendMail({
      ...{ from, to: [...to], subject: notice.title },
      text: [notice.text, ...hintOf(notice), ""].join("\n\n"),
      references: `<${notice.thread}@clusterduck>`,
      // The same for each attempt: where a server took one and could not say so, most mailboxes show it once. A run that
      // waits may be given newer news, which is another mail.
      messageId: `<${key}.${notice.atMs}@clusterduck>`,
      // So that nobody's holiday answers.
      headers: { "Auto-Submitted": "auto-generated" },
    });
    const { response } = await Promise.race([sent, givenUp]);
    return { ...NOTHING_DONE, outputTail: response };
  } catch (thrown) {
    const reason = password === "" ? messageOf(thrown) : messageOf(thrown).replaceAll(password, "(secret)");
    return {
      ...NOTHING_DONE,
      isSuccess: false,
      error: `Cannot send mail through ${host}:${port}: ${reason}`,
    };
  } finally {
    cancel();
    signal.removeEventListener("abort", onAbort);
    connection.destroy();
  }
}
