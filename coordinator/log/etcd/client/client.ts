import type { MessageInitShape } from "@bufbuild/protobuf";
import type { EtcdConfig } from "../../../../common/config/schema/store.js";
import { ClusterduckError } from "../../../../common/errors.js";
import { WatchCreateRequest_FilterType } from "../../../../proto/gen/etcd/etcd_pb.js";
import type {
  Event,
  KeyValue,
  StatusResponse,
  TxnRequestSchema,
  TxnResponse,
} from "../../../../proto/gen/etcd/etcd_pb.js";
import { ETCD_TIMEOUT_MS, EtcdConnection } from "./connection.js";
import type { EtcdApi, RequestLimits } from "./connection.js";
import { EtcdCredentials } from "./credentials.js";
import { classifyEtcdError, EtcdError, isEtcdError } from "./errors.js";
import type { KeyRange } from "../keys.js";
import { untilAborted } from "../../../../common/async/any-signal.js";

export type EtcdEvent = Event & { readonly kv: KeyValue };

const CALL_OPTIONS = { timeoutMs: ETCD_TIMEOUT_MS } as const;
/** Keys per range response. */
const PAGE_SIZE = 500;
/** Attempts per call while etcd rejects the auth token. A script that changes users can invalidate several in a row. */
const TOKEN_ATTEMPTS = 4;

/** The keys in a range. A watch that starts at `revision + 1` misses no change. */
export type RangeResult = { readonly kvs: readonly KeyValue[]; readonly revision: bigint };

/**
 * An etcd client with failover: it uses one etcd member at a time, and moves all calls and watches to the next one when
 * that member fails. A call is repeated only if etcd has rejected its auth token: after other failures, only the caller
 * knows whether a retry is safe. All methods except `metrics` throw ClusterduckError.
 */
export class EtcdClient {
  readonly #config: EtcdConfig;
  readonly #credentials: EtcdCredentials;
  #endpointIndex: number;
  #connection: EtcdConnection;
  /** Members that have failed since the last successful call. */
  #failedMembers = 0;
  #isClosed = false;

  constructor(config: EtcdConfig) {
    this.#config = config;
    this.#credentials = new EtcdCredentials(config);
    this.#endpointIndex = Math.floor(Math.random() * config.endpoints.length);
    this.#connection = this.#connectToNext();
  }

  /** Reads all keys in a range, in key order. @param limit Keys per response. */
  async range({ from, to }: KeyRange, limit = PAGE_SIZE): Promise<RangeResult> {
    const kvs: KeyValue[] = [];
    let [key, revision] = [from, 0n];
    for (;;) {
      const page = await this.#call((api) =>
        api.range({ key, rangeEnd: to, limit: BigInt(limit) }, CALL_OPTIONS),
      );
      // Use the first page's revision: a watch from there repeats any change that later pages already include.
      if (revision === 0n) revision = page.header?.revision ?? 0n;
      kvs.push(...page.kvs);
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return { kvs, revision };
      key = Buffer.concat([last.key, Buffer.alloc(1)]);
    }
  }

  transact(request: MessageInitShape<typeof TxnRequestSchema>): Promise<TxnResponse> {
    return this.#call((api) => api.txn(request, CALL_OPTIONS));
  }

  /** What the current member is assumed to accept. */
  get limits(): RequestLimits {
    return this.#connection.limits;
  }

  /** Repeats `write` with lower limits for as long as etcd rejects one of its transactions as too large. */
  async withinLimits<Result>(write: (limits: RequestLimits) => Promise<Result>): Promise<Result> {
    for (;;) {
      const { limits } = this;
      try {
        return await write(limits);
      } catch (thrown) {
        if (!this.#connection.lowerLimits(thrown, limits)) throw thrown;
      }
    }
  }

  /** Discards the history before a revision, for all clients of this etcd. */
  async compact(revision: bigint): Promise<void> {
    await this.#unlessCompacted((api) => api.compact({ revision }, CALL_OPTIONS));
  }

  /** Whether etcd has discarded a revision. @param key Any key that this user may read. */
  async isCompacted(key: Uint8Array, revision: bigint): Promise<boolean> {
    return (await this.#unlessCompacted((api) => api.range({ key, revision }, CALL_OPTIONS))) === null;
  }

  /** The current member's status. Some etcd versions allow this call only for root. */
  status(): Promise<StatusResponse> {
    return this.#call((api) => api.status({}, CALL_OPTIONS));
  }

  /** The current member's metrics, in Prometheus text format. Rejects with Node's errors, not ClusterduckError. */
  metrics(): Promise<string> {
    return this.#connection.metrics();
  }

  /** @param seconds The requested TTL. etcd may grant a longer one. */
  async grantLease(seconds: number): Promise<{ readonly id: bigint; readonly seconds: number }> {
    const granted = await this.#call((api) => api.leaseGrant({ TTL: BigInt(seconds) }, CALL_OPTIONS));
    return { id: granted.ID, seconds: Number(granted.TTL) };
  }

  /** @returns The renewed TTL in seconds, or 0 if the lease has expired. */
  async keepAlive(id: bigint, timeoutMs: number): Promise<number> {
    return this.#call(async (api) => {
      for await (const { TTL } of api.leaseKeepAlive(singleRequest({ ID: id }), { timeoutMs }))
        return Number(TTL);
      throw new ClusterduckError("UNREACHABLE", "etcd did not respond to the lease keep-alive");
    });
  }

  /** Also deletes the keys that are attached to the lease. */
  async revokeLease(id: bigint): Promise<void> {
    await this.#call((api) => api.leaseRevoke({ ID: id }, CALL_OPTIONS));
  }

  /**
   * Yields the changes to a range, starting at `revision`. Throws when `signal` aborts, when etcd has compacted that
   * revision, or when any call finds that the member has failed.
   */
  async *watch(
    { from, to }: KeyRange,
    revision: bigint,
    { includeDeletes }: { readonly includeDeletes: boolean },
    signal: AbortSignal,
  ): AsyncGenerator<readonly EtcdEvent[]> {
    signal.throwIfAborted();
    const connection = this.#connection;
    const createRequest = {
      key: from,
      rangeEnd: to,
      startRevision: revision,
      fragment: true,
      filters: includeDeletes ? [] : [WatchCreateRequest_FilterType.NODELETE],
    };
    const request = { requestUnion: { case: "createRequest", value: createRequest } } as const;
    const ended = new AbortController();
    const end = (): void => ended.abort();
    for (const each of [signal, connection.retired]) each.addEventListener("abort", end);
    let token = "";
    try {
      await this.#credentials.ensureLoggedIn(connection.api);
      token = this.#credentials.token;
      const responses = connection.api.watch(singleRequest(request, ended.signal), { signal: ended.signal });
      for await (const { canceled, compactRevision, cancelReason, events } of responses) {
        if (canceled && compactRevision > 0n)
          throw new EtcdError("compacted", `etcd has compacted the revisions before ${compactRevision}`);
        if (canceled) throw new ClusterduckError("UNREACHABLE", `etcd canceled the watch: ${cancelReason}`);
        if (events.length > 0) yield events.filter((event): event is EtcdEvent => event.kv !== undefined);
      }
      throw new ClusterduckError("UNREACHABLE", "etcd closed the watch");
    } catch (thrown) {
      const error = classifyEtcdError(thrown, this.#config);
      if (!signal.aborted && !this.#credentials.discardIfRejected(error, token))
        this.#onFailure(connection, error);
      throw error;
    } finally {
      for (const each of [signal, connection.retired]) each.removeEventListener("abort", end);
      end();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#connection.close();
  }

  async #call<Response>(send: (api: EtcdApi) => Promise<Response>): Promise<Response> {
    for (let attempt = 1; ; attempt++) {
      const connection = this.#connection;
      let token = "";
      try {
        const response = await connection.use(async () => {
          await this.#credentials.ensureLoggedIn(connection.api);
          token = this.#credentials.token;
          return send(connection.api);
        });
        this.#failedMembers = 0;
        return response;
      } catch (thrown) {
        const error = classifyEtcdError(thrown, this.#config);
        if (this.#credentials.discardIfRejected(error, token) && attempt < TOKEN_ATTEMPTS) continue;
        this.#onFailure(connection, error);
        throw error;
      }
    }
  }

  async #unlessCompacted<Response>(send: (api: EtcdApi) => Promise<Response>): Promise<Response | null> {
    try {
      return await this.#call(send);
    } catch (thrown) {
      if (isEtcdError(thrown, "compacted")) return null;
      throw thrown;
    }
  }

  /** Moves to the next member, unless every member would respond in the same way. */
  #onFailure(connection: EtcdConnection, error: unknown): void {
    if (connection !== this.#connection || this.#isClosed) return;
    if (error instanceof EtcdError && !isEtcdError(error, "overloaded", "staleToken")) return;
    this.#connection = this.#connectToNext();
    connection.retire();
    // After a restore, etcd does not reject an old simple token: it waits for the Raft index that the token names.
    if (!(error instanceof EtcdError) && ++this.#failedMembers >= this.#config.endpoints.length)
      this.#credentials.discardToken();
  }

  #connectToNext(): EtcdConnection {
    const { endpoints, tls } = this.#config;
    this.#endpointIndex = (this.#endpointIndex + 1) % endpoints.length;
    const endpoint = endpoints[this.#endpointIndex];
    if (endpoint === undefined) throw new Error("No etcd endpoints are configured");
    return new EtcdConnection(endpoint, tls, () => this.#credentials.token);
  }
}

async function* singleRequest<Value>(value: Value, keepOpenUntil?: AbortSignal): AsyncGenerator<Value> {
  yield value;
  if (keepOpenUntil?.aborted === false) await untilAborted(keepOpenUntil);
}
