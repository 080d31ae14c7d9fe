import { constants, createPrivateKey } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { TlsConfig } from "../config/model.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { describeCertificate, isOwnMade, isSignedBy, parseCertificates } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import type { TlsIdentity, TlsRole } from "./identity.js";
import { describeIdentity } from "./identity.js";
import { issueCommand } from "./words.js";

/** Certificates and key that fit together. */
export type TlsMaterial = {
  /** PEM texts. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  readonly authorities: readonly Certificate[];
  readonly own: Certificate;
  readonly identity: TlsIdentity;
};

/** With its own list a handshake costs OpenSSL 3.0 over twice as much. Later ones keep theirs, which may hold against quantum computers. */
export const KEY_EXCHANGES = process.versions.openssl.startsWith("3.0.")
  ? "X25519:P-256:P-384:P-521"
  : "auto";

/** For Node's servers. All who connect can speak the newest version: there is no older one to be kind to. */
export function contextOptions({ ca, cert, key }: TlsMaterial) {
  return { ca, cert, key, minVersion: "TLSv1.3", ecdhCurve: KEY_EXCHANGES } as const;
}

/**
 * For those who take connections. Nobody goes on from a session of before: TLS would not look at the certificate again,
 * which may have ended since.
 */
export function serverOptions(material: TlsMaterial) {
  return { ...contextOptions(material), secureOptions: constants.SSL_OP_NO_TICKET };
}

/** Who the certificate has to be for. */
export type Expected = {
  /** Left out: any; the other end judges. */
  readonly role?: TlsRole;
  /** Left out: any name. */
  readonly name?: string;
};

/** A PEM text stands in the configuration itself, anything else is a file's name. */
export function isInline(value: string): boolean {
  return value.includes("-----BEGIN ");
}

/** What messages call it: the file, or the key of the configuration. */
export function nameOf(config: TlsConfig, part: keyof TlsConfig): string {
  return isInline(config[part]) ? `tls.${part}` : `"${config[part]}"`;
}

/**
 * Reads the three files and checks that they fit each other and their holder. Dates are not judged here: who
 * has a certificate that ended goes on with what needs no peer, until it is renewed.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID with the file's name and what would work.
 */
export async function readMaterial(config: TlsConfig, expected: Expected): Promise<TlsMaterial> {
  // One after the other: of several that are missing the same is named each time.
  const ca = await readPart(config, "ca");
  const cert = await readPart(config, "cert");
  const key = await readPart(config, "key");
  const authorities = parseCertificates(ca, nameOf(config, "ca"));
  const [own, ...between] = parseCertificates(cert, nameOf(config, "cert"));
  assertAuthorities(config, authorities);
  assertKeyFits(config, own, key);
  const identity = identityFor(config, own, expected);
  // An agent that has joined is known to the tier by a certificate that it made itself.
  const needsAuthority = identity.role !== "agent" || !isOwnMade(own);
  if (needsAuthority && !isSignedBy(own, authorities, between)) {
    throw invalid(
      `certificate ${nameOf(config, "cert")} is signed by "${own.issuer}", not by a CA in ${nameOf(config, "ca")}`,
      "Use files from the same CA; `duckctl tls show FILE` shows the issuer of a certificate",
    );
  }
  return { ca, cert, key, authorities, own, identity };
}

async function readPart(config: TlsConfig, part: keyof TlsConfig): Promise<string> {
  const value = config[part];
  if (isInline(value)) return value;
  try {
    return await readFile(value, "utf8");
  } catch (cause) {
    const code = (cause as NodeJS.ErrnoException).code;
    const why =
      code === "ENOENT"
        ? "the file does not exist"
        : code === "EACCES"
          ? "permission denied"
          : messageOf(cause);
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot use TLS: tls.${part} "${value}": ${why}`, {
      cause,
      hint:
        code === "ENOENT"
          ? "Correct the path, or create certificates with `duckctl tls init`"
          : "Make the file readable for the user that runs the program",
    });
  }
}

function assertAuthorities(config: TlsConfig, authorities: readonly Certificate[]): void {
  const other = authorities.find((each) => !each.isAuthority);
  if (other === undefined) return;
  throw invalid(
    `${nameOf(config, "ca")} contains the certificate of ${describeCertificate(other)}, which is not a CA`,
    "Set tls.ca to the CA certificate (ca.crt)",
  );
}

function assertKeyFits(config: TlsConfig, own: Certificate, key: string): void {
  let fits: boolean;
  try {
    fits = own.x509.checkPrivateKey(createPrivateKey(key));
  } catch (cause) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot use TLS: ${nameOf(config, "key")} is not an unencrypted PEM private key`,
      { cause, hint: "Set tls.key to the .key file of the certificate" },
    );
  }
  if (fits) return;
  throw invalid(
    `key ${nameOf(config, "key")} does not match certificate ${nameOf(config, "cert")}`,
    "Use the .crt and .key files that have the same name",
  );
}

function identityFor(config: TlsConfig, own: Certificate, expected: Expected): TlsIdentity {
  const { identity } = own;
  const file = nameOf(config, "cert");
  const role = expected.role ?? "client";
  if (identity === null) {
    throw invalid(
      `certificate ${file} (${describeCertificate(own)}) has no clusterduck identity: it needs a URI subject alternative name like clusterduck://TIER/${role}/NAME`,
      `Issue a certificate: ${issueCommand(role, expected.name)}`,
    );
  }
  if (expected.role === undefined) return identity;
  if (identity.role !== expected.role || (expected.name !== undefined && identity.name !== expected.name)) {
    const wanted =
      expected.name === undefined
        ? `the role ${expected.role}`
        : describeIdentity({ role: expected.role, name: expected.name });
    throw invalid(
      `certificate ${file} is for ${describeIdentity(identity)}, but must be for ${wanted}`,
      identity.role === expected.role
        ? `Set id: ${identity.name}, or issue a certificate: ${issueCommand(expected.role, expected.name)}`
        : `Issue a certificate: ${issueCommand(expected.role, expected.name)}`,
    );
  }
  return identity;
}

function invalid(what: string, hint: string): ClusterduckError {
  return new ClusterduckError("CONFIG_INVALID", `Cannot use TLS: ${what}`, { hint });
}
