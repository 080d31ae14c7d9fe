import { ClusterduckError } from "../errors.js";
import { describeHolders, describeIdentity, identityAs } from "../tls/identity.js";
import type { Holders, TlsIdentity, TlsRole } from "../tls/identity.js";
import { SHARING_HINT, issueCommand } from "../tls/problems.js";

export type Authorisation = {
  /** The full name of the service that is called: `clusterduck.v1.AgentService`. */
  readonly service: string;
  /** The certificate roles that may call the service. Null allows all roles. */
  readonly allowedRoles: readonly TlsRole[] | null;
  /** Whether the method is a status query, which the server's own certificate may also call. */
  readonly isSelfCallable: boolean;
  /** Null if the certificate is trusted but contains no identity. */
  readonly caller: TlsIdentity | null;
  /** The server's identity. */
  readonly own: TlsIdentity;
};

/** Checks a client certificate's identity against a service's rules. Returns null if the call is allowed. */
export function authorise({
  service,
  allowedRoles,
  isSelfCallable,
  caller,
  own,
}: Authorisation): ClusterduckError | null {
  const needed = allowedRoles?.[0] ?? "client";
  if (caller === null) {
    return denied(
      `it contains no clusterduck identity, such as clusterduck://${own.cluster}/${needed}/NAME`,
      `Issue a new certificate with ${issueCommand(needed)}`,
    );
  }
  if (caller.cluster !== own.cluster) {
    return denied(
      `it is for ${describeIdentity(caller)} of installation "${caller.cluster}", but this is "${own.cluster}"`,
      "Check the address: this coordinator belongs to a different installation",
    );
  }
  if (allowedRoles === null || allowedRoles.includes(caller.role)) return null;
  // `duck-coordinator status` uses the coordinator's own certificate, which has no operator rights.
  if (isSelfCallable && caller.role === own.role && caller.name === own.name) return null;
  const short = service.split(".").at(-1) ?? service;
  return denied(
    `it is for ${describeIdentity(caller)}, but ${short} ${allowedRoles.length === 0 ? "accepts no callers" : `requires a certificate for ${withArticle(allowedRoles)}`}`,
    allowedRoles.length === 0
      ? "Check that both programs have the same version"
      : `Issue one with ${issueCommand(needed)}`,
  );
}

/** Refuses a shared certificate that is invalid, or that does not list the name that the caller claims. */
export function holderRefusal(holders: Holders, claimed: string | undefined): ClusterduckError | null {
  const { identity, names, conflict } = holders;
  if (conflict !== undefined) return denied(`it ${conflict}`, SHARING_HINT);
  if (identity === null || identityAs(holders, claimed) !== null) return null;
  return denied(
    `it is for ${describeHolders(identity.role, names)}, not for ${JSON.stringify(claimed)}`,
    "Add that name to the certificate's URIs",
  );
}

function withArticle(roles: readonly TlsRole[]): string {
  return roles.map((role) => (role === "agent" ? "an agent" : `a ${role}`)).join(" or ");
}

function denied(message: string, hint: string): ClusterduckError {
  return new ClusterduckError("PERMISSION_DENIED", message, { hint });
}
