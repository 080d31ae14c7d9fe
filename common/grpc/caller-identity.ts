import type { PeerCertificate } from "node:tls";
import { shownCertificate } from "../tls/certificate.js";
import type { Certificate } from "../tls/certificate.js";

/** The part of grpc-js's calls that tells who is there. */
type AuthenticatedCall = {
  getAuthContext(): { readonly sslPeerCertificate?: PeerCertificate | undefined };
};

/** What a call comes with, verified; null without TLS. */
export function callerCertificate(call: AuthenticatedCall): Certificate | null {
  const raw = call.getAuthContext().sslPeerCertificate?.raw;
  return raw === undefined ? null : shownCertificate(raw);
}
