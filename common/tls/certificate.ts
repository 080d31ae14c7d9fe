import { X509Certificate, hash } from "node:crypto";
import ipaddr from "ipaddr.js";
import { ClusterduckError, tryOr } from "../errors.js";
import { memoizeByObject } from "../memoize.js";
import { describeIdentity, holdersOf } from "./identity.js";
import type { Holders } from "./identity.js";

/** The parsed fields of an X.509 certificate. */
export type Certificate = Holders & {
  readonly commonName: string;
  /** DNS names and IP addresses, in the certificate's order. */
  readonly hosts: readonly string[];
  readonly uris: readonly string[];
  /** Milliseconds since the Unix epoch. */
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** SHA-256 over the whole certificate, 64 hexadecimal digits. */
  readonly fingerprint: string;
  readonly issuer: string;
  readonly isAuthority: boolean;
  readonly x509: X509Certificate;
};

const BLOCK = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;

/**
 * Parses all certificates of a PEM text, in order, and ignores other content. `source` names it in errors.
 * @throws ClusterduckError CONFIG_INVALID if there is none, or one is corrupt.
 */
export function parseCertificates(pem: string, source: string): readonly [Certificate, ...Certificate[]] {
  const [first, ...others] = pem.match(BLOCK) ?? [];
  if (first === undefined) {
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use ${source}: it contains no PEM certificate`, {
      hint: "A certificate starts with -----BEGIN CERTIFICATE-----; check that this is not the key file",
    });
  }
  const parse = (block: string): Certificate => {
    try {
      return readCertificate(new X509Certificate(block));
    } catch (cause) {
      const message = `Cannot use ${source}: it contains a corrupt certificate`;
      throw new ClusterduckError("CONFIG_INVALID", message, { cause });
    }
  };
  return [parse(first), ...others.map(parse)];
}

/** The certificates of a PEM text, without duplicates and without the private key that it may contain. */
export function publicPem(pem: string): string {
  return [...new Set(pem.match(BLOCK))].map((block) => `${block}\n`).join("");
}

/** Parsed certificates by hash. Parsing is slow in OpenSSL 3, and all connections have the same CA. */
const peerCache = new Map<string, Certificate>();
const PEER_CACHE_MAX = 256;

/** Parses a peer's DER certificate. Also cached by buffer, because more peers than `PEER_CACHE_MAX` can be connecting. */
export const parsePeerCertificate = memoizeByObject((raw: Buffer): Certificate => {
  const key = hash("sha256", raw);
  const certificate = peerCache.get(key) ?? readCertificate(new X509Certificate(raw));
  if (peerCache.size >= PEER_CACHE_MAX) peerCache.clear();
  peerCache.set(key, certificate);
  return certificate;
});

/** Extracts the fields. Tolerates the empty names and invalid addresses and dates that OpenSSL lets through. */
export function readCertificate(x509: X509Certificate): Certificate {
  const { subject = "", issuer = "" } = x509 as Partial<X509Certificate>;
  const names = splitAltNames(x509.subjectAltName ?? "");
  const valuesOf = (kind: string): readonly string[] =>
    names.filter((each) => each.kind === kind).map(({ value }) => value);
  const uris = valuesOf("URI");
  return {
    ...holdersOf(x509.ca ? [] : uris),
    commonName: /^CN=(.*)$/m.exec(subject)?.[1] ?? "",
    hosts: names.flatMap(({ kind, value }) => {
      if (kind === "DNS") return value;
      return kind === "IP Address" && ipaddr.isValid(value) ? ipaddr.parse(value).toString() : [];
    }),
    uris,
    notBeforeMs: Date.parse(x509.validFrom) || 0,
    // An invalid date counts as expired. NaN would never expire.
    notAfterMs: Date.parse(x509.validTo) || 0,
    fingerprint: x509.fingerprint256.replaceAll(":", "").toLowerCase(),
    issuer: /^CN=(.*)$/m.exec(issuer)?.[1] ?? issuer.replaceAll("\n", ", "),
    isAuthority: x509.ca,
    x509,
  };
}

/** The holder, for messages: `agent "a1"`, `agent "a1" (shared with 2 more)`, or else the common name. */
export function describeCertificate({ identity, names, commonName }: Certificate): string {
  if (identity === null) return JSON.stringify(commonName);
  return `${describeIdentity(identity)}${names.length > 1 ? ` (shared with ${names.length - 1} more)` : ""}`;
}

/** Whether the certificate chains to one of `authorities`, directly or through `intermediates`. */
export function isSignedBy(
  certificate: Certificate,
  authorities: readonly Certificate[],
  intermediates: readonly Certificate[] = [],
): boolean {
  const isIssuer = (issuer: Certificate): boolean =>
    certificate.x509.checkIssued(issuer.x509) && certificate.x509.verify(issuer.x509.publicKey);
  if (authorities.some(isIssuer)) return true;
  return intermediates.some((issuer) => {
    const others = intermediates.filter((each) => each !== issuer);
    return issuer.isAuthority && isIssuer(issuer) && isSignedBy(issuer, authorities, others);
  });
}

export function isSelfSigned({ x509 }: Pick<Certificate, "x509">): boolean {
  // Not checkIssued(), which also requires the right to sign certificates. An invalid public key throws.
  return tryOr(() => x509.issuer === x509.subject && x509.verify(x509.publicKey), false);
}

export type Validity = "valid" | "notYetValid" | "expired";

export function validityAt(
  { notBeforeMs, notAfterMs }: Pick<Certificate, "notBeforeMs" | "notAfterMs">,
  wallMs: number,
): Validity {
  if (wallMs < notBeforeMs) return "notYetValid";
  return wallMs > notAfterMs ? "expired" : "valid";
}

/** Node.js writes `DNS:a, IP Address:10.0.0.1, URI:x`, and a value with unusual characters as a JSON string. */
function splitAltNames(text: string): readonly { readonly kind: string; readonly value: string }[] {
  const pattern = /([A-Za-z ]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/gy;
  return [...text.matchAll(pattern)].map(([, kind = "", raw = ""]) => ({
    kind,
    value: raw.startsWith('"') ? (JSON.parse(raw) as string) : raw,
  }));
}
