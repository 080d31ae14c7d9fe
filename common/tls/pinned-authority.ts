import { ClusterduckError } from "../errors.js";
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
    {
      hint: "The token was not sent. Check the address and the token; if both are right, another server is answering at this address",
    },
  );
}
