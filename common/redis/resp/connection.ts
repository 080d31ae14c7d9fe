import { connect, type Socket } from "node:net";
import { connect as connectTls, TLSSocket } from "node:tls";
import { systemClock } from "../../async/clock.js";
import { systemError } from "../../errors.js";
import type { Address } from "../../model/address.js";
import { sendProxyHeader, type ProxyProtocol } from "../../net/proxy-header.js";
import { sharedReads } from "../../net/shared-reads.js";
import type { ClientTlsOptions } from "../../tls/client-options.js";
import { certificateExpiryMs } from "../../tls/client-options.js";
import { LOGIN_WARNINGS } from "../login-failure.js";
import { ConnectionError, toConnectionError } from "./connection-error.js";
import { encodePipeline, encodeRequest, type BinaryCommand } from "./encode-command.js";
import { ReplyError, ReplyReader } from "./reply-reader.js";
import type { BinaryReply, BulkMode, PieceSink, RedisReply } from "./reply-reader.js";

export type RedisEndpoint = {
  readonly address: Address;
  readonly username: string | undefined;
  /** Tried in order, newest first, because the server may still have an older one. Empty skips AUTH. */
  readonly passwords: readonly string[];
  readonly database: number;
  readonly tls: ClientTlsOptions | undefined;
  readonly proxyProtocol?: ProxyProtocol | false | undefined;
  /** Proxy-safe mode: send only PING and the check's own commands, because Redis proxies disconnect on unknown ones. */
  readonly isBrief: boolean;
  /** Only connects. The caller logs in itself, and the server gets no command other than the caller's. */
  readonly skipsHandshake?: boolean;
};

/** The part of `RedisConnection` that tests replace. */
export type RedisSocket = Pick<
  RedisConnection,
  "isOpen" | "isEnded" | "password" | "open" | "send" | "destroy" | "abort"
> &
  Partial<Pick<RedisConnection, "isConnected" | "isClosedByServer" | "peer" | "remoteIp" | "together">>;

/** Identifies our connections in CLIENT LIST. */
export const CLIENT_NAME = "clusterduck-check";
/** Replaces the server's own text, which has more than 1,000 characters. */
export const PROTECTED_MODE =
  "DENIED by protected mode: the default user has no password, so the server accepts only loopback connections. Set requirepass, or that user's password in the aclfile if there is one";
/** The connect timeout, in case the caller does not give up earlier. */
const CONNECT_TIMEOUT_MS = 30_000;

type InFlight = {
  readonly resolve: (reply: BinaryReply) => void;
  readonly reject: (error: Error) => void;
  readonly bulkMode: BulkMode;
};

/** Receives the parts of bulk strings, with the index of their command in the pipeline. */
export type PipelineSink = (index: number, ...piece: Parameters<PieceSink>) => void;

/**
 * The Redis client of all programs: one connection to one server. A health check must see every failure, so it does not reconnect, queue,
 * resend, or wait for a server that is loading. It uses RESP2, because HELLO would lengthen the handshake, and old
 * servers and proxies do not support it.
 */
export class RedisConnection {
  readonly #loadEndpoint: () => Promise<RedisEndpoint>;
  readonly #onIdleLoss: () => void;
  readonly #reader: ReplyReader;
  /** One per command in flight, oldest first. Redis replies in the same order. */
  readonly #waiters: InFlight[] = [];
  #socket: Socket | null = null;
  /** The TCP socket, which is below `#socket` with TLS. Null for a Unix socket. */
  #tcp: Socket | null = null;
  #opening: Promise<void> | null = null;
  #failure: ConnectionError | null = null;
  #isConnected = false;
  #isOpen = false;
  #isEnded = false;
  /** A problem found during the handshake that does not make the server unhealthy. */
  warning: string | null = null;
  /** When the server's certificate expires, in Unix milliseconds. Null without TLS. */
  certificateEndMs: number | null = null;
  /** The password that the server accepted. Undefined if it needs none. */
  password: string | undefined;
  /** Whether the server is on this host. Null until its kernel accepts the connection, which precedes TLS. */
  peer: "local" | "remote" | null = null;
  remoteIp: string | undefined;
  /** The connection was closed by the other side, and not reset. */
  isClosedByServer = false;
  #isBrief = false;

  /**
   * @param load Reads the endpoint, with its password and TLS files, when the connection opens.
   * @param onIdleLoss Called when the server closes the connection while no command is in flight.
   * @param replyBytesMax Replaces `MAX_REPLY_BYTES`.
   */
  constructor(load: () => Promise<RedisEndpoint>, onIdleLoss: () => void, replyBytesMax?: number) {
    this.#reader = new ReplyReader(
      (reply) => this.#onReply(reply),
      replyBytesMax,
      () => this.#waiters[0]?.bulkMode ?? "text",
    );
    this.#loadEndpoint = load;
    this.#onIdleLoss = onIdleLoss;
  }

  /** Connected, and the handshake is complete. */
  get isOpen(): boolean {
    return this.#isOpen && !this.#isEnded;
  }

  /** The server accepted the connection. Stays true after it closes. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  get isBrief(): boolean {
    return this.#isBrief;
  }

  /** The number of commands in flight. */
  get pending(): number {
    return this.#waiters.length;
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  /**
   * Connects, authenticates and selects the database. Idempotent.
   * @throws ConnectionError, ReplyError if the handshake is rejected, or ClusterduckError for an unreadable file.
   */
  open(): Promise<void> {
    this.#opening ??= this.#connect();
    return this.#opening;
  }

  /** Sends a command on an open connection. @throws ConnectionError, or the server's ReplyError. */
  send(name: string, args: readonly string[]): Promise<RedisReply> {
    return this.sendBytes(encodeRequest(name, args));
  }

  /** Like `send`, for a command that is encoded once and sent repeatedly. */
  sendBytes(command: Buffer): Promise<RedisReply> {
    return new Promise((resolve, reject) => {
      // In text mode a reply contains no buffer.
      this.#enqueue({ resolve: resolve as InFlight["resolve"], reject, bulkMode: "text" }).write(command);
    });
  }

  /**
   * Sends commands with binary arguments. Resolves with one reply per command, including error replies.
   * @param sink Receives the bulk strings, which are otherwise returned as buffers. If it throws, the connection closes.
   * @throws ConnectionError
   */
  pipeline(commands: readonly BinaryCommand[], sink?: PipelineSink): Promise<readonly BinaryReply[]> {
    return new Promise((resolve, reject) => {
      const replies: BinaryReply[] = [];
      if (commands.length === 0) return resolve(replies);
      const add = (reply: BinaryReply): void => {
        if (replies.push(reply) === commands.length) resolve(replies);
      };
      const waiter: InFlight = {
        resolve: add,
        reject: (error) => (error instanceof ReplyError ? add(error) : reject(error)),
        bulkMode: sink === undefined ? "binary" : (...piece) => sink(replies.length, ...piece),
      };
      const buffers = encodePipeline(commands);
      const socket = this.#enqueue(waiter, commands.length);
      for (const buffer of buffers) socket.write(buffer);
    });
  }

  /**
   * Subscribes to a channel for the rest of the connection's life. No other command may follow.
   * @throws ConnectionError when the connection ends, or the server's ReplyError.
   */
  subscribe(channel: string, onMessage: (text: string) => void, onSubscribed?: () => void): Promise<never> {
    return new Promise((_resolve, reject) => {
      const resolve = (reply: BinaryReply): void => {
        this.#reader.resetLimit();
        this.#waiters.push(waiter);
        if (Array.isArray(reply) && reply[0] === "message") onMessage(String(reply[2]));
        else onSubscribed?.();
      };
      const waiter: InFlight = { resolve, reject, bulkMode: "text" };
      this.#enqueue(waiter).write(encodeRequest("SUBSCRIBE", [channel]));
    });
  }

  /** Writes all commands that `send` sends with one system call, so that the server wakes up once. */
  together<Result>(send: () => Result): Result {
    this.#socket?.cork();
    try {
      return send();
    } finally {
      this.#socket?.uncork();
    }
  }

  /** Closes the connection now. Commands in flight reject with `reason` or a default error. Idempotent. */
  destroy(reason: ConnectionError | null = null): void {
    if (this.#isEnded) return;
    this.#failure ??= reason;
    this.#isEnded = true;
    this.#socket?.destroy();
    this.#rejectAll();
  }

  /**
   * Like `destroy`, but discards the commands that have not reached the server's host. After a normal close the kernel
   * keeps sending them, so they would run when a partition ends.
   */
  abort(reason: ConnectionError | null = null): void {
    if (this.#waiters.length > 0 && !this.#isEnded) this.#tcp?.resetAndDestroy();
    this.destroy(reason);
  }

  /** Assigns the next `count` replies to `waiter`, and returns the socket to write to. @throws ConnectionError */
  #enqueue(waiter: InFlight, count = 1): Socket {
    if (this.#socket === null || this.#isEnded || this.#failure !== null) throw this.#closeReason();
    if (this.#waiters.length === 0) this.#reader.resetLimit();
    for (let added = 0; added < count; added++) this.#waiters.push(waiter);
    return this.#socket;
  }

  async #connect(): Promise<void> {
    try {
      const endpoint = await this.#loadEndpoint();
      if (this.#isEnded) throw this.#closeReason();
      await this.#openSocket(endpoint);
      if (endpoint.skipsHandshake !== true) await this.#handshake(endpoint);
      if (this.#failure !== null) throw this.#failure;
      this.#isOpen = true;
    } catch (thrown) {
      this.destroy();
      throw thrown;
    }
  }

  /** Resolves when commands can be sent. */
  #openSocket({ address, tls, proxyProtocol }: RedisEndpoint): Promise<void> {
    const target =
      address.kind === "tcp" ? { host: address.host, port: address.port } : { path: address.path };
    const onBytes = (bytes: Buffer): void => this.#onBytes(bytes);
    const plain = connect(tls === undefined ? { onread: sharedReads(onBytes), ...target } : target);
    const onError = (error: Error): void => void (this.#failure ??= toConnectionError(error));
    // Stored first, because `connectTls` throws on an invalid key.
    this.#socket = sendProxyHeader(plain, proxyProtocol).on("error", onError);
    const socket =
      tls === undefined
        ? plain
        : connectTls({ ...target, ...tls, socket: plain })
            .on("data", onBytes)
            .on("error", onError);
    this.#socket = socket;
    this.#tcp = address.kind === "tcp" ? plain : null;
    plain.setNoDelay(true);
    // Cleared once connected, because the listeners would retain the deadline for as long as the socket is open.
    let cancelDeadline: (() => void) | null = systemClock.deadline(CONNECT_TIMEOUT_MS, () =>
      this.destroy(toConnectionError(systemError("ETIMEDOUT", "connect ETIMEDOUT"))),
    );
    plain.once("connect", () => {
      const { localAddress, remoteAddress } = plain;
      this.remoteIp = remoteAddress;
      this.peer = localAddress === remoteAddress || remoteAddress?.startsWith("127.") ? "local" : "remote";
    });
    socket.on("end", () => {
      this.isClosedByServer = true;
      socket.destroy();
    });
    return new Promise((resolve, reject) => {
      socket.once(tls === undefined ? "connect" : "secureConnect", () => {
        cancelDeadline?.();
        cancelDeadline = null;
        this.#isConnected = true;
        if (socket instanceof TLSSocket)
          this.certificateEndMs = certificateExpiryMs(socket.getPeerCertificate());
        resolve();
      });
      socket.on("close", () => {
        cancelDeadline?.();
        this.#onClose();
        reject(this.#closeReason());
      });
    });
  }

  #onBytes(bytes: Buffer): void {
    if (this.#isEnded) return;
    try {
      this.#reader.push(bytes);
    } catch (thrown) {
      // After a protocol error the rest of the stream cannot be parsed.
      this.destroy(toConnectionError(thrown));
    }
  }

  #onReply(received: BinaryReply): void {
    const isProtected = received instanceof ReplyError && /^DENIED .*protected mode/.test(received.message);
    const reply = isProtected ? new ReplyError(PROTECTED_MODE) : received;
    const waiter = this.#waiters.shift();
    if (waiter === undefined) {
      // A server that has reached maxclients sends an unsolicited error.
      const text = reply instanceof ReplyError ? reply.message : JSON.stringify(reply).slice(0, 120);
      throw new ConnectionError("protocol", text);
    }
    if (reply instanceof ReplyError) waiter.reject(reply);
    else waiter.resolve(reply);
  }

  #onClose(): void {
    const isIdleLoss = this.isOpen && this.#waiters.length === 0;
    this.#isEnded = true;
    this.#rejectAll();
    if (isIdleLoss) this.#onIdleLoss();
  }

  #rejectAll(): void {
    for (const { reject } of this.#waiters.splice(0)) reject(this.#closeReason());
  }

  async #handshake(endpoint: RedisEndpoint): Promise<void> {
    const { passwords, database, isBrief } = endpoint;
    this.#isBrief = isBrief;
    // A server that rejects a connection sends the reason and closes it. A second write would fail before that is read.
    this.#socket?.cork();
    queueMicrotask(() => this.#socket?.uncork());
    const steps: Promise<unknown>[] = [];
    if (passwords.length > 0) {
      const authentication = this.#authenticate(endpoint);
      // Do not pipeline: commands sent after a rejected password would fail too.
      if (passwords.length > 1) await authentication;
      steps.push(authentication);
    }
    if (database !== 0) steps.push(this.send("SELECT", [String(database)]));
    steps.push(
      (isBrief ? this.send("PING", []) : this.send("CLIENT", ["SETNAME", CLIENT_NAME])).catch(
        (thrown: unknown) => {
          // A rejected SETNAME is harmless, unless the server rejects the connection itself.
          if (!(thrown instanceof ReplyError) || isRefusalToConnect(thrown.message)) throw thrown;
          if (thrown.message.startsWith("NOAUTH")) this.warning = LOGIN_WARNINGS.missing;
        },
      ),
    );
    const results = await Promise.allSettled(steps);
    const refused = results.find((result) => result.status === "rejected");
    if (refused !== undefined) throw refused.reason;
  }

  async #authenticate({ username, passwords }: RedisEndpoint): Promise<void> {
    for (const [index, password] of passwords.entries()) {
      try {
        await this.send("AUTH", username === undefined ? [password] : [username, password]);
        this.password = password;
        if (index > 0) this.warning = "the server rejects the newest password and still accepts an older one";
        return;
      } catch (thrown) {
        const isRefused = thrown instanceof ReplyError && /WRONGPASS|invalid password/.test(thrown.message);
        if (!isRefused || index === passwords.length - 1) return this.#tolerateOpenServer(thrown);
      }
    }
  }

  /** An unnecessary password only causes a warning, because the server works. */
  #tolerateOpenServer(thrown: unknown): void {
    const isUnneeded =
      thrown instanceof ReplyError &&
      /^ERR .*(without any password configured|no password is set)/.test(thrown.message);
    if (!isUnneeded) throw thrown;
    this.warning = LOGIN_WARNINGS.unneeded;
  }

  /** The first known cause of the failure. */
  #closeReason(): ConnectionError {
    return this.#failure ?? new ConnectionError("closed", "the server closed the connection");
  }
}

/** Redis sends these errors in place of any reply when it rejects the connection itself. */
export function isRefusalToConnect(message: string): boolean {
  return (
    /max number of clients( \+ cluster connections)? reached/i.test(message) || message.startsWith("DENIED")
  );
}
