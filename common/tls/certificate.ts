import { X509Certificate, hash } from "node:crypto";
import ipaddr from "ipaddr.js";
import { ClusterduckError } from "../errors.js";
import { describeIdentity, identityOfUris } from "./identity.js";
import type { TlsIdentity } from "./identity.js";

/** What we read of a certificate. */
export type Certificate = {
  /** Null: none of ours, or a certificate authority. */
  readonly identity: TlsIdentity | null;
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
 * The certificates of a PEM text, in its order; what stands around them is passed over.
 * @param source Where the text comes from, for the message.
 * @throws ClusterduckError CONFIG_INVALID when there is none, or one cannot be read.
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
      throw new ClusterduckError(
        "CONFIG_INVALID",
        `Cannot use ${source}: it contains a corrupt certificate`,
        {
          cause,
        },
      );
    }
  };
  return [parse(first), ...others.map(parse)];
}

/** Those that were shown lately: one connection asks for the same five times, and OpenSSL 3 is slow to read one. */
const shown = new Map<string, Certificate>();
const SHOWN_MAX = 256;

/** The one that the other end of a connection has shown. @param raw DER. */
export function shownCertificate(raw: Buffer): Certificate {
  const key = hash("sha256", raw);
  const certificate = shown.get(key) ?? readCertificate(new X509Certificate(raw));
  if (shown.size >= SHOWN_MAX) shown.clear();
  shown.set(key, certificate);
  return certificate;
}

/** Strangers show what they like, and OpenSSL passes it on: names that are empty, addresses and dates that are none. */
export function readCertificate(x509: X509Certificate): Certificate {
  const { subject = "", issuer = "" } = x509 as Partial<X509Certificate>;
  const names = splitAltNames(x509.subjectAltName ?? "");
  const of = (kind: string): readonly string[] =>
    names.filter((each) => each.kind === kind).map(({ value }) => value);
  const uris = of("URI");
  return {
    identity: x509.ca ? null : identityOfUris(uris),
    commonName: /^CN=(.*)$/m.exec(subject)?.[1] ?? "",
    hosts: names.flatMap(({ kind, value }) =>
      kind === "DNS"
        ? [value]
        : kind === "IP Address" && ipaddr.isValid(value)
          ? [ipaddr.parse(value).toString()]
          : [],
    ),
    uris,
    notBeforeMs: Date.parse(x509.validFrom) || 0,
    // NaN would never be over.
    notAfterMs: Date.parse(x509.validTo) || 0,
    fingerprint: x509.fingerprint256.replaceAll(":", "").toLowerCase(),
    issuer: /^CN=(.*)$/m.exec(issuer)?.[1] ?? issuer.replaceAll("\n", ", "),
    isAuthority: x509.ca,
    x509,
  };
}

/** Whose it is, in words: `agent "a1"`, or what stands in its subject. */
export function describeCertificate(certificate: Pick<Certificate, "identity" | "commonName">): string {
  const { identity, commonName } = certificate;
  return identity === null ? JSON.stringify(commonName) : describeIdentity(identity);
}

/** Whether a way of signatures leads from a certificate over `between` to one of `authorities`. */
export function isSignedBy(
  certificate: Certificate,
  authorities: readonly Certificate[],
  between: readonly Certificate[] = [],
): boolean {
  const isIssuer = (issuer: Certificate): boolean =>
    certificate.x509.checkIssued(issuer.x509) && certificate.x509.verify(issuer.x509.publicKey);
  if (authorities.some(isIssuer)) return true;
  return between.some(
    (issuer) =>
      issuer.isAuthority &&
      isIssuer(issuer) &&
      isSignedBy(
        issuer,
        authorities,
        between.filter((each) => each !== issuer),
      ),
  );
}

/** Its holder made it: it proves nothing, but that who shows it has its key. */
export function isOwnMade({ x509 }: Pick<Certificate, "x509">): boolean {
  try {
    // Not checkIssued(), which also asks whether it may sign others.
    return x509.issuer === x509.subject && x509.verify(x509.publicKey);
  } catch {
    // Its key is none.
    return false;
  }
}

export type Validity = "valid" | "notYetValid" | "expired";

export function validityAt(
  { notBeforeMs, notAfterMs }: Pick<Certificate, "notBeforeMs" | "notAfterMs">,
  wallMs: number,
): Validity {
  if (wallMs < notBeforeMs) return "notYetValid";
  return wallMs > notAfterMs ? "expired" : "valid";
}

/** Node writes `DNS:a, IP Address:10.0.0.1, URI:x`, and a value with unusual characters as a JSON string. */
function splitAltNames(text: string): readonly { readonly kind: string; readonly value: string }[] {
  const pattern = /([A-Za-z ]+):("(?:[^"\\]|\\.)*"|[^,]*)(?:, |$)/y;
  const names: { kind: string; value: string }[] = [];
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
    const [, kind = "", written = ""] = match;
    names.push({ kind, value: written.startsWith('"') ? (JSON.parse(written) as string) : written });
    if (pattern.lastIndex >= text.length) break;
  }
  return names;
}
