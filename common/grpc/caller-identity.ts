import type { PeerCertificate } from "node:tls";
import { parsePeerCertificate } from "../tls/certificate.js";
import type { Certificate } from "../tls/certificate.js";

type AuthenticatedCall = {
  getAuthContext(): { readonly sslPeerCertificate?: PeerCertificate | undefined };
};

/** The caller's verified certificate, or null without TLS. */
export function callerCertificate(call: AuthenticatedCall): Certificate | null {
  const raw = call.getAuthContext().sslPeerCertificate?.raw;
  return raw === undefined ? null : parsePeerCertificate(raw);
}
