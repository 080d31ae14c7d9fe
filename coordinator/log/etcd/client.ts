import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { EtcdConfig } from "../../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import type { GrpcClient, GrpcClientOptions } from "../../../common/grpc/client.js";
import type { Address } from "../../../common/model/address.js";
import { readSecretFile } from "../../../common/secret-file.js";
import { isInline } from "../../../common/tls/material.js";
import { Auth, KV, Lease, Watch, WatchCreateRequest_FilterType } from "../../../proto/gen/etcd/etcd_pb.js";
import type { Event, KeyValue, TxnRequestSchema, TxnResponse } from "../../../proto/gen/etcd/etcd_pb.js";
import type { KeyRange } from "./keys.js";

export type EtcdEvent = Event & { readonly kv: KeyValue };

/** One member of etcd has so long for an answer before another is asked, milliseconds. */
const CALL_MS = 3_000;
/** A member that stands still is noticed by this, milliseconds. */
const KEEPALIVE_MS = 2_000;
/** Many entries may come at once. Bytes. */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024;
/** Keys in one answer. */
const PAGE = 500;

/** `revision`: whoever watches from the one after it on misses nothing. */
export type Found = { readonly kvs: readonly KeyValue[]; readonly revision: bigint };

type Member = {
  readonly kv: GrpcClient<typeof KV>;
  readonly lease: GrpcClient<typeof Lease>;
  readonly watch: GrpcClient<typeof Watch>;
  readonly auth: GrpcClient<typeof Auth>;
};

/**
 * An etcd, by whichever of its members answers: after one that failed the next call goes to another. A call is made
 * once, as only its caller knows whether it may be repeated. All throw ClusterduckError.
 */
export class EtcdClient {
  readonly #config: EtcdConfig;
  readonly #members: readonly Member[];
  #at: number;
  #token = "";

  constructor(config: EtcdConfig) {
    this.#config = config;
    const options: GrpcClientOptions = {
      messageBytesMax: MESSAGE_BYTES_MAX,
      keepaliveMs: KEEPALIVE_MS,
      connectMs: CALL_MS,
      // A member that has lost the others says so, instead of going on with what it knows.
      headers: () => ({ hasleader: "true", ...(this.#token === "" ? {} : { token: this.#token }) }),
      ...(config.tls === null ? {} : { open: (address) => connectTls(address, config.tls) }),
    };
    this.#members = config.endpoints.map((endpoint) => ({
      kv: createGrpcClient(KV, endpoint, options),
      lease: createGrpcClient(Lease, endpoint, options),
      watch: createGrpcClient(Watch, endpoint, options),
      auth: createGrpcClient(Auth, endpoint, options),
    }));
    this.#at = Math.floor(Math.random() * this.#members.length);
  }

  /** All keys of a range as they are now, in their order. @param limit how many fit into one answer. */
  async range({ from, to }: KeyRange, limit = PAGE): Promise<Found> {
    const kvs: KeyValue[] = [];
    let [key, revision] = [from, 0n];
    for (;;) {
      const page = await this.#call(({ kv }) =>
        kv.call.range({ key, rangeEnd: to, limit: BigInt(limit) }, { timeoutMs: CALL_MS }),
      );
      // What comes into a page after the first one is told again by whoever watches from the first page on.
      if (revision === 0n) revision = page.header?.revision ?? 0n;
      kvs.push(...page.kvs);
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return { kvs, revision };
      key = Buffer.concat([last.key, Buffer.alloc(1)]);
    }
  }

  transact(request: MessageInitShape<typeof TxnRequestSchema>): Promise<TxnResponse> {
    return this.#call(({ kv }) => kv.call.txn(request, { timeoutMs: CALL_MS }));
  }

  /** Forgets what older revisions were like, for all users of this etcd. */
  async compact(revision: bigint): Promise<void> {
    await this.#call(({ kv }) => kv.call.compact({ revision }, { timeoutMs: CALL_MS }));
  }

  /** @param seconds as long as it lives without a sign of life; etcd may make it longer. */
  async grantLease(seconds: number): Promise<{ readonly id: bigint; readonly seconds: number }> {
    const granted = await this.#call(({ lease }) =>
      lease.call.leaseGrant({ TTL: BigInt(seconds) }, { timeoutMs: CALL_MS }),
    );
    return { id: granted.ID, seconds: Number(granted.TTL) };
  }

  /** @returns For how many seconds it lives on; 0: it has ended. */
  async keepAlive(id: bigint, timeoutMs: number): Promise<number> {
    return this.#call(async ({ lease }) => {
      for await (const { TTL } of lease.call.leaseKeepAlive(once({ ID: id }), { timeoutMs }))
        return Number(TTL);
      throw new ClusterduckError("UNREACHABLE", "etcd did not respond to the lease keep-alive");
    });
  }

  /** What hangs on it ends with it. */
  async revokeLease(id: bigint): Promise<void> {
    await this.#call(({ lease }) => lease.call.leaseRevoke({ ID: id }, { timeoutMs: CALL_MS }));
  }

  /**
   * Changes of a range from a revision on, until `signal` aborts. @param wish Whether keys that go are told too.
   * @throws ClusterduckError CONFLICT when etcd has forgotten that revision.
   */
  async *watch(
    { from, to }: KeyRange,
    revision: bigint,
    { hasDeletes }: { readonly hasDeletes: boolean },
    signal: AbortSignal,
  ): AsyncGenerator<readonly EtcdEvent[]> {
    const member = this.#member;
    const createRequest = {
      key: from,
      rangeEnd: to,
      startRevision: revision,
      fragment: true,
      filters: hasDeletes ? [] : [WatchCreateRequest_FilterType.NODELETE],
    };
    const ended = new AbortController();
    const request = { requestUnion: { case: "createRequest", value: createRequest } } as const;
    try {
      const answers = member.watch.call.watch(once(request, ended.signal), { signal });
      for await (const { canceled, compactRevision, cancelReason, events } of answers) {
        if (canceled && compactRevision > 0n)
          throw new ClusterduckError(
            "CONFLICT",
            `etcd has compacted the revisions before ${compactRevision}`,
          );
        if (canceled) throw new ClusterduckError("UNREACHABLE", `etcd canceled the watch: ${cancelReason}`);
        if (events.length > 0) yield events.filter((event): event is EtcdEvent => event.kv !== undefined);
      }
      throw new ClusterduckError("UNREACHABLE", "etcd closed the watch");
    } catch (thrown) {
      if (!signal.aborted) await this.#failed(member, thrown);
      throw thrown;
    } finally {
      ended.abort();
    }
  }

  close(): void {
    for (const { kv, lease, watch, auth } of this.#members)
      for (const client of [kv, lease, watch, auth]) client.close();
  }

  get #member(): Member {
    const member = this.#members[this.#at];
    if (member === undefined) throw new Error("No etcd endpoints are configured");
    return member;
  }

  async #call<Answer>(ask: (member: Member) => Promise<Answer>): Promise<Answer> {
    const member = this.#member;
    try {
      if (this.#config.user !== null && this.#token === "") await this.#authenticate(member);
      return await ask(member);
    } catch (thrown) {
      await this.#failed(member, thrown);
      throw explained(thrown);
    }
  }

  /** The next call goes to another member; several that fail together have one successor. */
  async #failed(member: Member, thrown: unknown): Promise<void> {
    // Tokens end, and are not known to a member that was started again.
    if (/auth token|revision in header is old/.test(messageOf(thrown))) this.#token = "";
    else if (member === this.#member) this.#at = (this.#at + 1) % this.#members.length;
  }

  async #authenticate({ auth }: Member): Promise<void> {
    const { user } = this.#config;
    if (user === null) return;
    const password = await readSecretFile(user.passwordFile, "password_file");
    this.#token = (await auth.call.authenticate({ name: user.name, password }, { timeoutMs: CALL_MS })).token;
  }
}

async function* once<Value>(value: Value, isOver?: AbortSignal): AsyncGenerator<Value> {
  yield value;
  if (isOver === undefined || isOver.aborted) return;
  await new Promise((resolve) => isOver.addEventListener("abort", resolve, { once: true }));
}

/** The files are read at every connection, so that those that were replaced are taken. */
function connectTls(address: Address, tls: EtcdConfig["tls"]): TLSSocket {
  const host = address.kind === "tcp" ? address.host : "localhost";
  const read = (value: string): string => (isInline(value) ? value : readFileSync(value, "utf8"));
  return connect({
    ...address,
    ...(tls?.ca == null ? {} : { ca: read(tls.ca) }),
    ...(tls?.own == null ? {} : { cert: read(tls.own.cert), key: read(tls.own.key) }),
    ALPNProtocols: ["h2"],
    // SNI knows no IP addresses (RFC 6066). Whose certificate it is, is compared with `host` in any case.
    ...(isIP(host) === 0 ? { servername: host } : {}),
  });
}

const REMEDIES: readonly (readonly [RegExp, ClusterduckError["code"], string])[] = [
  [
    /database space exceeded/,
    "DISK_FULL",
    "Free space in etcd: run etcdctl compact, etcdctl defrag, then etcdctl alarm disarm",
  ],
  [
    /user name is empty/,
    "UNAUTHENTICATED",
    "etcd requires authentication: set coordinator.store.etcd.user and password_file",
  ],
  [
    /authentication failed|invalid user/,
    "UNAUTHENTICATED",
    "Check coordinator.store.etcd.user and its password",
  ],
  [
    /etcdserver: permission denied/,
    "PERMISSION_DENIED",
    "Give the etcd user read and write access to the prefix: etcdctl role grant-permission ROLE readwrite --prefix=true PREFIX",
  ],
];

/** Whether etcd has answered, and will say the same until somebody mends it. */
export function isRefusal(thrown: unknown): boolean {
  return REMEDIES.some(([words]) => words.test(messageOf(thrown)));
}

/** What an operator of etcd can mend, with the remedy. */
function explained(thrown: unknown): unknown {
  // What stands before etcd's own words is guessed from a status code: "too large", where it is full.
  const message = messageOf(thrown).replace(/^.*?(?=etcdserver: )/, "");
  const [, code, hint] = REMEDIES.find(([words]) => words.test(message)) ?? [];
  return code === undefined || hint === undefined
    ? thrown
    : new ClusterduckError(code, message, { cause: thrown, hint });
}
