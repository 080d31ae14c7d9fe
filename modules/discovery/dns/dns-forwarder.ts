/** Forwards queries for names outside our zone to `agent.recursors`. Nothing is cached. */
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";
import { AUTHENTIC_DATA, CHECKING_DISABLED, RECURSION_DESIRED } from "dns-packet";
import type { Clock } from "../../../common/async/clock.js";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { withDeadline } from "../../../common/async/deadline.js";
import { messageOf } from "../../../common/errors.js";
import type { RefusalLog } from "../../../common/grpc/refusal-log.js";
import { formatAddress } from "../../../common/model/address.js";
import { withAnySignal } from "../../../common/async/any-signal.js";
import {
  HEADER_BYTES,
  RCODES,
  RESPONSE_FLAG,
  TYPE_AND_CLASS_BYTES,
  optRecord,
  withLengthPrefix,
  writeMessage,
} from "./dns-message.js";
import type { DnsQuery } from "./dns-message.js";

/** Per recursor. glibc waits 5 seconds for the agent, so a second recursor can still respond in time. */
const TIMEOUT_MS = 2_000;
/** The limit on upstream queries in flight. Each holds a socket, and health checks need file descriptors too. */
const PENDING_MAX = 256;
/** The limit on clients that wait for a response, including those that share an upstream query. */
const WAITING_MAX = 4_096;
const FORWARDED_FLAGS = RECURSION_DESIRED | AUTHENTIC_DATA | CHECKING_DISABLED;
const TRY_NEXT_RCODES: ReadonlySet<number> = new Set([RCODES.SERVFAIL, RCODES.NOTIMP, RCODES.REFUSED]);

export class DnsForwarder {
  /** In the order in which they are tried: one that does not respond moves to the end. */
  #recursors: readonly ListenConfig[];
  readonly #clock: Clock;
  readonly #log: RefusalLog;
  /** The upstream queries in flight, keyed by transport and query bytes. */
  readonly #pending = new Map<string, Promise<Buffer | null>>();
  readonly #closing = new AbortController();
  #waiting = 0;

  constructor(recursors: readonly ListenConfig[], clock: Clock, log: RefusalLog) {
    this.#recursors = recursors;
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * The response for the client, or null if there is none. It uses the client's transport and EDNS size, so the
   * recursor does the truncating. Equal queries share one upstream query. That also ends a forwarding loop: a query
   * that comes back waits for itself until it times out, and is not sent again.
   */
  async forward({ id, flags, edns }: DnsQuery, question: Buffer, isTcp: boolean): Promise<Buffer | null> {
    // EDNS options, such as cookies, concern one hop only.
    const sections = [[inLowerCase(question)], [], [], edns === null ? [] : [optRecord(edns)]];
    const upstream = writeMessage(0, flags & FORWARDED_FLAGS, sections);
    const key = `${isTcp} ${upstream.toString("latin1")}`;
    let pending = this.#pending.get(key);
    if (this.#waiting >= WAITING_MAX || (pending === undefined && this.#pending.size >= PENDING_MAX)) {
      const message = "Too many forwarded DNS queries are waiting for a response; new ones get SERVFAIL";
      this.#log.warn("full", "dns.forwarding_overloaded", { message });
      return null;
    }
    if (pending === undefined) {
      pending = this.#tryRecursors(upstream, question.length, isTcp).finally(() => this.#pending.delete(key));
      this.#pending.set(key, pending);
    }
    this.#waiting++;
    const shared = await pending.finally(() => this.#waiting--);
    if (shared === null) return null;
    const response = Buffer.from(shared);
    response.writeUInt16BE(id);
    if (hasQuestion(response)) question.copy(response, HEADER_BYTES);
    return response;
  }

  close(): void {
    this.#closing.abort();
  }

  async #tryRecursors(query: Buffer, questionBytes: number, isTcp: boolean): Promise<Buffer | null> {
    let failure: Buffer | null = null;
    for (const recursor of this.#recursors) {
      // With the random source port of a new socket, this makes responses hard to forge (RFC 5452).
      query.writeUInt16BE(randomInt(0x10000));
      try {
        const response = await withDeadline(this.#clock, TIMEOUT_MS, (expired) =>
          withAnySignal([expired, this.#closing.signal], (signal) =>
            exchange(recursor, { query, questionBytes, isTcp }, signal),
          ),
        );
        if (!TRY_NEXT_RCODES.has(rcodeOf(response))) return response;
        failure = response;
      } catch (thrown) {
        if (this.#closing.signal.aborted) return null;
        this.#recursors = [...this.#recursors.filter((each) => each !== recursor), recursor];
        const address = formatAddress({ kind: "tcp", ...recursor });
        const hint =
          "Check that the recursor is reachable, and that it does not forward queries back to this agent";
        this.#log.warn(address, "dns.recursor_failed", {
          recursor: address,
          reason: messageOf(thrown),
          hint,
        });
      }
    }
    return failure;
  }
}

type DnsRequest = { readonly query: Buffer; readonly questionBytes: number; readonly isTcp: boolean };

/** Sends one query on a socket of its own. Rejects on a network error, and when `signal` aborts. */
function exchange({ host, port }: ListenConfig, request: DnsRequest, signal: AbortSignal): Promise<Buffer> {
  signal.throwIfAborted();
  let close = (): void => undefined;
  return new Promise<Buffer>((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason as Error), { once: true });
    const receive = (message: Buffer): void => {
      if (isResponseTo(request, message)) resolve(message);
    };
    if (request.isTcp) {
      const socket = connect({ host, port }).on("error", reject);
      close = () => void socket.destroy();
      let received = Buffer.alloc(0);
      socket.on("data", (chunk: Buffer) => {
        received = Buffer.concat([received, chunk]);
        if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) return;
        receive(received.subarray(2, 2 + received.readUInt16BE(0)));
        socket.destroy();
      });
      socket.once("close", () => reject(new Error("the connection closed without a matching response")));
      socket.write(withLengthPrefix(request.query));
    } else {
      const socket = createSocket(isIPv6(host) ? "udp6" : "udp4")
        .on("error", reject)
        .on("message", receive);
      close = () => void socket.close();
      // A connected socket receives from the recursor only, and reports a closed port immediately.
      socket.once("connect", () => socket.send(request.query)).connect(port, host);
    }
  }).finally(() => close());
}

function isResponseTo({ query, questionBytes }: DnsRequest, message: Buffer): boolean {
  if (message.length < HEADER_BYTES || message.readUInt16BE(0) !== query.readUInt16BE(0)) return false;
  if ((message.readUInt16BE(2) & RESPONSE_FLAG) === 0) return false;
  // Some servers leave the question out of an error.
  if (!hasQuestion(message))
    return rcodeOf(message) !== RCODES.NOERROR && rcodeOf(message) !== RCODES.NXDOMAIN;
  const questionOf = (bytes: Buffer): Buffer => bytes.subarray(HEADER_BYTES, HEADER_BYTES + questionBytes);
  return inLowerCase(questionOf(message)).equals(questionOf(query));
}

function hasQuestion(message: Buffer): boolean {
  return message.readUInt16BE(4) > 0;
}

function rcodeOf(message: Buffer): number {
  return message.readUInt8(3) & 0xf;
}

/** Lowercases the name's ASCII letters (RFC 4343). Label length bytes (at most 63) are below "A" and stay unchanged. */
function inLowerCase(question: Buffer): Buffer {
  const name = question.subarray(0, -TYPE_AND_CLASS_BYTES).toString("latin1");
  const lower = name.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
  return Buffer.concat([Buffer.from(lower, "latin1"), question.subarray(-TYPE_AND_CLASS_BYTES)]);
}
