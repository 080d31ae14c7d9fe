import { createHmac, timingSafeEqual } from "node:crypto";
import { ClusterduckError, tryOr } from "../errors.js";
import { isSelfSigned, isSignedBy, parseCertificates } from "../tls/certificate.js";
import type { TlsSource } from "../tls/source.js";

/** A signed secret that lets one coordinator join once, or lets agents join. */
export type JoinToken = {
  /** Identifies the token, so that the coordinators can record its use. */
  readonly id: string;
  /** The id of the coordinator that may join. Empty in a token for agents. */
  readonly coordinatorId: string;
  /** The ID of the installation (the coordinator tier), not of a cluster of nodes. */
  readonly clusterId: string;
  /** The SHA-256 fingerprint of the coordinators' CA certificate. Empty without TLS. */
  readonly authority: string;
  /** Unix milliseconds. */
  readonly expiresAtMs: number;
};

const PREFIX = "duckjoin1";
/** Limits untrusted input. A real token has a few hundred characters. */
const TOKEN_CHARS_MAX = 4 * 1024;

/** Encodes and signs a token. The result needs no shell quoting. */
export function signJoinToken(token: JoinToken, secret: string): string {
  const { id, coordinatorId, clusterId, authority, expiresAtMs } = token;
  const content = JSON.stringify([id, coordinatorId, clusterId, authority, expiresAtMs]);
  const body = `${PREFIX}.${Buffer.from(content).toString("base64url")}`;
  return `${body}.${sign(body, secret)}`;
}

/** The fingerprint that a join token pins: that of the CA that signed this coordinator. Empty without TLS. */
export function caFingerprintOf(tls: TlsSource | null): string {
  if (tls === null) return "";
  const { cert, authorities } = tls.material;
  const [own, ...intermediates] = parseCertificates(cert, "the coordinator's certificate");
  const [root] = authorities
    .filter(
      (each) =>
        isSelfSigned(each) &&
        isSignedBy(own, [each], [...intermediates, ...authorities.filter((ca) => !isSelfSigned(ca))]),
    )
    .sort((left, right) => right.notAfterMs - left.notAfterMs);
  return (root ?? authorities[0])?.fingerprint ?? "";
}

/** Whether the CA that a token pins is among the trusted ones. */
export function trustsPinnedCa(tls: TlsSource | null, fingerprint: string): boolean {
  return tls?.material.authorities.some((each) => each.fingerprint === fingerprint) ?? fingerprint === "";
}

/** Whether the text looks like an encoded token, as opposed to a token's ID. */
export function isJoinToken(text: string): boolean {
  return text.trim().startsWith(`${PREFIX}.`);
}

/** Decodes a token without verifying it. @throws ClusterduckError INVALID_ARGUMENT */
export function decodeJoinToken(text: string): JoinToken {
  const [prefix, content, signature, ...rest] = text.slice(0, TOKEN_CHARS_MAX).trim().split(".");
  const fields = prefix === PREFIX && rest.length === 0 ? parse(content ?? "") : null;
  if (fields === null || signature === undefined) {
    throw new ClusterduckError("INVALID_ARGUMENT", "Invalid join token: it is incomplete or malformed", {
      hint: "Copy the whole token, or create a new one: duckctl agents add (for an agent), duckctl tokens create ID (for a coordinator)",
    });
  }
  return fields;
}

/**
 * Decodes a token and checks its signature and expiry. Previous use is checked against the replicated state.
 * @throws ClusterduckError INVALID_ARGUMENT, NOT_ADMITTED
 */
export function verifyJoinToken(text: string, secret: string, nowMs: number): JoinToken {
  const token = decodeJoinToken(text);
  const dotIndex = text.trim().lastIndexOf(".");
  const expected = Buffer.from(sign(text.trim().slice(0, dotIndex), secret));
  const given = Buffer.from(text.trim().slice(dotIndex + 1));
  const isSignatureValid =
    secret !== "" && given.length === expected.length && timingSafeEqual(given, expected);
  const hint = `Create a new token: ${createTokenCommand(token)}`;
  if (!isSignatureValid)
    throw new ClusterduckError("NOT_ADMITTED", "The join token was not issued by these coordinators", {
      hint,
    });
  if (token.expiresAtMs <= nowMs) {
    const expiry = new Date(token.expiresAtMs).toISOString();
    throw new ClusterduckError("NOT_ADMITTED", `The join token expired at ${expiry}`, { hint });
  }
  return token;
}

/** The duckctl command that creates this kind of token. */
export function createTokenCommand({ coordinatorId }: Pick<JoinToken, "coordinatorId">): string {
  return coordinatorId === "" ? "duckctl agents add" : `duckctl tokens create ${coordinatorId}`;
}

function sign(body: string, secret: string): string {
  return createHmac("sha256", secret).update(body).digest("base64url");
}

function parse(content: string): JoinToken | null {
  const fields = tryOr((): unknown => JSON.parse(Buffer.from(content, "base64url").toString("utf8")), null);
  if (!Array.isArray(fields)) return null;
  const [id, coordinatorId, clusterId, authority, expiresAtMs] = fields as readonly unknown[];
  const isComplete =
    typeof id === "string" &&
    typeof coordinatorId === "string" &&
    typeof clusterId === "string" &&
    typeof authority === "string" &&
    typeof expiresAtMs === "number";
  return isComplete ? { id, coordinatorId, clusterId, authority, expiresAtMs } : null;
}
