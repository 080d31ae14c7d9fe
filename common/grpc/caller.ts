import type { Metadata } from "@grpc/grpc-js";
import { ADMIN_GRANT, GUEST_GRANT } from "../auth/roles.js";
import type { Caller } from "../auth/roles.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsIdentity } from "../tls/identity.js";

/**
 * How a call arrived: over the control socket, which file permissions protect, over TLS, or over a plaintext port that
 * every local user can reach.
 */
export type CallTransport = "socket" | "tls" | "port";

/** Resolves an access token to its caller. @throws ClusterduckError UNAUTHENTICATED if it is invalid. */
export type TokenAuthenticator = (token: string, from: string) => Omit<Caller, "from">;

/** The metadata key for a socket caller's user name. It is only recorded: file permissions control access. */
export const USER_KEY = "duck-user";

/** The metadata key with which the holder of a shared certificate selects one of the names in it. */
export const HOLDER_KEY = "duck-holder";

export function claimedHolder(metadata: Metadata): string | undefined {
  return metadata.get(HOLDER_KEY)[0]?.toString();
}

const BEARER = /^Bearer +(\S+)$/i;

export function bearerToken(authorization: unknown): string | null {
  return typeof authorization === "string" ? (BEARER.exec(authorization)?.[1] ?? null) : null;
}

export function tokenOf(metadata: Metadata): string | null {
  return bearerToken(metadata.get("authorization")[0]);
}

/** Identifies a caller without a token, as a guest if unauthenticated. @param user The unverified `USER_KEY`. */
export function callerWithoutToken(
  transport: CallTransport,
  identity: TlsIdentity | null,
  { from, user }: { readonly from: string; readonly user: string },
): Caller {
  if (transport === "socket") return { ...ADMIN_GRANT, name: `user "${user}"`, from: "" };
  if (identity === null) return { ...GUEST_GRANT, name: "guest", from };
  const grant = identity.role === "client" ? (identity.grant ?? ADMIN_GRANT) : GUEST_GRANT;
  return { ...grant, name: describeIdentity(identity), from };
}
