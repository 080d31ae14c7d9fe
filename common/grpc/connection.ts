import { connect } from "node:http2";
import type { ClientHttp2Session } from "node:http2";
import { connect as connectPlain } from "node:net";
import type { Socket } from "node:net";
import { systemClock } from "../async/clock.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { formatAddress, parseAddress } from "../model/address.js";
import type { Address } from "../model/address.js";
import { socketInsteadOf } from "../net/local-socket.js";

export type ConnectionOptions = {
  /** A connection that takes longer to come about is given up, milliseconds. */
  readonly connectMs: number;
  /** From when the other host has taken it, it has this long instead, milliseconds. Left out: no longer. */
  readonly handshakeMs?: number | undefined;
  /** How often the other end is asked whether it lives, milliseconds. Whoever still owes the last answer is gone. */
  readonly keepaliveMs: number;
  /** Begins to connect. Left out: without TLS, over the socket that stands for the port, where this user may open it. */
  readonly open?: (address: Address) => Socket;
};

/** What the calls of one client go through: made when it is needed, and again when it was lost. */
export class Connection {
  readonly #address: Address;
  readonly #options: ConnectionOptions;
  #session: ClientHttp2Session | null = null;
  /** The socket of the newest session, until its handshake is complete. */
  #connecting: Socket | null = null;
  #ready: Promise<ClientHttp2Session> | null = null;
  /** Without TLS, and not at the socket that stands for the port: nobody could open one when it began. */
  #isAtPort = false;
  #isClosed = false;

  /** @throws ClusterduckError INVALID_ARGUMENT for an address that is none. */
  constructor(address: string, options: ConnectionOptions) {
    this.#options = options;
    try {
      this.#address = parseAddress(address);
    } catch (thrown) {
      throw new ClusterduckError("INVALID_ARGUMENT", `Cannot connect to "${address}": ${messageOf(thrown)}`);
    }
  }

  /** One that takes calls. Rejects with the system's own error when there is no way. */
  async session(): Promise<ClientHttp2Session> {
    const ready = this.#current();
    const isAtPort = this.#isAtPort;
    const session = await ready;
    // Its socket may have come since we looked, and at the port it would refuse the same calls for ever.
    if (!isAtPort || socketInsteadOf(this.#address) === null) return session;
    session.close();
    return this.#current();
  }

  #current(): Promise<ClientHttp2Session> {
    if (this.#isClosed) throw new Error("the client was closed");
    // One that the server is taking leave of lives on for the calls that it has.
    const isUsable = this.#session?.closed === false && !this.#session.destroyed;
    if (this.#ready === null || !isUsable) this.#ready = this.#begin();
    return this.#ready;
  }

  close(): void {
    this.#isClosed = true;
    this.#session?.destroy();
    // Before the handshake is complete, the session would wait for the other host.
    this.#connecting?.destroy();
  }

  #begin(): Promise<ClientHttp2Session> {
    const { open, connectMs, handshakeMs, keepaliveMs } = this.#options;
    // The zone of an IPv6 address is a matter of this host.
    const host =
      this.#address.kind === "tcp" ? formatAddress(this.#address).replace(/%[^\]]*/, "") : "localhost";
    const path = open === undefined ? socketInsteadOf(this.#address) : null;
    this.#isAtPort = open === undefined && path === null;
    const socket = open?.(this.#address) ?? connectPlain(path === null ? this.#address : { path });
    const session = connect(`${open === undefined ? "http" : "https"}://${host}`, {
      createConnection: () => socket,
      // Node fails the calls of a connection that holds more than 10 MB. What they may hold is their own matter.
      maxSessionMemory: Number.MAX_SAFE_INTEGER,
    });
    this.#session = session;
    this.#connecting = socket;
    return new Promise((resolve, reject) => {
      const giveUpIn = (limitMs: number) =>
        systemClock.deadline(limitMs, () => {
          session.destroy(socketError("ETIMEDOUT", `no connection within ${Math.round(limitMs)} ms`));
          // The session waits for its socket to end, which takes two minutes if the host drops packets.
          socket.destroy();
        });
      let cancel = giveUpIn(connectMs);
      socket.once("connect", () => {
        if (handshakeMs === undefined || session.destroyed) return;
        cancel();
        cancel = giveUpIn(handshakeMs);
      });
      // Calls hear by themselves of what comes later.
      session.on("error", reject);
      session.once("close", () => {
        cancel();
        reject(socketError("ECONNRESET", "the server closed the connection immediately"));
      });
      // Many a server takes a connection and never says a word.
      session.once("remoteSettings", () => {
        cancel();
        if (this.#connecting === socket) this.#connecting = null;
        keepAlive(session, socket, keepaliveMs);
        resolve(session);
      });
    });
  }
}

/** A failure that we detect ourselves, with the code that the operating system would give it. */
function socketError(code: "ETIMEDOUT" | "ECONNRESET", message: string): Error {
  return Object.assign(new Error(message), { code });
}

/** A host that is gone does not say so. */
function keepAlive(session: ClientHttp2Session, socket: Socket, everyMs: number): void {
  let isClosed = false;
  let cancel = systemClock.after(everyMs, ping);
  session.once("close", () => {
    isClosed = true;
    cancel();
  });

  function ping(): void {
    // It would throw until it says that it closed, and waits with that for a goodbye that may never come.
    if (session.destroyed) {
      socket.destroy();
      return;
    }
    const nextMs = systemClock.monotonicMs() + everyMs;
    const scheduleNext = (): void => {
      cancel();
      if (!isClosed) cancel = systemClock.after(Math.max(0, nextMs - systemClock.monotonicMs()), ping);
    };
    cancel = systemClock.deadline(everyMs, () => {
      session.destroy(socketError("ETIMEDOUT", `no keepalive response within ${everyMs} ms`));
      scheduleNext();
    });
    session.ping(scheduleNext);
  }
}
