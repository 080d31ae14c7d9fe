/** Builds the envelope and the text of a notification mail. */
import MailComposer from "nodemailer/lib/mail-composer";
import type { MailSettings } from "../../config/schema/triggers/mail.js";
import { hintOf } from "./notice.js";
import type { Notice } from "./notice.js";

export type MailMessage = {
  readonly from: string;
  /** The recipient addresses, without display names and duplicates. */
  readonly to: readonly string[];
  readonly content: Buffer;
};

export type MailIdentity = {
  /** The Message-ID's local part. All attempts share it, so mailboxes can drop a copy sent after a lost reply. */
  readonly id: string;
  /** Appended to local users such as `root`. */
  readonly localDomain: string;
};

export async function composeMail(
  { from, to }: Pick<MailSettings, "from" | "to">,
  notice: Notice,
  { id, localDomain }: MailIdentity,
): Promise<MailMessage> {
  const message = new MailComposer({
    from: mailboxOf(from, localDomain),
    to: to.map((each) => mailboxOf(each, localDomain)),
    subject: notice.title,
    text: `${[notice.text, ...hintOf(notice)].join("\n\n")}\n`,
    // A retried mail sorts by the time of its event.
    date: new Date(notice.atMs),
    // Mail clients show all mails about one incident as one thread.
    references: `<${notice.thread}@clusterduck>`,
    // Suppresses out-of-office replies (RFC 3834). Exchange has its own header for that.
    headers: { "Auto-Submitted": "auto-generated", "X-Auto-Response-Suppress": "OOF, AutoReply" },
  }).compile();
  const envelope = message.getEnvelope();
  const sender = envelope.from || "";
  message.setHeader("Message-ID", `<${id}@${sender.slice(sender.lastIndexOf("@") + 1)}>`);
  return { from: sender, to: envelope.to, content: await message.build() };
}

type Mailbox = string | { readonly name: string; readonly address: string };

/** Takes a display name literally: nodemailer's parser would drop parts of "Alerts: prod (eu)". */
function mailboxOf(text: string, localDomain: string): Mailbox {
  const qualified = (address: string): string =>
    address.includes("@") ? address : `${address}@${localDomain}`;
  const [, name, address] = /^([^<>@]*)<([^<>]+)>$/.exec(text) ?? [];
  if (name === undefined || address === undefined) return qualified(text);
  const quoted = /^"(.*)"$/.exec(name.trim())?.[1];
  return { name: quoted?.replaceAll(/\\(.)/g, "$1") ?? name.trim(), address: qualified(address) };
}
