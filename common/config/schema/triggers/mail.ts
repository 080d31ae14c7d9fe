import * as z from "zod";
import { isLoopbackHost } from "../../../net/loopback.js";
import { absolutePath, tlsOption } from "../../checks/common-options.js";
import type { ModelOf } from "../codec.js";
import { line, nonEmptyList } from "../values.js";

const ADDRESS = String.raw`(?:[^\s@<>]+@[^\s@<>]+|[\w+-]+)`;
const mailAddress = line.regex(
  new RegExp(`^${ADDRESS}$|^[^<>]*<${ADDRESS}>$`),
  "is not a valid email address: use ops@example.com, Ops <ops@example.com> or a local user such as root",
);

const SERVER = /^smtps?:\/\/[^\s/:@]+(:\d{1,5})?$|^smtps?:\/\/\[[0-9a-f:]+\](:\d{1,5})?$/i;

/** The keys of a receiver with `via: mail`. */
export const mailKeys = {
  server: z
    .string()
    .refine(isServerUrl, "is not a valid SMTP server URL: use smtp://HOST:587 or smtps://HOST")
    .default("smtp://localhost:25")
    .describe("SMTP server. `smtps://` uses implicit TLS; `smtp://` uses STARTTLS if offered"),
  tls: tlsOption
    .optional()
    .describe("`true` or a mapping requires TLS and verifies the certificate. `false` never uses STARTTLS"),
  helo: z
    .string()
    .max(255)
    .regex(
      /^[A-Za-z0-9][A-Za-z0-9.-]*$|^\[[\d.]+\]$|^\[IPv6:[\dA-Fa-f:.]+\]$/,
      "is not a valid EHLO name: use a host name such as duck.example.com, or [192.0.2.1]",
    )
    .optional()
    .describe("Name sent in `EHLO`. Default: the host name, or else its address"),
  username: line.min(1).optional().describe("SMTP user name"),
  password: line.min(1).optional().describe("SMTP password. Treated as a secret"),
  password_file: absolutePath.optional().describe("File with the password, instead of `password`"),
  allow_insecure_auth: z.boolean().optional().describe("Allow sending the password without verified TLS"),
  from: mailAddress.describe("Sender address"),
  to: nonEmptyList(mailAddress, "list at least one address").describe("Recipient addresses"),
};
export type MailSettings = ModelOf<z.ZodObject<typeof mailKeys>>;

/** Refuses TLS settings that contradict each other. Ignores receivers of other types. */
export function checkMailTls(receiver: Readonly<Record<string, unknown>>, context: z.RefinementCtx): void {
  if (receiver["via"] !== "mail" || receiver["tls"] !== false) return;
  const settings = receiver as MailSettings;
  if (!isServerUrl(settings.server)) return;
  const refuse = (message: string): void => context.addIssue({ code: "custom", path: ["tls"], message });
  if (mailServerOf(settings).isImplicitTls)
    refuse("is false, but smtps:// always uses TLS: use smtp:// or remove tls");
  else if (mustProtectPassword(settings))
    refuse(
      "is false, so the password would be sent unencrypted: remove tls, or set allow_insecure_auth: true",
    );
}

export type MailServer = { readonly host: string; readonly port: number; readonly isImplicitTls: boolean };

export function mailServerOf({ server }: Pick<MailSettings, "server">): MailServer {
  const { protocol, hostname, port } = new URL(server);
  const isImplicitTls = protocol === "smtps:";
  const host = hostname.replace(/^\[|\]$/g, "");
  return { host, port: Number(port) || (isImplicitTls ? 465 : 25), isImplicitTls };
}

/** Whether verified TLS is required: a password leaves this host, and `allow_insecure_auth` is not set. */
export function mustProtectPassword(settings: MailSettings): boolean {
  const { username, allow_insecure_auth: isAllowed = false } = settings;
  return username !== undefined && !isAllowed && !isLoopbackHost(mailServerOf(settings).host);
}

/** Whether a receiver has a setting that coordinators below feature level 17 would ignore or misread. */
export function usesRelaySettings({ tls, helo, allow_insecure_auth, from, to }: MailSettings): boolean {
  const hasLocalUser = [from, ...to].some((address) => !address.includes("@"));
  return hasLocalUser || [tls, helo, allow_insecure_auth].some((value) => value !== undefined);
}

function isServerUrl(text: string): boolean {
  return SERVER.test(text) && URL.canParse(text);
}
