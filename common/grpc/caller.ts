import type { Metadata } from "@grpc/grpc-js";
import { ADMIN_GRANT, GUEST_GRANT } from "../auth/roles.js";
import type { Caller } from "../auth/roles.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsIdentity } from "../tls/identity.js";

/**
 * How a call came: over a socket that only those may open who may control this program, over TLS, or over a port
 * that everybody on this host can reach.
 */
export type Way = "socket" | "tls" | "port";

/** Says whose access token this is. @throws ClusterduckError UNAUTHENTICATED for one that lets nobody in. */
export type ReadToken = (token: string, from: string) => Omit<Caller, "from">;

/** Whoever comes over a socket tells its user's name here: the permissions have let it in, and this is for the record. */
export const USER_KEY = "duck-user";

const BEARER = /^Bearer +(\S+)$/i;

/** Null: none. */
export function bearerToken(authorization: unknown): string | null {
  return typeof authorization === "string" ? (BEARER.exec(authorization)?.[1] ?? null) : null;
}

export function tokenOf(metadata: Metadata): string | null {
  return bearerToken(metadata.get("authorization")[0]);
}

/** Who calls without a token. @param user What the caller says of itself. */
export function callerWithout(
  way: Way,
  identity: TlsIdentity | null,
  { from, user }: { readonly from: string; readonly user: string },
): Caller {
  if (way === "socket") return { ...ADMIN_GRANT, name: `user "${user}"`, from: "" };
  if (identity === null) return { ...GUEST_GRANT, name: "guest", from };
  const grant = identity.role === "client" ? (identity.grant ?? ADMIN_GRANT) : GUEST_GRANT;
  return { ...grant, name: describeIdentity(identity), from };
}
