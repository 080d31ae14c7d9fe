/** Classifies SMTP failures and names the setting that would fix them. */
import type { MailSettings } from "../../config/schema/triggers/mail.js";
import { mailServerOf, mustProtectPassword } from "../../config/schema/triggers/mail.js";
import { messageOf } from "../../errors.js";
import type { SmtpError } from "./smtp.js";

const REASON_MAX_CHARACTERS = 400;
const TRANSACTION_COMMANDS: ReadonlySet<string> = new Set(["MAIL FROM", "RCPT TO", "DATA"]);

/** Whether a retry is useless. A refused greeting or login is retried: the server or the password file may change. */
export function isPermanent({ command = "", responseCode = 0, response = "" }: SmtpError): boolean {
  // Old servers reply 552 instead of 452 to "too many recipients" (RFC 5321, section 4.5.3.1.10).
  if (command === "RCPT TO" && /^552[ -](5\.5\.3|.*too many)/i.test(response)) return false;
  return responseCode >= 500 && TRANSACTION_COMMANDS.has(command);
}

/** One line for the run's record, without the password. */
export function describeSmtpFailure(error: SmtpError, settings: MailSettings, password: string): string {
  const reason = sanitizeSmtpText(reasonOf(error), settings, password);
  const advice = error.code === "ETLS" ? tlsAdvice(error, settings) : replyAdvice(error, settings);
  return advice === null ? reason : `${reason} (${advice})`;
}

function reasonOf(error: SmtpError): string {
  const { command = "", response } = error;
  if (response === undefined) return messageOf(error);
  if (command === "MAIL FROM") return `the sender was refused: ${response}`;
  if (TRANSACTION_COMMANDS.has(command)) return response;
  // nodemailer's message has some replies twice.
  return messageOf(error).replace(/\. response=.*/, () => `: ${response}`);
}

/** Redacts the password, also in base64: some servers echo an AUTH command that they do not understand. */
export function sanitizeSmtpText(text: string, { username = "" }: MailSettings, password: string): string {
  const encoded = [`\0${username}\0${password}`, password].map((each) =>
    Buffer.from(each).toString("base64"),
  );
  return (password === "" ? [] : [...encoded, password])
    .reduce((redacted, secret) => redacted.replaceAll(secret, "(secret)"), text)
    .replaceAll(/\p{Cc}+/gu, " ")
    .trim()
    .slice(0, REASON_MAX_CHARACTERS);
}

function tlsAdvice({ originalCode: code = "", response }: SmtpError, settings: MailSettings): string | null {
  if (response !== undefined) {
    if (mustProtectPassword(settings) && settings.tls === undefined)
      return "a password requires TLS: enable STARTTLS on the server, or set allow_insecure_auth: true";
    return "enable STARTTLS on the server, or set tls: false to send without TLS";
  }
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return "set tls.server_name to a name in the certificate";
  if (/SELF_SIGNED|^UNABLE_TO_|^INVALID_CA$/.test(code))
    return "set tls.ca_file to the certificate of the server's CA, or set tls.skip_verify: true";
  if (code.startsWith("CERT_")) return "replace the server's certificate, or set tls.skip_verify: true";
  if (code === "ERR_SSL_WRONG_VERSION_NUMBER" && mailServerOf(settings).isImplicitTls)
    return "this port does not use implicit TLS: use smtp:// in server";
  return null;
}

function replyAdvice(error: SmtpError, { tls, username }: MailSettings): string | null {
  const { code, responseCode = 0, response = "" } = error;
  if (error.originalCode?.includes("CERTIFICATE_REQUIRED") === true || /client certificate/i.test(response))
    return "the server requires a client certificate: set tls.cert_file and tls.key_file";
  if (responseCode < 400) return null;
  if (code === "EAUTH" && responseCode === 504) return "the server must offer AUTH PLAIN, LOGIN or CRAM-MD5";
  if (code === "EAUTH" && responseCode === 535) return "check username and password";
  if (tls === false && /STARTTLS|encryption/i.test(response)) return "remove tls: false";
  if (isHeloRefusal(error)) return "set helo to a name that the server accepts";
  if (
    username === undefined &&
    (responseCode === 530 || /\brelay(ing)? (access|not|denied)|unable to relay|authenticat/i.test(response))
  )
    return "set username and password, or allow this host to relay";
  return null;
}

/** Servers often refuse the name only at RCPT, and then mention the greeting in their reply. */
export function isHeloRefusal({ command, response = "" }: SmtpError): boolean {
  return command === "HELO" || /\b(HELO|EHLO)\b/i.test(response);
}
