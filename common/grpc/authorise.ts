import { ClusterduckError } from "../errors.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsIdentity, TlsRole } from "../tls/identity.js";
import { issueCommand } from "../tls/words.js";

export type Authorisation = {
  /** The full name of the service that is called: `clusterduck.v1.AgentService`. */
  readonly service: string;
  /** Whose certificates may call it; null: those of all. */
  readonly callers: readonly TlsRole[] | null;
  /** It only asks how the server is: who holds the server's own certificate may, too. */
  readonly isForSelf: boolean;
  /** Null: the certificate is trusted, but says not who its holder is. */
  readonly caller: TlsIdentity | null;
  /** Of the server. */
  readonly own: TlsIdentity;
};

/** Whether a caller may go on; if not, what to tell it about its certificate. */
export function authorise({
  service,
  callers,
  isForSelf,
  caller,
  own,
}: Authorisation): ClusterduckError | null {
  const needed = callers?.[0] ?? "client";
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
  if (callers === null || callers.includes(caller.role)) return null;
  // Whoever has a coordinator's key is that coordinator, and no operator: `duck-coordinator status` asks with it.
  if (isForSelf && caller.role === own.role && caller.name === own.name) return null;
  const short = service.split(".").at(-1) ?? service;
  return denied(
    `it is for ${describeIdentity(caller)}, but ${short} ${callers.length === 0 ? "accepts no callers" : `requires a certificate for ${withArticle(callers)}`}`,
    callers.length === 0
      ? "Check that both programs have the same version"
      : `Issue one with ${issueCommand(needed)}`,
  );
}

function withArticle(roles: readonly TlsRole[]): string {
  return roles.map((role) => (role === "agent" ? "an agent" : `a ${role}`)).join(" or ");
}

function denied(message: string, hint: string): ClusterduckError {
  return new ClusterduckError("PERMISSION_DENIED", message, { hint });
}
