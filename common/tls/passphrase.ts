import { createHmac, scrypt, timingSafeEqual } from "node:crypto";
import { ClusterduckError } from "../errors.js";
import { counted } from "../text/plural.js";
import type { TlsIdentity } from "./identity.js";

/*
 * Challenge-response authentication with a shared passphrase. Each side sends an HMAC over both nonces and the
 * coordinator's certificate as it saw it. A man in the middle presents another certificate, so it cannot relay or
 * replay a proof. It can still guess offline, so the key is derived with scrypt and short passphrases are refused.
 */

export const NONCE_BYTES = 32;
const KEY_BYTES = 32;
/** 32 MiB and a tenth of a second for each guess (RFC 7914: N = 2^15, r = 8, p = 1). */
const SCRYPT = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 } as const;
export const PASSPHRASE_LENGTH_MIN = 16;

/**
 * Derives the key, once at startup. The installation's name is the salt, so each one gets a different key.
 * @throws ClusterduckError CONFIG_INVALID if the passphrase is too short.
 */
export async function passphraseKey(passphrase: string, installation: string): Promise<Buffer> {
  if (passphrase.length < PASSPHRASE_LENGTH_MIN) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot use the passphrase: it has ${counted(passphrase.length, "character")}, expected at least ${PASSPHRASE_LENGTH_MIN}`,
      "Generate one: openssl rand -base64 24",
    );
  }
  const salt = `clusterduck passphrase ${installation}`;
  return new Promise((resolve, reject) => {
    scrypt(passphrase.normalize("NFC"), salt, KEY_BYTES, SCRYPT, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}

/** The values that a proof covers. */
export type PassphraseHandshake = {
  readonly joiner: TlsIdentity;
  readonly nonce: Uint8Array;
  readonly joinerNonce: Uint8Array;
  /** The hex SHA-256 of the coordinator's certificate, as this side sees it. */
  readonly serverFingerprint: string;
  /** The request, so that it cannot be altered in transit. */
  readonly subject: string;
};

/** The side that computes a proof. It is part of the HMAC, to prevent reflection attacks. */
export type Prover = "joiner" | "coordinator";

export function computeProof(key: Uint8Array, prover: Prover, handshake: PassphraseHandshake): Buffer {
  const { joiner, nonce, joinerNonce, serverFingerprint, subject } = handshake;
  const hmac = createHmac("sha256", key);
  const parts = [
    "clusterduck passphrase 1",
    prover,
    joiner.cluster,
    joiner.role,
    joiner.name,
    nonce,
    joinerNonce,
    serverFingerprint,
    subject,
  ];
  for (const part of parts) {
    const bytes = typeof part === "string" ? Buffer.from(part) : part;
    // Length prefixes keep the encoding unambiguous.
    const length = Buffer.alloc(4);
    length.writeUInt32BE(bytes.length);
    hmac.update(length).update(bytes);
  }
  return hmac.digest();
}

/** Checks the other side's proof in constant time. */
export function verifyProof(
  key: Uint8Array,
  prover: Prover,
  handshake: PassphraseHandshake,
  proof: Uint8Array,
): boolean {
  const hasFullNonces =
    handshake.nonce.length === NONCE_BYTES && handshake.joinerNonce.length === NONCE_BYTES;
  const expected = computeProof(key, prover, handshake);
  return hasFullNonces && proof.length === expected.length && timingSafeEqual(expected, proof);
}

const CHALLENGE_TTL_MS = 30_000;
/** Beyond this number, the oldest challenge is evicted. */
const CHALLENGES_MAX = 1_000;

/** The nonces that a coordinator has issued. Each can be used once, even if its proof is wrong. */
export class Challenges {
  readonly #randomBytes: (count: number) => Uint8Array;
  /** Creation times by nonce, oldest first. */
  readonly #createdAtMs = new Map<string, number>();

  constructor(randomBytes: (count: number) => Uint8Array) {
    this.#randomBytes = randomBytes;
  }

  make(nowMs: number): Uint8Array {
    for (const [oldest, createdAtMs] of this.#createdAtMs) {
      if (this.#createdAtMs.size < CHALLENGES_MAX && nowMs - createdAtMs <= CHALLENGE_TTL_MS) break;
      this.#createdAtMs.delete(oldest);
    }
    const nonce = this.#randomBytes(NONCE_BYTES);
    this.#createdAtMs.set(Buffer.from(nonce).toString("hex"), nowMs);
    return nonce;
  }

  /** Consumes a nonce, and returns whether it was outstanding and unexpired. */
  spend(nonce: Uint8Array, nowMs: number): boolean {
    const key = Buffer.from(nonce).toString("hex");
    const createdAtMs = this.#createdAtMs.get(key);
    this.#createdAtMs.delete(key);
    return createdAtMs !== undefined && nowMs - createdAtMs <= CHALLENGE_TTL_MS;
  }
}

/** Wrong proofs per minute. */
export const GUESS_LIMITS = { perSource: 5, total: 60 };
