import { createHmac, randomBytes } from "node:crypto";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Clock } from "../../../common/async/clock.js";
import { FailureLimiter } from "../../../common/auth/failure-limiter.js";
import type { SecretConfig } from "../../../common/config/schema/values.js";
import { formatDuration } from "../../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { RefusalLog } from "../../../common/grpc/refusal-log.js";
import type { CallContext, CallOptions } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import { readSecretFile } from "../../../common/system/secret-file.js";
import {
  Challenges,
  verifyProof,
  NONCE_BYTES,
  passphraseKey,
  computeProof,
  GUESS_LIMITS,
} from "../../../common/tls/passphrase.js";
import type { PassphraseHandshake } from "../../../common/tls/passphrase.js";
import type { TlsSource } from "../../../common/tls/source.js";
import type {
  PassphraseConfirmation,
  PassphraseConfirmationSchema,
  PassphraseProof,
  PassphraseProofSchema,
} from "../../../proto/gen/clusterduck/v1/passphrase_pb.js";
import type { TierCalls } from "../member-clients.js";
import type { ErrorCode } from "../../../common/errors.js";

type TierPassphraseOptions = {
  readonly passphrase: SecretConfig | null;
  readonly tls: TlsSource | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

type ProofInit = MessageInitShape<typeof PassphraseProofSchema>;
type ConfirmationInit = MessageInitShape<typeof PassphraseConfirmationSchema>;

/** The proof for one call, and the check of its response. */
type PreparedProof = {
  readonly proof: ProofInit | undefined;
  /** @throws ClusterduckError NOT_ADMITTED unless the server proved that it knows the passphrase too. */
  readonly assertConfirmed: (confirmation: PassphraseConfirmation | undefined) => void;
};

export type PassphraseCaller = {
  /** The calling coordinator's ID. */
  readonly id: string;
  /** The request as a canonical text, which both sides compute and the proof covers. */
  readonly subject: string;
};

const HINT = "Give all coordinators the same passphrase: transports: [{type: raft, passphrase_file: PATH}]";

/**
 * Mutual challenge-response authentication with the tier's shared passphrase, for bootstrap and joins. Over TLS a proof
 * is bound to the server's certificate, so a man in the middle cannot relay it, even with a valid certificate.
 */
export class TierPassphrase {
  readonly #options: TierPassphraseOptions;
  /** The key derived from the passphrase. Null if there is no passphrase. */
  #key: Buffer | null = null;
  /** The text that `#key` was derived from. */
  #text: string | null = null;
  readonly #challenges = new Challenges(randomBytes);
  readonly #wrongProofs = new FailureLimiter(GUESS_LIMITS);
  readonly #refusals: RefusalLog;
  /** The fingerprints of this coordinator's current and earlier certificates: a connection may predate a renewal. */
  readonly #ownFingerprints = new Set<string>();

  private constructor(options: TierPassphraseOptions) {
    this.#options = options;
    this.#refusals = new RefusalLog(options.logger);
    const { tls } = options;
    this.#ownFingerprints.add(tls?.material.own.fingerprint ?? "");
    tls?.onChange((material) => this.#ownFingerprints.add(material.own.fingerprint));
  }

  /** @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID */
  static async open(options: TierPassphraseOptions): Promise<TierPassphrase> {
    const opened = new TierPassphrase(options);
    await opened.#load();
    return opened;
  }

  async #load(): Promise<void> {
    const { passphrase, tls } = this.#options;
    if (passphrase === null) return;
    const text =
      "text" in passphrase ? passphrase.text : await readSecretFile(passphrase.file, "passphrase_file");
    if (text === this.#text) return;
    this.#key = await passphraseKey(text, tls?.material.identity.cluster ?? "");
    this.#text = text;
  }

  /** After a Secret has changed, a new pod has only the new passphrase. An unusable file keeps the previous one. */
  async #reload(): Promise<void> {
    await this.#load().catch((error: unknown) =>
      this.#refusals.warn("passphrase_file", "tier.passphrase_not_reloaded", { message: messageOf(error) }),
    );
  }

  get isSet(): boolean {
    return this.#key !== null;
  }

  /** Derives a key that only a holder of both `key` and the passphrase has. Empty if either is missing. */
  bind(key: Uint8Array): Uint8Array {
    if (this.#key === null || key.length === 0) return new Uint8Array();
    return createHmac("sha256", key).update(this.#key).digest();
  }

  /** A single-use nonce for the caller's proof. Empty if there is no passphrase. */
  async challenge(): Promise<{ nonce: Uint8Array }> {
    await this.#reload();
    if (this.#key === null) return { nonce: new Uint8Array() };
    return { nonce: this.#challenges.make(this.#options.clock.monotonicMs()) };
  }

  /**
   * Verifies a caller's proof. Without a passphrase, every caller is admitted.
   * @returns This coordinator's own proof, for the response.
   * @throws ClusterduckError NOT_ADMITTED; OVERLOADED after too many wrong proofs.
   */
  admit(
    proof: PassphraseProof | undefined,
    caller: PassphraseCaller,
    context: Pick<CallContext, "caller" | "identity">,
  ): ConfirmationInit | undefined {
    const key = this.#key;
    if (key === null) return undefined;
    const refusal = (message: string, hint = HINT, code: ErrorCode = "NOT_ADMITTED"): ClusterduckError => {
      const fields = { coordinator: caller.id, from: context.caller, message };
      this.#refusals.warn(`${caller.id} ${message.slice(0, 60)}`, "tier.not_admitted", fields);
      return new ClusterduckError(code, message, hint);
    };
    const source = sourceOf(context);
    const nowMs = this.#options.clock.monotonicMs();
    const waitMs = this.#wrongProofs.waitMs(source, nowMs);
    if (waitMs > 0) {
      const wait = formatDuration(Math.ceil(waitMs / 1_000) * 1_000);
      throw refusal(
        `Too many wrong passphrases from ${source}: further attempts are blocked for ${wait}`,
        HINT,
        "OVERLOADED",
      );
    }
    if (proof === undefined) {
      throw refusal(`A passphrase is required, but coordinator "${caller.id}" has none`);
    }
    if (!this.#challenges.spend(proof.nonce, nowMs)) {
      const message = `Cannot verify the passphrase of coordinator "${caller.id}": the challenge has expired or was already used`;
      throw refusal(message, "Try again");
    }
    const handshake = (serverFingerprint: string): PassphraseHandshake => ({
      ...this.#handshake(caller, proof),
      serverFingerprint,
    });
    const fingerprint = [...this.#ownFingerprints].find((each) =>
      verifyProof(key, "joiner", handshake(each), proof.proof),
    );
    if (fingerprint !== undefined) return { proof: computeProof(key, "coordinator", handshake(fingerprint)) };
    this.#wrongProofs.add(source, nowMs);
    if (this.#ownFingerprints.has(proof.seenFingerprint))
      throw refusal(`Coordinator "${caller.id}" has the wrong passphrase`);
    const [own = ""] = this.#ownFingerprints;
    throw refusal(
      `Coordinator "${caller.id}" saw a certificate (SHA-256 ${abbreviate(proof.seenFingerprint)}) that is not this coordinator's (${abbreviate(own)}): the connection is intercepted`,
      "Check what listens at the address that it connected to. TLS must terminate at the coordinator, not at a proxy",
    );
  }

  /**
   * Fetches a challenge and computes the proof for one call. Does nothing without a passphrase.
   * @throws ClusterduckError NOT_ADMITTED if the server has no passphrase, or the call's error.
   */
  async prove(
    calls: TierCalls,
    address: string,
    caller: PassphraseCaller,
    options: CallOptions,
  ): Promise<PreparedProof> {
    await this.#reload();
    const key = this.#key;
    if (key === null) return { proof: undefined, assertConfirmed: () => undefined };
    const { nonce } = await calls.challenge({}, options);
    if (nonce.length === 0) {
      throw new ClusterduckError(
        "NOT_ADMITTED",
        `This coordinator has a passphrase, but the coordinator at ${address} has none`,
        HINT,
      );
    }
    const joinerNonce = randomBytes(NONCE_BYTES);
    const serverFingerprint = calls.serverFingerprint();
    const handshake = { ...this.#handshake(caller, { nonce, joinerNonce }), serverFingerprint };
    return {
      proof: {
        nonce,
        joinerNonce,
        proof: computeProof(key, "joiner", handshake),
        seenFingerprint: serverFingerprint,
      },
      assertConfirmed: (confirmation) => {
        if (verifyProof(key, "coordinator", handshake, confirmation?.proof ?? new Uint8Array())) return;
        throw new ClusterduckError(
          "NOT_ADMITTED",
          `The coordinator at ${address} did not prove that it knows the passphrase: it is not a member, or the connection is intercepted`,
          "Check the address, and any proxy that forwards connections to it",
        );
      },
    };
  }

  #handshake(
    { id, subject }: PassphraseCaller,
    { nonce, joinerNonce }: Pick<PassphraseProof, "nonce" | "joinerNonce">,
  ): Omit<PassphraseHandshake, "serverFingerprint"> {
    const cluster = this.#options.tls?.material.identity.cluster ?? "";
    return { joiner: { role: "member", name: id, cluster }, nonce, joinerNonce, subject };
  }
}

/** The key for counting wrong proofs: the certificate's name, or without TLS the host (ports change). */
function sourceOf({ caller, identity }: Pick<CallContext, "caller" | "identity">): string {
  return identity === null ? caller.replace(/:\d+$/, "") : `coordinator "${identity.name}"`;
}

function abbreviate(fingerprint: string): string {
  return fingerprint === "" ? "none" : `${fingerprint.slice(0, 16)}…`;
}
