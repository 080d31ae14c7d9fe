import { constants, createPrivateKey } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { TlsConfig } from "../config/schema/tls.js";
import { ClusterduckError, messageOf, hasCode } from "../errors.js";
import { isKeyOf } from "./authority.js";
import { describeCertificate, isSelfSigned, isSignedBy, parseCertificates } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import type { TlsIdentity, TlsRole } from "./identity.js";
import { describeHolders, describeIdentity, identityAs, identityUri } from "./identity.js";
import { SHARING_HINT, issueCommand } from "./problems.js";
import { isRenewalDue } from "./renewal.js";

/** A program's validated CA, certificate and key. */
export type TlsMaterial = {
  /** PEM texts. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  readonly authorities: readonly Certificate[];
  readonly own: Certificate;
  readonly identity: TlsIdentity;
  /** Present if a coordinator renews `own` itself. `problem` is null while that works. */
  readonly renewal?: { readonly problem: string | null } | undefined;
};

/** Whether an operator must act on a program's own certificate. */
export function needsOperator(
  { own, renewal }: Pick<TlsMaterial, "own" | "renewal">,
  wallMs: number,
): boolean {
  return renewal === undefined ? isRenewalDue(own, wallMs) : renewal.problem !== null;
}

/** The key exchange groups. OpenSSL 3.0's default doubles a handshake's cost; later ones may be post-quantum. */
export const KEY_EXCHANGES = process.versions.openssl.startsWith("3.0.")
  ? "X25519:P-256:P-384:P-521"
  : "auto";

/** TLS 1.3 only, because all peers support it. */
export function tlsContextOptions({ ca, cert, key }: TlsMaterial) {
  return { ca, cert, key, minVersion: "TLSv1.3", ecdhCurve: KEY_EXCHANGES } as const;
}

/** Disables session resumption, which would skip checking a certificate that may have expired since. */
export function tlsServerOptions(material: TlsMaterial) {
  return { ...tlsContextOptions(material), secureOptions: constants.SSL_OP_NO_TICKET };
}

/** The identity that the certificate must have. An omitted field accepts any value. */
export type ExpectedIdentity = {
  readonly role?: TlsRole;
  readonly name?: string;
};

/** Whether a configuration value is PEM text instead of a file path. */
export function isInlinePem(value: string): boolean {
  return value.includes("-----BEGIN ");
}

/** The name for messages: the file path, or the configuration key of inline PEM. */
export function tlsFileLabel(config: TlsConfig, part: keyof TlsConfig): string {
  if (config[part] === "") return "(issued from ca_key)";
  return isInlinePem(config[part]) ? `tls.${part}` : `"${config[part]}"`;
}

/**
 * Reads the CA, certificate and key, and checks that they match. Expiry is not checked, so that a program with an
 * expired certificate can still do its local work. @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function readTlsMaterial(config: TlsConfig, expected: ExpectedIdentity): Promise<TlsMaterial> {
  // Read in order, so that the error is the same each time if several files are missing.
  const { ca, authorities } = await readAuthorities(config);
  const cert = await readPart(config, "cert");
  const keys = await readPart(config, "key");
  const [own, ...intermediates] = parseCertificates(cert, tlsFileLabel(config, "cert"));
  // During a renewal, and after an interrupted one, the file has the old and the new key.
  const key = keys.split(/(?=-----BEGIN )/).find((block) => isKeyOf(own, block));
  if (key === undefined) {
    // A renewal may have finished between the two reads.
    if ((await readPart(config, "cert")) !== cert) return readTlsMaterial(config, expected);
    throw keyError(config, keys);
  }
  const identity = identityFor(config, own, expected);
  // An agent that joined with a token has a self-signed certificate.
  const needsAuthority = identity.role !== "agent" || !isSelfSigned(own);
  if (needsAuthority && !isSignedBy(own, authorities, intermediates)) {
    throw invalid(
      `certificate ${tlsFileLabel(config, "cert")} is signed by "${own.issuer}", not by a CA in ${tlsFileLabel(config, "ca")}`,
      "Use files from the same CA; `duckctl tls show FILE` shows the issuer of a certificate",
    );
  }
  return { ca, cert, key, authorities, own: { ...own, identity }, identity };
}

async function readPart(config: TlsConfig, part: keyof TlsConfig): Promise<string> {
  const value = config[part];
  if (isInlinePem(value)) return value;
  try {
    return await readFile(value, "utf8");
  } catch (cause) {
    const isMissing = hasCode(cause, "ENOENT");
    const failure = hasCode(cause, "EACCES") ? "permission denied" : messageOf(cause);
    const reason = isMissing ? "the file does not exist" : failure;
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot use TLS: tls.${part} "${value}": ${reason}`, {
      cause,
      hint: isMissing
        ? "Correct the path, or create certificates with `duckctl tls init`"
        : "Make the file readable for the user that runs the program",
    });
  }
}

/** Reads the trusted CAs. @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID */
export async function readAuthorities(config: TlsConfig): Promise<Pick<TlsMaterial, "ca" | "authorities">> {
  const ca = await readPart(config, "ca");
  const authorities = parseCertificates(ca, tlsFileLabel(config, "ca"));
  const other = authorities.find((each) => !each.isAuthority);
  if (other === undefined) return { ca, authorities };
  throw invalid(
    `${tlsFileLabel(config, "ca")} contains the certificate of ${describeCertificate(other)}, which is not a CA`,
    "Set tls.ca to the CA certificate (ca.crt)",
  );
}

function keyError(config: TlsConfig, key: string): ClusterduckError {
  try {
    createPrivateKey(key);
  } catch (cause) {
    return new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot use TLS: ${tlsFileLabel(config, "key")} is not an unencrypted PEM private key`,
      { cause, hint: "Set tls.key to the .key file of the certificate" },
    );
  }
  return invalid(
    `key ${tlsFileLabel(config, "key")} does not match certificate ${tlsFileLabel(config, "cert")}`,
    "Use the .crt and .key files that have the same name",
  );
}

function identityFor(config: TlsConfig, own: Certificate, expected: ExpectedIdentity): TlsIdentity {
  const identity = identityAs(own, expected.name) ?? own.identity;
  const file = tlsFileLabel(config, "cert");
  const role = expected.role ?? "client";
  const issue = issueCommand(role, expected.name);
  if (own.conflict !== undefined) throw invalid(`certificate ${file} ${own.conflict}`, SHARING_HINT);
  if (identity === null) {
    throw invalid(
      `certificate ${file} (${describeCertificate(own)}) has no clusterduck identity: it needs a URI subject alternative name like clusterduck://TIER/${role}/NAME`,
      `Issue a certificate: ${issue}`,
    );
  }
  if (expected.role === undefined) return identity;
  if (identity.role !== expected.role || (expected.name !== undefined && identity.name !== expected.name)) {
    const wanted =
      expected.name === undefined ? `the role ${role}` : describeIdentity({ role, name: expected.name });
    const rename =
      own.names.length > 1
        ? `Add ${identityUri({ ...identity, ...expected })} to its URIs`
        : `Set id: ${identity.name}`;
    throw invalid(
      `certificate ${file} is for ${describeHolders(identity.role, own.names)}, but must be for ${wanted}`,
      identity.role === role
        ? `${rename}, or issue a certificate: ${issue}`
        : `Issue a certificate: ${issue}`,
    );
  }
  return identity;
}

function invalid(problem: string, hint: string): ClusterduckError {
  return new ClusterduckError("CONFIG_INVALID", `Cannot use TLS: ${problem}`, hint);
}
