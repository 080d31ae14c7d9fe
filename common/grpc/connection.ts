import { connect } from "node:http2";
import type { ClientHttp2Session } from "node:http2";
import { connect as connectPlain } from "node:net";
import type { Socket } from "node:net";
import { systemClock } from "../async/clock.js";
import { ClusterduckError, messageOf, systemError } from "../errors.js";
import { formatAddress, parseAddress } from "../model/address.js";
import type { Address } from "../model/address.js";
import { findControlSocket } from "../net/local-socket.js";
import { untilRoundMs } from "../async/repeat.js";

export type GrpcConnectionOptions = {
  /** The connect timeout. Waiting calls fail, and the next call reconnects. Default: 5 s. */
  readonly connectMs?: number;
  /** Replaces `connectMs` once TCP is connected. If omitted, `connectMs` covers the handshake too. */
  readonly handshakeMs?: number | undefined;
  /** The ping interval. Default: 10 s. */
  readonly keepaliveMs?: number;
  /** A ping that is not answered within this time is overdue. Default: `keepaliveMs`. */
  readonly pingTimeoutMs?: number;
  /** How long the connection stays open after a ping has become overdue. Default: 0. */
  readonly overdueGraceMs?: () => number;
  /** Called with true when a ping becomes overdue, and with false when a ping is answered. */
  readonly onOverdue?: (isOverdue: boolean) => void;
  /** Opens a TLS socket. Default: plaintext, over the port's control socket if this user may open it. */
  readonly open?: ((address: Address) => Socket) | undefined;
};

/** A handshake between busy hosts takes a second or two. */
const CONNECT_MS = 5_000;
const KEEPALIVE_MS = 10_000;

/** One client's HTTP/2 connection. It is opened on demand and reopened after it is lost. */
export class GrpcConnection {
  readonly #address: Address;
  readonly #options: GrpcConnectionOptions;
  #session: ClientHttp2Session | null = null;
  /** The socket of the newest session, until its handshake is complete. */
  #connecting: Socket | null = null;
  #ready: Promise<ClientHttp2Session> | null = null;
  /** Whether the session uses the plaintext port because no control socket was accessible. */
  #usesPlainPort = false;
  #isClosed = false;
  /** Sends the next ping now, unless one is in flight. */
  ping: () => void = () => undefined;

  /** @throws ClusterduckError INVALID_ARGUMENT for an invalid address. */
  constructor(address: string, options: GrpcConnectionOptions) {
    this.#options = options;
    try {
      this.#address = parseAddress(address);
    } catch (thrown) {
      throw new ClusterduckError("INVALID_ARGUMENT", `Cannot connect to "${address}": ${messageOf(thrown)}`);
    }
  }

  /** Resolves to a session that accepts calls. Rejects with the system error if connecting fails. */
  async session(): Promise<ClientHttp2Session> {
    const ready = this.#ensureSession();
    const usesPlainPort = this.#usesPlainPort;
    const session = await ready;
    // Switch to the control socket if it has appeared, because the port refuses privileged calls.
    if (!usesPlainPort || findControlSocket(this.#address) === null) return session;
    session.close();
    return this.#ensureSession();
  }

  #ensureSession(): Promise<ClientHttp2Session> {
    if (this.#isClosed) throw new Error("the client was closed");
    // After a GOAWAY, a session finishes its calls but takes no new ones.
    const isUsable = this.#session?.closed === false && !this.#session.destroyed;
    if (this.#ready === null || !isUsable) this.#ready = this.#connect();
    return this.#ready;
  }

  close(): void {
    this.#isClosed = true;
    const session = this.#session;
    // Deferred, because Node.js could free a stream that it is still processing. See `endCall` in client.ts.
    if (this.#connecting === null) return void setImmediate(() => session?.destroy());
    session?.destroy();
    // Before the handshake is complete, the session would wait for the other host.
    this.#connecting.destroy();
  }

  #connect(): Promise<ClientHttp2Session> {
    const { open, connectMs = CONNECT_MS, handshakeMs } = this.#options;
    // An IPv6 zone id is only meaningful on this host.
    const host =
      this.#address.kind === "tcp" ? formatAddress(this.#address).replace(/%[^\]]*/, "") : "localhost";
    const path = open === undefined ? findControlSocket(this.#address) : null;
    this.#usesPlainPort = open === undefined && path === null;
    const socket = open?.(this.#address) ?? connectPlain(path === null ? this.#address : { path });
    const session = connect(`${open === undefined ? "http" : "https"}://${host}`, {
      createConnection: () => socket,
      // By default Node.js fails calls once a session buffers 10 MB. Each call has its own size limit instead.
      maxSessionMemory: Number.MAX_SAFE_INTEGER,
    });
    this.#session = session;
    this.#connecting = socket;
    return new Promise((resolve, reject) => {
      const startTimeout = (limitMs: number) =>
        systemClock.deadline(limitMs, () => {
          session.destroy(systemError("ETIMEDOUT", `no connection within ${Math.round(limitMs)} ms`));
          // The session waits for its socket to end, which takes two minutes if the host drops packets.
          socket.destroy();
        });
      let cancel = startTimeout(connectMs);
      socket.once("connect", () => {
        if (handshakeMs === undefined || session.destroyed) return;
        cancel();
        cancel = startTimeout(handshakeMs);
      });
      // Later errors reach the calls through their streams.
      session.on("error", reject);
      session.once("close", () => {
        cancel();
        reject(systemError("ECONNRESET", "the server closed the connection immediately"));
      });
      // Wait for SETTINGS: a hung server can accept a connection and never respond.
      session.once("remoteSettings", () => {
        cancel();
        if (this.#connecting === socket) this.#connecting = null;
        this.ping = keepAlive(session, socket, this.#options);
        resolve(session);
      });
    });
  }
}

/** Detects a dead peer with HTTP/2 pings. Returns a function that sends the next one early. */
function keepAlive(session: ClientHttp2Session, socket: Socket, options: GrpcConnectionOptions): () => void {
  const { keepaliveMs: intervalMs = KEEPALIVE_MS, onOverdue } = options;
  const { pingTimeoutMs = intervalMs } = options;
  let isClosed = false;
  let isInFlight = false;
  let cancel = systemClock.after(intervalMs, ping);
  session.once("close", () => {
    isClosed = true;
    cancel();
  });
  return () => {
    if (isInFlight || isClosed) return;
    cancel();
    ping();
  };

  function ping(): void {
    // ping() throws on a destroyed session, which emits "close" only when its socket closes. That may never happen.
    if (session.destroyed) {
      socket.destroy();
      return;
    }
    const nextMs = systemClock.monotonicMs() + untilRoundMs(systemClock, intervalMs);
    isInFlight = true;
    const scheduleNext = (): void => {
      isInFlight = false;
      cancel();
      if (!isClosed) cancel = systemClock.after(Math.max(0, nextMs - systemClock.monotonicMs()), ping);
    };
    let overdueGraceMs = 0;
    const giveUp = (): void => {
      session.destroy(
        systemError("ETIMEDOUT", `no keepalive response within ${pingTimeoutMs + overdueGraceMs} ms`),
      );
      scheduleNext();
    };
    cancel = systemClock.deadline(pingTimeoutMs, () => {
      overdueGraceMs = Math.round(options.overdueGraceMs?.() ?? 0);
      if (overdueGraceMs === 0) giveUp();
      else cancel = systemClock.deadline(overdueGraceMs, giveUp);
      onOverdue?.(true);
    });
    session.ping((error) => {
      scheduleNext();
      if (error === null) onOverdue?.(false);
    });
  }
}
