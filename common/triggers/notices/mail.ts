import type { MailSettings } from "../../config/schema/triggers/mail.js";
import type { NotifyAction } from "../../config/schema/triggers/notify.js";
import { mailServerOf } from "../../config/schema/triggers/mail.js";
import { formatDuration } from "../../text/duration.js";
import { formatAddress } from "../../model/address.js";
import type { RecipientResult } from "../../model/recipient.js";
import { groupBy } from "../../group-by.js";
import { EMPTY_OUTCOME, failedOutcome } from "../actions/action.js";
import type { ActionContext, ActionOutcome } from "../actions/action.js";
import { resolveOwnName } from "./helo-name.js";
import { describeSmtpFailure, isHeloRefusal, isPermanent, sanitizeSmtpText } from "./mail-errors.js";
import { composeMail } from "./mail-message.js";
import type { Notice } from "./notice.js";
import { SmtpSession, tlsModeOf } from "./smtp.js";
import type { SmtpError } from "./smtp.js";

/** How long to wait for the reply to QUIT. It is short because the result is already known. */
const QUIT_MAX_MS = 1_000;
const IMPLICIT_TLS_PORT = 465;
const ERROR_MAX_CHARACTERS = 2_000;

type MailAction = Extract<NotifyAction, { readonly via: "mail" }>;
type MailContext = Pick<ActionContext, "key" | "clock" | "signal" | "recipients">;

/** A recipient that does not have the mail. */
type Failure = { readonly address: string; readonly reason: string };

/**
 * Makes one attempt to send a mail, skipping recipients that were accepted or permanently refused earlier.
 * It succeeds only if the server has accepted the mail for every recipient. Never rejects.
 */
export async function sendMail(
  action: MailAction,
  password: string,
  notice: Notice,
  context: MailContext,
): Promise<ActionOutcome> {
  const resolved = action.helo === undefined ? await resolveOwnName() : undefined;
  const first = await runSession({ ...action, helo: action.helo ?? resolved }, password, notice, context);
  if (resolved === undefined || !first.isNameRefused) return first.outcome;
  // A relay that looks names up in DNS refuses one that only this host knows, but accepts an address literal.
  return (await runSession(action, password, notice, context)).outcome;
}

/** `isNameRefused`: no recipient got the mail, because of the EHLO name. */
async function runSession(
  action: MailAction,
  password: string,
  notice: Notice,
  { key, clock, signal, recipients = [] }: MailContext,
): Promise<{ readonly outcome: ActionOutcome; readonly isNameRefused: boolean }> {
  // A test carries the last log entry's time. Mailboxes would sort it as old and drop a second test as a copy.
  const atMs = notice.isTest ? clock.wallMs() : notice.atMs;
  const id = `${key}.${atMs}`;
  const earlier = recipients.filter(({ mail }) => mail === id);
  const stop = new AbortController();
  const onShutdown = (): void => stop.abort(new Error("clusterduck is shutting down"));
  signal.addEventListener("abort", onShutdown);
  if (signal.aborted) onShutdown();
  const cancelTimeout = clock.deadline(action.timeoutMs, () => stop.abort(timeoutError(action)));
  try {
    const session = await openSession(action, stop.signal);
    await session.logIn(password);
    const message = await composeMail(action, { ...notice, atMs }, { id, localDomain: session.localDomain });
    const to = message.to.filter((address) => !earlier.some((each) => each.address === address));
    const sent = to.length === 0 ? null : await session.send({ ...message, to });
    await Promise.race([session.quit(), clock.sleep(QUIT_MAX_MS, stop.signal)]);

    const settled = earlier.filter(({ address }) => message.to.includes(address));
    const deferred: Failure[] = [];
    for (const address of to) {
      const error = sent?.failures.get(address);
      const reason = error === undefined ? null : describeSmtpFailure(error, action, password);
      if (error !== undefined && reason !== null && !isPermanent(error)) deferred.push({ address, reason });
      else settled.push({ mail: id, address, refusal: reason });
    }
    // Other actions of the run keep their results. Those of this action's outdated mails are dropped.
    const others = recipients.filter(({ mail }) => !mail.startsWith(`${key}.`));
    const outcome = {
      ...outcomeOf(action, settled, deferred),
      outputTail: sanitizeSmtpText(sent?.response ?? "", action, password),
      recipients: [...others, ...settled],
    };
    return {
      outcome,
      isNameRefused: sent?.response === null && [...sent.failures.values()].some(isHeloRefusal),
    };
  } catch (thrown) {
    const cause = (stop.signal.aborted ? stop.signal.reason : thrown) as SmtpError;
    const error = `Cannot send mail through ${serverOf(action)}: ${describeSmtpFailure(cause, action, password)}`;
    return { outcome: failedOutcome(error), isNameRefused: isHeloRefusal(cause) };
  } finally {
    cancelTimeout();
    signal.removeEventListener("abort", onShutdown);
    stop.abort();
  }
}

/** Like Postfix and Exim, reconnects without TLS if an optional handshake fails. */
async function openSession(settings: MailSettings, signal: AbortSignal): Promise<SmtpSession> {
  const mode = tlsModeOf(settings);
  try {
    return await SmtpSession.open(settings, mode, signal);
  } catch (thrown) {
    if (mode !== "opportunistic" || signal.aborted || (thrown as SmtpError).code !== "ETLS") throw thrown;
    return SmtpSession.open(settings, "off", signal);
  }
}

function outcomeOf(
  settings: MailSettings,
  settled: readonly RecipientResult[],
  deferred: readonly Failure[],
): ActionOutcome {
  const refused = settled.flatMap(({ address, refusal }) =>
    refusal === null ? [] : [{ address, reason: refusal }],
  );
  const failures = [...refused, ...deferred];
  if (failures.length === 0) return EMPTY_OUTCOME;
  const byReason = [...groupBy(failures, ({ reason }) => reason)].map(
    ([reason, group]) => `to ${group.map(({ address }) => address).join(", ")}: ${reason}`,
  );
  const accepted = settled.length - refused.length;
  const total = settled.length + deferred.length;
  const details = byReason.join("; ").slice(0, ERROR_MAX_CHARACTERS);
  const summary = accepted === 0 ? "" : `. The server accepted it for ${accepted} of ${total} recipients`;
  return {
    ...failedOutcome(`Cannot send mail through ${serverOf(settings)} ${details}${summary}`),
    isPartial: accepted > 0,
    ...(deferred.length === 0 ? { retryAfterMs: null } : {}),
  };
}

function timeoutError(action: MailSettings & { readonly timeoutMs: number }): Error {
  const { port, isImplicitTls } = mailServerOf(action);
  const advice =
    port === IMPLICIT_TLS_PORT && !isImplicitTls
      ? `port ${port} usually uses implicit TLS: use smtps:// in server`
      : "raise timeout if the server is slow";
  return new Error(`no response within ${formatDuration(action.timeoutMs)} (${advice})`);
}

function serverOf(settings: MailSettings): string {
  const { host, port } = mailServerOf(settings);
  return formatAddress({ kind: "tcp", host, port });
}
