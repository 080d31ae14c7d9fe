import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import type { TransportReason } from "../../common/grpc/transport-error.js";
import { waitingCoordinatorError } from "../../common/net/waiting-note.js";

const REASON_TEXTS: Readonly<Partial<Record<TransportReason, string>>> = {
  refused: "connection refused",
  unknownHost: "unknown host name",
  noSocket: "the socket does not exist",
  denied: "permission denied",
  silent: "the host does not respond",
  closed: "the server closed the connection",
  notGrpc: "the server does not speak gRPC; this may be a coordinator's HTTP port",
  notTls: "the server does not use TLS",
  unknownIssuer: "its certificate is not signed by the CA in --cacert",
  certificateExpired: "its certificate or its CA certificate has expired",
  certificateNotYetValid: "its certificate is not valid yet",
  wrongPurpose: "its certificate is not a coordinator certificate",
};

export type ConnectionAttempts = {
  readonly servers: readonly string[];
  /** The latest error from each server, by address. */
  readonly failures: ReadonlyMap<string, unknown>;
  readonly timeoutMs: number;
  /** Advice that fits this host's installation. */
  readonly hint?: string | undefined;
};

/**
 * Rewrites a transport error for the operator: which servers are unreachable, why, and what to try. An error that a
 * coordinator returned is passed through unchanged.
 */
export function explainUnreachable(thrown: unknown, attempts: ConnectionAttempts): unknown {
  if (!(thrown instanceof TransportError)) return thrown;
  const server = failedServer(thrown, attempts);
  if (thrown.code === "TIMED_OUT") {
    const timeout = formatDuration(attempts.timeoutMs);
    return new ClusterduckError("TIMED_OUT", `No response from ${server} within ${timeout}`, {
      cause: thrown,
      hint: "wait longer with --timeout, for example --timeout 30s",
    });
  }
  if (server.startsWith("unix:") && thrown.reason === "denied")
    return new ClusterduckError("PERMISSION_DENIED", cannotReach(server, reasonOf(thrown)), {
      cause: thrown,
      hint: "run duckctl as the coordinator's user (sudo duckctl …), or set its `control_group` to one of your groups",
    });
  const [waiting] = thrown.isSent
    ? []
    : attempts.servers.flatMap((each) => waitingCoordinatorError(each) ?? []);
  if (waiting !== undefined) return waiting;
  // A request that was sent to one server was not tried at the others.
  const message = thrown.isSent ? cannotReach(server, reasonOf(thrown)) : allFailedText(thrown, attempts);
  return new ClusterduckError("UNREACHABLE", message, {
    cause: thrown,
    hint:
      attempts.hint ??
      thrown.hint ??
      "start one with `duck-coordinator`, or set its address with --server HOST:PORT or DUCK_SERVER",
  });
}

/** Message for a call that reached no server. Lists one reason per server, unless all are the same. */
function allFailedText(thrown: TransportError, { servers, failures }: ConnectionAttempts): string {
  const reasons = servers.map((server) => reasonOf(failures.get(server) ?? thrown));
  const [first = ""] = reasons;
  if (reasons.every((reason) => reason === first)) return cannotReach(servers.join(", "), first);
  const each = servers.map((server, at) => `${server}: ${reasons[at] || "no response"}`);
  return `Cannot reach a coordinator: ${each.join("; ")}`;
}

function cannotReach(address: string, reason: string): string {
  return `Cannot reach a coordinator at ${address}${reason === "" ? "" : `: ${reason}`}`;
}

/** The server that caused the error, or all servers if that is unknown. */
function failedServer(thrown: ClusterduckError, { servers, failures }: ConnectionAttempts): string {
  return servers.find((server) => failures.get(server) === thrown) ?? servers.join(", ");
}

function reasonOf(failure: unknown): string {
  return failure instanceof TransportError ? (REASON_TEXTS[failure.reason] ?? "") : messageOf(failure);
}
