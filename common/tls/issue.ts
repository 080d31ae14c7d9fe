/** Creates the certificate authority (CA) and signs certificates. */
import "reflect-metadata";
import { KeyObject, createPrivateKey, randomBytes, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import type { Extension, JsonGeneralName, JsonName } from "@peculiar/x509";
import { formatDuration, formatRoughDuration, DAY_MS } from "../text/duration.js";
import { ClusterduckError } from "../errors.js";
import { isKeyOf, signingAuthority } from "./authority.js";
import { parseCertificates } from "./certificate.js";
import { BACKDATED_MS, SELF_SIGNED_LIFETIME_MS } from "./renewal.js";
import type { TlsIdentity } from "./identity.js";
import { identityUri } from "./identity.js";

/** A certificate and its key, both in PEM form. */
export type KeyPair = { readonly cert: string; readonly key: string };

/** Ten years, because replacing a CA affects every host, and its key never leaves the issuing host. */
export const AUTHORITY_LIFETIME_MS = 3_650 * DAY_MS;
/** Thirteen months, so that a yearly renewal is never late. */
export const LEAF_LIFETIME_MS = 397 * DAY_MS;
/** With a shorter lifetime, clock skew would make hosts disagree about validity. */
export const LEAF_LIFETIME_MIN_MS = 10 * 60_000;

const KEY_ALGORITHM = { name: "ECDSA", namedCurve: "P-256" } as const;
const SIGNATURE_ALGORITHM = { name: "ECDSA", hash: "SHA-256" } as const;

export type AuthorityRequest = {
  /** The installation's name, not a cluster of nodes. */
  readonly cluster: string;
  readonly wallMs: number;
  readonly lifetimeMs?: number;
};

/** Creates a CA. A random suffix makes its name unique. */
export async function createAuthority(request: AuthorityRequest): Promise<KeyPair> {
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
  const name = `clusterduck CA ${request.cluster} ${randomBytes(3).toString("hex")}`;
  const cert = await signAuthority([{ CN: [name] }], keys, request);
  return { cert, key: exportKey(keys.privateKey) };
}

/**
 * Extends a CA with the same name and key, so that certificates verify against both the old and the new one. The other
 * CAs in `authority.cert` stay.
 */
export async function renewAuthority(
  authority: KeyPair,
  request: Omit<AuthorityRequest, "cluster">,
): Promise<KeyPair> {
  const { certificate, signingKey } = await openAuthority(authority);
  const publicKey = (await certificate.publicKey.export()) as webcrypto.CryptoKey;
  const keys = { publicKey, privateKey: signingKey };
  const cert = await signAuthority(certificate.subjectName.toJSON(), keys, request);
  const all = parseCertificates(authority.cert, "the CA certificate").map((each) =>
    isKeyOf(each, authority.key) ? cert : each.x509.toString(),
  );
  return { cert: [...new Set(all)].join(""), key: authority.key };
}

export type LeafRequest = {
  readonly identity: TlsIdentity;
  /** All holders of a shared certificate. Default: the name in `identity`. */
  readonly names?: readonly string[];
  /** The holder's DNS names and IP addresses. */
  readonly hosts: readonly string[];
  readonly wallMs: number;
  /** Default: `LEAF_LIFETIME_MS`, capped at the CA's remaining lifetime. */
  readonly lifetimeMs?: number;
  /** Uses `lifetimeMs` exactly. Each automatic renewal copies the lifetime, so a cap would shorten all later ones. */
  readonly isAutomatic?: boolean;
};

/**
 * Issues a certificate with a new key.
 * @throws ClusterduckError CONFIG_INVALID if the CA cannot sign, INVALID_ARGUMENT for an unusable lifetime.
 */
export async function issueCertificate(authority: KeyPair, request: LeafRequest): Promise<KeyPair> {
  const { identity, wallMs, lifetimeMs = LEAF_LIFETIME_MS, isAutomatic = false } = request;
  const { certificate, signingKey } = await openAuthority(authority);
  if (certificate.notAfter.getTime() <= wallMs) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot issue a certificate: the CA certificate expired at ${certificate.notAfter.toISOString()}`,
      "duckctl tls renew --authority",
    );
  }
  if (request.lifetimeMs !== undefined && !isAutomatic) {
    assertLifetime(request.lifetimeMs, { leftMs: certificate.notAfter.getTime() - wallMs });
  }
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
  // Tools derive this ID in different ways, and OpenSSL rejects a certificate that gives another one.
  const keyId = certificate.getExtension(SubjectKeyIdentifierExtension)?.keyId;
  const leaf = await X509CertificateGenerator.create({
    serialNumber: serialNumber(),
    issuer: certificate.subjectName,
    subject: subjectOf(identity),
    notBefore: new Date(Math.max(wallMs - BACKDATED_MS, certificate.notBefore.getTime())),
    notAfter: new Date(
      Math.min(wallMs + lifetimeMs, isAutomatic ? Infinity : certificate.notAfter.getTime()),
    ),
    signingAlgorithm: { ...SIGNATURE_ALGORITHM, name: signingKey.algorithm.name },
    publicKey: keys.publicKey,
    signingKey,
    extensions: [
      ...leafExtensions(request),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      ...(keyId === undefined ? [] : [new AuthorityKeyIdentifierExtension(keyId)]),
    ],
  });
  return { cert: pemOf(leaf), key: exportKey(keys.privateKey) };
}

/** Creates a key and a self-signed certificate, which an agent registers with the coordinators when it joins. */
export async function createSelfSigned(
  identity: TlsIdentity,
  { wallMs }: { readonly wallMs: number },
): Promise<KeyPair> {
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber(),
    name: subjectOf(identity),
    notBefore: new Date(wallMs - BACKDATED_MS),
    notAfter: new Date(wallMs + SELF_SIGNED_LIFETIME_MS),
    signingAlgorithm: SIGNATURE_ALGORITHM,
    keys,
    extensions: leafExtensions({ identity, hosts: [] }),
  });
  return { cert: pemOf(certificate), key: exportKey(keys.privateKey) };
}

/** A common name has at most 64 characters (X.520). The URI contains the full name. */
function subjectOf({ name, role, cluster }: TlsIdentity): JsonName {
  return [{ CN: [name.slice(0, 64)] }, { OU: [role] }, { O: [cluster] }];
}

type LeafNames = Pick<LeafRequest, "identity" | "names" | "hosts">;

function leafExtensions(leaf: LeafNames): Extension[] {
  const { serverAuth, clientAuth } = ExtendedKeyUsage;
  return [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    // Only coordinators act as TLS servers.
    new ExtendedKeyUsageExtension(leaf.identity.role === "member" ? [serverAuth, clientAuth] : [clientAuth]),
    new SubjectAlternativeNameExtension(altNames(leaf)),
  ];
}

/** Rejects a lifetime that is too short or outlasts the CA. @throws ClusterduckError INVALID_ARGUMENT */
function assertLifetime(lifetimeMs: number, { leftMs }: { readonly leftMs: number }): void {
  const refused = (problem: string, hint: string): ClusterduckError =>
    new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot issue a certificate with a lifetime of ${formatDuration(lifetimeMs)}: ${problem}`,
      hint,
    );
  if (lifetimeMs < LEAF_LIFETIME_MIN_MS) {
    const shortest = formatDuration(LEAF_LIFETIME_MIN_MS);
    throw refused(
      `the minimum is ${shortest}, to allow for clock skew between hosts`,
      `Use --lifetime ${shortest} or longer`,
    );
  }
  // Validity dates have a resolution of one second.
  if (lifetimeMs - leftMs < 1_000) return;
  throw refused(
    `the CA certificate expires in ${formatRoughDuration(leftMs)}`,
    "Use a shorter lifetime, or renew the CA first: duckctl tls renew --authority",
  );
}

async function signAuthority(
  name: JsonName,
  keys: webcrypto.CryptoKeyPair,
  { wallMs, lifetimeMs = AUTHORITY_LIFETIME_MS }: Omit<AuthorityRequest, "cluster">,
): Promise<string> {
  const extensions: Extension[] = [
    new BasicConstraintsExtension(true, 0, true),
    new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
    await SubjectKeyIdentifierExtension.create(keys.publicKey),
  ];
  const certificate = await X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber(),
    name,
    notBefore: new Date(wallMs - BACKDATED_MS),
    notAfter: new Date(wallMs + lifetimeMs),
    signingAlgorithm: SIGNATURE_ALGORITHM,
    keys,
    extensions,
  });
  return pemOf(certificate);
}

async function openAuthority({ cert, key }: KeyPair): Promise<{
  certificate: X509Certificate;
  signingKey: webcrypto.CryptoKey;
}> {
  try {
    const privateKey = createPrivateKey(key);
    const der = privateKey.export({ type: "pkcs8", format: "der" });
    const signingKey = await webcrypto.subtle.importKey("pkcs8", der, algorithmOf(privateKey), false, [
      "sign",
    ]);
    return { certificate: new X509Certificate(signingAuthority({ cert, key }).x509.toString()), signingKey };
  } catch (cause) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      "Cannot issue a certificate: the CA certificate or key is corrupt, or is not EC P-256, P-384, P-521, RSA or Ed25519",
      { cause, hint: "Restore ca.crt and ca.key from your backup" },
    );
  }
}

function algorithmOf(key: KeyObject) {
  if (key.asymmetricKeyType === "rsa") return { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" };
  if (key.asymmetricKeyType === "ed25519") return { name: "Ed25519" };
  return { name: "ECDSA", namedCurve: key.export({ format: "jwk" }).crv };
}

function altNames({ identity, names = [identity.name], hosts }: LeafNames): JsonGeneralName[] {
  return [
    ...names.map((name): JsonGeneralName => ({ type: "url", value: identityUri({ ...identity, name }) })),
    ...[...new Set(hosts)].map((value): JsonGeneralName => ({
      type: isIP(value) === 0 ? "dns" : "ip",
      value,
    })),
  ];
}

/** 128 random bits, positive (RFC 5280, section 4.1.2.2). */
function serialNumber(): string {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return bytes.toString("hex");
}

function exportKey(key: webcrypto.CryptoKey): string {
  return KeyObject.from(key).export({ type: "pkcs8", format: "pem" }) as string;
}

function pemOf(certificate: X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}
