import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import type { TransportReason } from "../../common/grpc/transport-error.js";

const REASON_TEXTS: Readonly<Partial<Record<TransportReason, string>>> = {
  refused: "connection refused",
  unknownHost: "unknown host name",
  noSocket: "the socket does not exist",
  denied: "permission denied",
  silent: "the host does not respond",
  closed: "the server closed the connection",
  notGrpc: "the server does not speak gRPC; this may be a coordinator's HTTP port",
  notTls: "the server does not use TLS",
};

/** Who was asked, and how that went. */
export type Attempts = {
  readonly servers: readonly string[];
  /** What the newest call that failed at each server met there, by address. */
  readonly failures: ReadonlyMap<string, unknown>;
  readonly timeoutMs: number;
};

/**
 * A call's error as an operator can use it: which servers do not answer, what is known of each, and what would
 * work. An error that a coordinator returned is left as it is.
 */
export function explainUnreachable(thrown: unknown, attempts: Attempts): unknown {
  if (!(thrown instanceof TransportError)) return thrown;
  const server = metBy(thrown, attempts);
  if (thrown.code === "TIMED_OUT") {
    const within = formatDuration(attempts.timeoutMs);
    return new ClusterduckError("TIMED_OUT", `No response from ${server} within ${within}`, {
      cause: thrown,
      hint: "wait longer with --timeout, for example --timeout 30s",
    });
  }
  if (server.startsWith("unix:") && thrown.reason === "denied")
    return new ClusterduckError("PERMISSION_DENIED", cannotReach(server, reasonOf(thrown)), {
      cause: thrown,
      hint: "run duckctl as the coordinator's user (sudo duckctl …), or set its `control_group` to one of your groups",
    });
  // A request that was sent to one server was not tried at the others.
  const message = thrown.isSent ? cannotReach(server, reasonOf(thrown)) : nobodyReached(thrown, attempts);
  return new ClusterduckError("UNREACHABLE", message, {
    cause: thrown,
    hint:
      thrown.hint ??
      "start one with `duck-coordinator`, or set its address with --server HOST:PORT or DUCK_SERVER",
  });
}

/** The call got to none of the servers: each has its own reason, unless all have the same. */
function nobodyReached(thrown: TransportError, { servers, failures }: Attempts): string {
  const reasons = servers.map((server) => reasonOf(failures.get(server) ?? thrown));
  const [first = ""] = reasons;
  if (reasons.every((reason) => reason === first)) return cannotReach(servers.join(", "), first);
  const each = servers.map((server, at) => `${server}: ${reasons[at] || "no response"}`);
  return `Cannot reach a coordinator: ${each.join("; ")}`;
}

function cannotReach(where: string, reason: string): string {
  return `Cannot reach a coordinator at ${where}${reason === "" ? "" : `: ${reason}`}`;
}

/** The server at which it happened, or all of them where that is not known. */
function metBy(thrown: ClusterduckError, { servers, failures }: Attempts): string {
  return servers.find((server) => failures.get(server) === thrown) ?? servers.join(", ");
}

function reasonOf(failure: unknown): string {
  return failure instanceof TransportError ? (REASON_TEXTS[failure.reason] ?? "") : messageOf(failure);
}
