import { join } from "node:path";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { parseCertificates } from "../../common/tls/certificate.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { readPem, replaceFile } from "../../common/tls/files.js";
import type { TlsIdentity } from "../../common/tls/identity.js";

/**
 * The agent's self-signed certificate. It shares one file with its private key, so that a crash cannot leave a
 * mismatched pair. The key never leaves that file.
 */
export type OwnCertificate = {
  /** The certificate alone, as sent to the coordinators. */
  readonly cert: string;
  /** The certificate and the key, as saved in the file. */
  readonly pem: string;
  readonly certificate: Certificate;
};

/** The TLS files of a joined agent. They are in the state directory, because the agent rewrites them. */
export function joinedTlsFiles(stateDir: string): TlsConfig {
  const pair = join(stateDir, "tls", "agent.pem");
  return { ca: join(stateDir, "tls", "ca.crt"), cert: pair, key: pair };
}

export async function makeOwnCertificate(identity: TlsIdentity, wallMs: number): Promise<OwnCertificate> {
  // Imported lazily, because it is needed only every few weeks.
  const { createSelfSigned } = await import("../../common/tls/issue.js");
  const { cert, key } = await createSelfSigned(identity, { wallMs });
  return parseOwnCertificate(`${cert}${key}`);
}

/** Reads a saved certificate, or null if there is none. @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID */
export async function readOwnCertificate(file: string): Promise<OwnCertificate | null> {
  const pem = await readPem(file);
  return pem === null ? null : parseOwnCertificate(pem, `"${file}"`);
}

export function writeOwnCertificate(file: string, { pem }: OwnCertificate): Promise<void> {
  return replaceFile(file, pem, 0o600);
}

export async function writeAuthorities(file: string, authorities: string): Promise<void> {
  if ((await readPem(file)) !== authorities) await replaceFile(file, authorities, 0o644);
}

function parseOwnCertificate(pem: string, source = "the agent's own certificate"): OwnCertificate {
  const [certificate] = parseCertificates(pem, source);
  return { pem, cert: certificate.x509.toString(), certificate };
}
