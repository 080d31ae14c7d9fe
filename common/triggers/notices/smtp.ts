/** One SMTP session: greeting, TLS, login, one mail, QUIT. */
import { once } from "node:events";
import { connect, isIP } from "node:net";
import { hostname } from "node:os";
import SMTPConnection from "nodemailer/lib/smtp-connection";
import type { MailSettings } from "../../config/schema/triggers/mail.js";
import { mailServerOf, mustProtectPassword } from "../../config/schema/triggers/mail.js";
import { loadClientTls } from "../../tls/client-options.js";
import { heloName, isQualifiedName } from "./helo-name.js";
import type { MailMessage } from "./mail-message.js";

/** Limits replies, which are stored in the run's record. One line has at most 512 bytes (RFC 5321, 4.5.3.1.5). */
const RESPONSE_MAX_BYTES = 8 * 1024;
/** Disables nodemailer's own timeouts, such as 30 s for the greeting: the receiver's `timeout` is the only limit. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;

export type SmtpError = SMTPConnection.SMTPError;

/** `opportunistic` uses STARTTLS if the server offers it, and accepts any certificate (RFC 7435). */
export type TlsMode = "required" | "opportunistic" | "off";

export function tlsModeOf(settings: MailSettings): TlsMode {
  if (settings.tls === false) return "off";
  const isRequired =
    settings.tls !== undefined || mailServerOf(settings).isImplicitTls || mustProtectPassword(settings);
  return isRequired ? "required" : "opportunistic";
}

export type SendResult = {
  /** The reply to the mail's content. Null if the server accepted the mail for no recipient. */
  readonly response: string | null;
  /** One error for each recipient that did not get the mail. */
  readonly failures: ReadonlyMap<string, SmtpError>;
};

export class SmtpSession {
  readonly #settings: MailSettings;
  readonly #connection: SMTPConnection;
  /** Rejects when the connection fails or the signal aborts. */
  readonly #failure: Promise<never>;
  #serverName = "";

  /**
   * Connects and negotiates TLS. Aborting `signal` closes the connection.
   * @throws SmtpError; ClusterduckError CONFIG_UNREADABLE for a TLS file; the signal's reason.
   */
  static async open(settings: MailSettings, mode: TlsMode, signal: AbortSignal): Promise<SmtpSession> {
    const { host, port, isImplicitTls } = mailServerOf(settings);
    const tls = await loadClientTls(settings.tls ?? true, { kind: "tcp", host, port });
    // Our own socket, because EHLO may need its local address and a timeout must close it immediately.
    const socket = connect({ host, port, signal }).on("error", () => undefined);
    await once(socket, "connect");
    const connection = new SMTPConnection({
      connection: socket,
      host,
      port,
      name: settings.helo ?? heloName(hostname(), socket.localAddress ?? ""),
      secure: isImplicitTls,
      requireTLS: mode === "required",
      opportunisticTLS: mode === "opportunistic",
      ignoreTLS: mode === "off",
      tls: mode === "required" ? tls : { rejectUnauthorized: false },
      maxResponseSize: RESPONSE_MAX_BYTES,
      connectionTimeout: NO_TIMEOUT_MS,
      greetingTimeout: NO_TIMEOUT_MS,
      socketTimeout: NO_TIMEOUT_MS,
    });
    const session = new SmtpSession(settings, connection, signal);
    await session.#greet();
    return session;
  }

  private constructor(settings: MailSettings, connection: SMTPConnection, signal: AbortSignal) {
    this.#settings = settings;
    this.#connection = connection;
    this.#failure = new Promise((_, reject) => {
      connection.on("error", (error: SmtpError) => {
        // An error during the handshake has the code of a socket error.
        reject(connection.upgrading === true ? Object.assign(error, { code: "ETLS" }) : error);
      });
      signal.addEventListener("abort", () => {
        reject(signal.reason as Error);
        connection.close();
      });
    });
    this.#failure.catch(() => undefined);
  }

  /**
   * The domain of local users such as `root`. Exim refuses an address without a domain. Postfix and Exim both treat the
   * name that they announce as a local domain by default.
   */
  get localDomain(): string {
    if (isQualifiedName(this.#serverName)) return this.#serverName;
    const { host } = mailServerOf(this.#settings);
    return isIP(host) === 0 ? host : "localhost";
  }

  /** Skips the login if the server offers none: relays often trust the client's address instead. @throws SmtpError. */
  async logIn(password: string): Promise<void> {
    const { username: user } = this.#settings;
    if (user === undefined || !this.#connection.allowsAuth) return;
    await this.#step((done) => this.#connection.login({ user, pass: password }, done));
  }

  /** Sends the mail and reports the recipients that failed. Never rejects. */
  async send({ from, to, content }: MailMessage): Promise<SendResult> {
    // nodemailer records refused recipients in the envelope. Its error omits them if a later command fails.
    const envelope: SMTPConnection.Envelope & { rejectedErrors?: SmtpError[] } = { from, to: [...to] };
    const refused = (): [string, SmtpError][] =>
      (envelope.rejectedErrors ?? []).map((error) => [error.recipient ?? "", error]);
    try {
      const sent = await this.#step<SMTPConnection.SentMessageInfo>((done) =>
        this.#connection.send(envelope, content, done),
      );
      return { response: sent?.response ?? "", failures: new Map(refused()) };
    } catch (thrown) {
      const error = thrown as SmtpError;
      const all = to.map((address): [string, SmtpError] => [address, error]);
      // With pipelining, the replies to RCPT after a refused sender only say that MAIL is missing.
      return {
        response: null,
        failures: new Map(error.command === "MAIL FROM" ? all : [...all, ...refused()]),
      };
    }
  }

  /** Resolves when the server has replied or the connection has ended. Never rejects. */
  async quit(): Promise<void> {
    if (this.#connection.destroyed) return;
    await this.#step((done) => this.#connection.once("end", () => done()).quit()).catch(() => undefined);
  }

  async #greet(): Promise<void> {
    await this.#step((done) => this.#connection.connect(done));
    this.#serverName = /^250[ -](\S+)/.exec(this.#connection.lastServerResponse || "")?.[1] ?? "";
  }

  #step<Result>(
    start: (done: (error?: SmtpError | null, result?: Result) => void) => void,
  ): Promise<Result | undefined> {
    const step = new Promise<Result | undefined>((resolve, reject) =>
      start((error, result) => (error == null ? resolve(result) : reject(error))),
    );
    return Promise.race([step, this.#failure]);
  }
}
