import { messageOf } from "../../../common/errors.js";
import type { Facts, CheckReason } from "../../../common/model/observation.js";
import type { ProbeFinding } from "../check.js";
import { reasonOfError } from "../socket-errors.js";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { isRefusalToConnect } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";

type ErrorClass = { readonly outcome: "degraded" | "failed" | "inconclusive"; readonly reason: CheckReason };

/** Classifies error replies by their prefix, as of Redis 7. */
const CLASS_OF_PREFIX: Readonly<Record<string, ErrorClass>> = {
  // The server is alive and can recover by itself, so it needs no failover.
  LOADING: { outcome: "degraded", reason: "loading" },
  BUSY: { outcome: "degraded", reason: "busy" },
  UNKILLABLE: { outcome: "degraded", reason: "busy" },
  MISCONF: { outcome: "degraded", reason: "notWritable" },
  OOM: { outcome: "degraded", reason: "notWritable" },
  NOREPLICAS: { outcome: "degraded", reason: "notWritable" },
  // Degraded rather than failed: such a replica may be the one to promote.
  MASTERDOWN: { outcome: "degraded", reason: "staleReplica" },
  CLUSTERDOWN: { outcome: "degraded", reason: "notServing" },
  // The check lacks permission, which says nothing about the service's health.
  NOAUTH: { outcome: "inconclusive", reason: "auth" },
  WRONGPASS: { outcome: "inconclusive", reason: "auth" },
  NOPERM: { outcome: "inconclusive", reason: "auth" },
  DENIED: { outcome: "inconclusive", reason: "auth" },
};
/** Errors that all begin with ERR and differ in their text. */
const CLASS_OF_TEXT: readonly (readonly [pattern: RegExp, meaning: ErrorClass])[] = [
  [
    /max number of clients( \+ cluster connections)? reached/i,
    { outcome: "degraded", reason: "connectionLimit" },
  ],
  [
    /invalid password|arguments for 'auth'|invalid username-password/i,
    { outcome: "inconclusive", reason: "auth" },
  ],
];
/** Errors about the command, not the server: it is renamed, forbidden, or does not fit the data. */
const REJECTED_COMMAND = new RegExp(
  "^(NOPERM|WRONGTYPE|CROSSSLOT|NOSCRIPT|NOPROTO)\\b|^ERR .*(" +
    "unknown (sub)?command|wrong number of arguments|syntax error|not (allowed|supported|permitted)|" +
    "unsupported|is disabled|DB index|not an integer)",
  "i",
);

export function classifyErrorReply(message: string): ErrorClass {
  const prefix = /^[A-Z]+/.exec(message)?.[0] ?? "";
  const known = CLASS_OF_PREFIX[prefix] ?? CLASS_OF_TEXT.find(([pattern]) => pattern.test(message))?.[1];
  return known ?? { outcome: REJECTED_COMMAND.test(message) ? "inconclusive" : "failed", reason: "mismatch" };
}

/** Whether the server rejected only this command, and may accept another. */
export function isCommandRejected(thrown: unknown): boolean {
  return thrown instanceof ReplyError && REJECTED_COMMAND.test(thrown.message);
}

/** A Redis Cluster redirect. The node is healthy, since it would otherwise return CLUSTERDOWN. */
export function isClusterRedirect(thrown: unknown): boolean {
  return thrown instanceof ReplyError && /^(MOVED|ASK|TRYAGAIN) /.test(thrown.message);
}

/** A passing finding for a server whose role keeps it out of rotation. `reason` is shown to operators, and added to `facts` itself. */
export function standbyFinding(facts: Facts, reason: string): ProbeFinding {
  return { outcome: "passed", facts: Object.assign(facts, { standby: reason }) };
}

/** Classifies any error thrown by a Redis command. */
export function findingOfError(thrown: unknown): ProbeFinding {
  if (thrown instanceof ReplyError) {
    if (thrown.message.startsWith("READONLY"))
      return standbyFinding({ role: "replica" }, `it rejects writes (${thrown.message})`);
    return { ...classifyErrorReply(thrown.message), detail: messageOf(thrown) };
  }
  if (thrown instanceof ConnectionError) return findingOfConnection(thrown);
  const { reason, detail, isObserverFault } = reasonOfError(thrown);
  return { outcome: isObserverFault ? "inconclusive" : "failed", reason, detail };
}

function findingOfConnection(error: ConnectionError): ProbeFinding {
  switch (error.kind) {
    case "closed":
    case "tooLarge":
      return { outcome: "failed", reason: error.kind, detail: error.message };
    case "protocol":
      return isRefusalToConnect(error.message)
        ? { ...classifyErrorReply(error.message), detail: error.message }
        : { outcome: "failed", reason: "protocol", detail: error.message };
    case "socket":
      return findingOfError(error.cause);
  }
}
