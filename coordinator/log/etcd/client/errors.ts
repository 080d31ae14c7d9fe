/**
 * Classifies etcd's errors. Their gRPC codes are ambiguous and a canceled watch has none, so etcd's own client compares
 * the text too. The texts on the wire are listed in etcd's api/v3rpc/rpctypes/error.go.
 */
import type { EtcdConfig } from "../../../../common/config/schema/store.js";
import { ClusterduckError, messageOf } from "../../../../common/errors.js";
import type { ErrorCode } from "../../../../common/errors.js";
import { TransportError, isUnsent } from "../../../../common/grpc/transport-error.js";
import type { TransportReason } from "../../../../common/grpc/transport-error.js";
import { shellArg } from "../../../../common/text/shell-quote.js";
import type { MemberProblem } from "../../replicated-log.js";

type Rule = {
  readonly text: RegExp;
  readonly code: ErrorCode;
  readonly hint?: (config: EtcdConfig) => string;
};

/** Without --physical, the defragmentation may start before the compaction has freed anything. */
export const QUOTA_HINT =
  "Restart etcd with a higher --quota-backend-bytes. Or delete the key history of all etcd clients: read the revision from `etcdctl endpoint status -w json`, and run `etcdctl compaction --physical REVISION` and `etcdctl defrag --cluster`";
export const NO_SPACE_HINT = `${QUOTA_HINT}. In both cases, then run \`etcdctl alarm disarm\``;
/** A reload does not apply `coordinator.store`. */
export const THEN_RESTART = "then restart the coordinator";
const CHECK_ETCD_HINT =
  "Start etcd, or repair its network or disk: a majority of its members must work. Check each member with `etcdctl endpoint status`";

/** With each of these errors, etcd has rejected the request without applying it. */
const RULES = {
  staleToken: {
    // Early releases of etcd 3.4 send their internal text, "revision in header is old".
    text: /invalid auth token|revision of auth store is old|revision in header is old/,
    code: "UNREACHABLE",
    hint: () => "Check that all etcd members have the same --auth-token settings and synchronized clocks",
  },
  noUser: {
    text: /user name is empty/,
    code: "UNAUTHENTICATED",
    hint: () =>
      `etcd requires authentication: set coordinator.store.etcd.user and password_file, or use a client certificate whose common name is an etcd user, ${THEN_RESTART}`,
  },
  authDisabled: { text: /authentication is not enabled/, code: "UNREACHABLE" },
  wrongPassword: {
    text: /authentication failed/,
    code: "UNAUTHENTICATED",
    hint: ({ user }) =>
      `Check that etcd has the user "${user?.name}" and that "${user?.passwordFile}" contains its password`,
  },
  permissionDenied: {
    text: /permission denied/,
    code: "PERMISSION_DENIED",
    hint: ({ user, prefix }) =>
      `Give ${user === null ? "the etcd user named in the client certificate" : `the etcd user "${user.name}"`} read and write access to the prefix: \`etcdctl role grant-permission ROLE readwrite --prefix=true ${prefix}/\`, then \`etcdctl user grant-role ${user === null ? "USER" : shellArg(user.name)} ROLE\``,
  },
  noSpace: { text: /database space exceeded/, code: "DISK_FULL", hint: () => NO_SPACE_HINT },
  corrupt: {
    text: /corrupt cluster/,
    code: "UNREACHABLE",
    hint: () =>
      "Find the corrupt member with `etcdctl alarm list` and etcd's log. If a majority is intact, replace that member, which deletes its copy of the data: `etcdctl member remove ID`, `etcdctl member add NAME --peer-urls URL`, and start it with an empty data directory. Then run `etcdctl alarm disarm`. Otherwise restore etcd from a backup, which loses later changes. The coordinators then exit, and need a restore too. Start them and run `duckctl snapshot save FILE`, unless you have a snapshot that is newer than etcd's backup. Stop them all, run `duck-coordinator snapshot restore FILE` on one host, and start them",
  },
  overloaded: {
    text: /too many requests/,
    code: "OVERLOADED",
    hint: () => "etcd is overloaded. Check its disk latency and the load from its other clients",
  },
  tooManyOperations: {
    text: /too many operations in txn request/,
    code: "INVALID_ARGUMENT",
    hint: () => "Raise etcd's --max-txn-ops to 8 or more",
  },
  tooLarge: {
    // The second text comes from etcd's gRPC server, for a request that is far above the limit.
    text: /request is too large|received message larger than max/,
    code: "INVALID_ARGUMENT",
    hint: () => "Raise etcd's --max-request-bytes to 16384 or more",
  },
  compacted: { text: /required revision has been compacted/, code: "CONFLICT" },
  leaseNotFound: { text: /requested lease not found/, code: "NOT_FOUND" },
} as const satisfies Record<string, Rule>;

type EtcdErrorKind = keyof typeof RULES;

/** A request that etcd has rejected without applying it. The message is etcd's. */
export class EtcdError extends ClusterduckError {
  readonly kind: EtcdErrorKind;

  constructor(kind: EtcdErrorKind, message: string, options: { cause?: unknown; hint?: string } = {}) {
    super(RULES[kind].code, message, options);
    this.kind = kind;
  }
}

export function isEtcdError(thrown: unknown, ...kinds: readonly EtcdErrorKind[]): thrown is EtcdError {
  return thrown instanceof EtcdError && kinds.includes(thrown.kind);
}

/** Whether the request certainly had no effect. */
export function hadNoEffect(thrown: unknown): boolean {
  return thrown instanceof EtcdError || isUnsent(thrown);
}

/** Whether etcd rejects all writes until an operator acts. */
export function isWriteBlocked(thrown: unknown): boolean {
  return isEtcdError(thrown, "noUser", "wrongPassword", "permissionDenied", "noSpace", "corrupt");
}

const TRANSPORT_HINTS: Partial<Record<TransportReason, string>> = {
  notGrpc: `Set coordinator.store.etcd.endpoints to etcd's client URLs (usually port 2379), ${THEN_RESTART}`,
  unknownHost: `Repair name resolution. Or correct coordinator.store.etcd.endpoints, ${THEN_RESTART}`,
  unknownIssuer: `Set coordinator.store.etcd.tls.ca to the CA that issued etcd's certificates, ${THEN_RESTART}`,
  certificateRefused: `etcd requires a valid client certificate from its CA: set coordinator.store.etcd.tls.cert and key, ${THEN_RESTART}`,
  wrongHost: "Add the host of each endpoint in coordinator.store.etcd.endpoints to etcd's server certificate",
  certificateExpired: "Renew etcd's server certificate, or correct this host's clock if it is ahead",
  certificateNotYetValid:
    "Correct this host's clock if it is behind. Otherwise issue etcd's server certificate again",
};

function connectionHint({ reason }: TransportError, { tls }: EtcdConfig): string {
  // etcd just closes a connection that uses the wrong protocol.
  if (reason === "closed" || reason === "notTls") {
    return tls === null
      ? `${CHECK_ETCD_HINT}. If etcd requires TLS, set coordinator.store.etcd.tls, ${THEN_RESTART}`
      : `${CHECK_ETCD_HINT}. If etcd does not use TLS, use http:// endpoints and remove coordinator.store.etcd.tls, ${THEN_RESTART}`;
  }
  return TRANSPORT_HINTS[reason] ?? CHECK_ETCD_HINT;
}

/** Turns the failure of a gRPC call or of a watch into an error whose hint is about etcd. */
export function classifyEtcdError(thrown: unknown, config: EtcdConfig): unknown {
  if (thrown instanceof EtcdError) return thrown;
  if (thrown instanceof TransportError && !thrown.isSent) {
    // The gRPC client's explanations assume that the server is a coordinator.
    const plain = thrown.cause instanceof TransportError ? thrown.cause : thrown;
    return plain.explained(plain.message, connectionHint(plain, config));
  }
  const [message] = /\b(?:etcdserver|auth|mvcc|grpc): .*/.exec(messageOf(thrown)) ?? [];
  if (message === undefined) return thrown;
  const rules = Object.entries(RULES) as readonly [EtcdErrorKind, Rule][];
  const [kind, rule] = rules.find(([, { text }]) => text.test(message)) ?? [];
  if (kind === undefined) return thrown;
  return new EtcdError(kind, message, { cause: thrown, hint: rule?.hint?.(config) ?? CHECK_ETCD_HINT });
}

/** Describes a failure for operators. The message lacks its subject, "etcd", as in "is unreachable: …". */
export function describeEtcdFailure(thrown: unknown): MemberProblem {
  const { code, hint } = thrown instanceof ClusterduckError ? thrown : {};
  const isLocal = code === "CONFIG_UNREADABLE" || code === "CONFIG_INVALID";
  const state =
    thrown instanceof EtcdError ? "rejects changes" : isLocal ? "cannot be used" : "is unreachable";
  return { message: `${state}: ${messageOf(thrown)}`, hint: hint ?? CHECK_ETCD_HINT };
}
