import { readFileSync } from "node:fs";
import { get } from "node:http";
import type { IncomingMessage } from "node:http";
import { connect as connectPlain, isIP } from "node:net";
import { text } from "node:stream/consumers";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import { systemClock } from "../../../../common/async/clock.js";
import type { EtcdConfig } from "../../../../common/config/schema/store.js";
import { withDeadline } from "../../../../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../../../../common/errors.js";
import { createGrpcClient } from "../../../../common/grpc/client.js";
import type { GrpcClient } from "../../../../common/grpc/client.js";
import { parseAddress } from "../../../../common/model/address.js";
import type { Address } from "../../../../common/model/address.js";
import { isInlinePem } from "../../../../common/tls/material.js";
import { Auth, KV, Lease, Maintenance, Watch } from "../../../../proto/gen/etcd/etcd_pb.js";
import { isEtcdError } from "./errors.js";

export const ETCD_TIMEOUT_MS = 3_000;
/**
 * Effectively disables pings. etcd closes a connection that pings more often than every 5 s, or every 2 hours while no
 * call is open. Lease keep-alives use the same connection, and detect a dead member sooner.
 */
const PING_INTERVAL_MS = 3 * 3_600_000;
/** One response can hold many entries. */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024;

/** What one transaction may hold. `bytes` counts values only. */
export type RequestLimits = { readonly operations: number; readonly bytes: number };

/** Below etcd's defaults of 128 operations and 1.5 MiB. */
const LIMITS_MAX: RequestLimits = { operations: 100, bytes: 1024 * 1024 };
export const LIMITS_MIN: RequestLimits = { operations: 1, bytes: 4 * 1024 };

/** Merges the services, so that they share one connection. Each method keeps its own service name. */
const ETCD_API = {
  ...KV,
  methods: [KV, Lease, Watch, Auth, Maintenance].flatMap(({ methods }) => methods),
  method: { ...KV.method, ...Lease.method, ...Watch.method, ...Auth.method, ...Maintenance.method },
};

export type EtcdApi = GrpcClient<typeof ETCD_API>["call"];

/** The connection to one etcd member, until that member fails. */
export class EtcdConnection {
  readonly #endpoint: string;
  readonly #tls: EtcdConfig["tls"];
  readonly #grpc: GrpcClient<typeof ETCD_API>;
  readonly #retired = new AbortController();
  #openCalls = 0;
  #limits = LIMITS_MAX;

  /** @param token Returns the current auth token, or an empty string. */
  constructor(endpoint: string, tls: EtcdConfig["tls"], token: () => string) {
    this.#endpoint = endpoint;
    this.#tls = tls;
    this.#grpc = createGrpcClient(ETCD_API, endpoint, {
      messageBytesMax: MESSAGE_BYTES_MAX,
      keepaliveMs: PING_INTERVAL_MS,
      connectMs: ETCD_TIMEOUT_MS,
      // With `hasleader`, a member that has lost its quorum rejects calls and cancels watches.
      headers: () => ({ hasleader: "true", ...(token() === "" ? {} : { token: token() }) }),
      ...(tls === null ? {} : { open: (address) => connectTls(address, tls, "h2") }),
    });
  }

  get api(): EtcdApi {
    return this.#grpc.call;
  }

  /** Aborts when the client has moved on to another connection. */
  get retired(): AbortSignal {
    return this.#retired.signal;
  }

  get limits(): RequestLimits {
    return this.#limits;
  }

  /**
   * etcd does not publish its limits, so this halves the assumed one when etcd rejects a request as too large.
   * @returns Whether a request that failed under the `used` limits can be retried with lower ones.
   */
  lowerLimits(thrown: unknown, used: RequestLimits): boolean {
    if (!isEtcdError(thrown, "tooLarge", "tooManyOperations")) return false;
    const key = thrown.kind === "tooLarge" ? "bytes" : "operations";
    if (used[key] <= LIMITS_MIN[key]) return false;
    this.#limits = { ...this.#limits, [key]: Math.min(this.#limits[key], Math.floor(used[key] / 2)) };
    return true;
  }

  /** Keeps the connection open until `call` settles. */
  async use<Response>(call: () => Promise<Response>): Promise<Response> {
    this.#openCalls++;
    try {
      return await call();
    } finally {
      this.#openCalls--;
      if (this.retired.aborted && this.#openCalls === 0) this.close();
    }
  }

  /** Ends the watches. Calls in flight may finish, because the member may only be slow. */
  retire(): void {
    this.#retired.abort();
    if (this.#openCalls === 0) this.close();
  }

  close(): void {
    this.#grpc.close();
  }

  /** The member's Prometheus metrics, which etcd serves on its client port without an auth token. */
  metrics(): Promise<string> {
    const address = parseAddress(this.#endpoint);
    const tls = this.#tls;
    const createConnection = () =>
      tls === null ? connectPlain(address) : connectTls(address, tls, "http/1.1");
    return withDeadline(systemClock, ETCD_TIMEOUT_MS, async (signal) => {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(`http://${this.#endpoint}/metrics`, { createConnection, signal }, resolve).on("error", reject);
      });
      return text(response);
    });
  }
}

/** Reads the files for every connection, so that renewed certificates take effect. */
function connectTls(address: Address, tls: NonNullable<EtcdConfig["tls"]>, protocol: string): TLSSocket {
  const host = address.kind === "tcp" ? address.host : "localhost";
  const socket = connect({
    ...address,
    ...(tls.ca === null ? {} : { ca: readPem(tls.ca) }),
    ...(tls.own === null ? {} : { cert: readPem(tls.own.cert), key: readPem(tls.own.key) }),
    ALPNProtocols: [protocol],
    // SNI cannot carry an IP address (RFC 6066). The certificate is still verified against `host`.
    ...(isIP(host) === 0 ? { servername: host } : {}),
  });
  // etcd rejects a client certificate after the handshake. An HTTP/2 session reports that only when its socket closes.
  // Not inside the callback, where Node.js is still reading from the socket.
  return socket.once("error", () => setImmediate(() => socket.destroy()));
}

function readPem(value: string): string {
  try {
    return isInlinePem(value) ? value : readFileSync(value, "utf8");
  } catch (cause) {
    const message = `Cannot read a file of coordinator.store.etcd.tls: ${messageOf(cause)}`;
    const hint = `Restore "${value}", and let the coordinator's user read it`;
    throw new ClusterduckError("CONFIG_UNREADABLE", message, { cause, hint });
  }
}
