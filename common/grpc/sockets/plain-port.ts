/** Refusals at a TCP port without TLS, where any local user can connect and callers cannot be identified. */
import type { Metadata } from "@grpc/grpc-js";

import { ClusterduckError } from "../../errors.js";
import { USER_KEY } from "../caller.js";

/**
 * Returns `socketPath` if a caller at the port has not tried that control socket, or else null. Programs that look for
 * the socket always send their user name. Older programs and third-party clients do neither.
 */
export function untriedSocket(metadata: Metadata, socketPath: string | null): string | null {
  return metadata.get(USER_KEY).length === 0 ? socketPath : null;
}

/** Refuses an agent or coordinator. The remedy is in the message because `duck-agent status` shows no hints. */
export function daemonRefusal(service: string, untried: string | null): ClusterduckError {
  const name = service.split(".").at(-1) ?? service;
  const remedy =
    untried === null
      ? "Run the caller as the coordinator's user or as a member of its control_group, or configure TLS"
      : `The caller did not try the control socket, so it is probably an older version. Upgrade it, or connect it to unix:${untried}`;
  return new ClusterduckError(
    "PERMISSION_DENIED",
    `${name} cannot be called over a port without TLS, because any local user could connect. ${remedy}`,
  );
}

/** Adds advice to the refusal of an unauthenticated caller that the control socket might have accepted. */
export function withSocketAdvice(refusal: ClusterduckError, untried: string): ClusterduckError {
  return new ClusterduckError(
    refusal.code,
    `${refusal.message}. The port is read-only without TLS, and this client did not try the control socket, so it is probably an older version`,
    { hint: `Upgrade duckctl, or run it as the coordinator's user with --server unix:${untried}` },
  );
}
