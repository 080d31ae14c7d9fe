import { ClusterduckError } from "../errors.js";
import { TransportError } from "../grpc/transport-error.js";
import { parseCertificates } from "./certificate.js";
import type { Certificate } from "./certificate.js";

/** Limit for a response from a server that is not verified yet. A CA certificate has about 1 kB. */
export const UNVERIFIED_BYTES_MAX = 256 * 1024;

/**
 * Picks the CA that a join token pins out of what an unverified server sent. The token may be sent only over a new
 * connection that trusts this CA alone.
 * @throws ClusterduckError UNAUTHENTICATED if the server did not send it.
 */
export function pinnedAuthority(address: string, authorities: string, fingerprint: string): Certificate {
  const pinned = parseCertificates(authorities, `the response from ${address}`).find(
    (each) => each.fingerprint === fingerprint,
  );
  if (pinned !== undefined) return pinned;
  throw new ClusterduckError(
    "UNAUTHENTICATED",
    `Cannot trust ${address}: its certificate authority (CA) is not the one in the join token`,
    "The token was not sent. Check the address and the token, which must be newer than the CA; if both are right, another server is answering at this address",
  );
}

/** Explains the failure of a connection that trusts only the pinned CA, if another CA has signed the server. */
export function explainPinnedFailure(thrown: unknown, address: string): unknown {
  if (!(thrown instanceof TransportError) || thrown.reason !== "unknownIssuer") return thrown;
  return new ClusterduckError(
    "UNAUTHENTICATED",
    `Cannot trust ${address}: its certificate is not signed by the certificate authority (CA) in the join token`,
    { cause: thrown, hint: "The token was not sent. If the CA was replaced, create a new token" },
  );
}
