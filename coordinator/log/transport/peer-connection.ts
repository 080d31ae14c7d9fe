import { jitteredBackoffMs } from "../../../common/async/backoff.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import type { GrpcClient } from "../../../common/grpc/client.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Random } from "../../../common/async/random.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { untilAborted, withAnySignal } from "../../../common/async/any-signal.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { coordinatorIdOf } from "../raft-id.js";
import type { RaftMessage } from "../raft/message.js";
import type { MemberProblem } from "../replicated-log.js";
import { refusalOf, verifySender, wrongAddressHint } from "./peer-auth.js";
import type { LocalIdentity } from "./peer-auth.js";
import { decodeEnvelope, MAX_FRAME_BYTES } from "./codec.js";
import type { ReceivedEnvelope } from "./codec.js";
import type { Peer } from "./peer-transport.js";
import { SendQueue } from "./send-queue.js";
import { sendSnapshotOnce } from "./snapshot-transfer.js";
import type { OutgoingSnapshot } from "./snapshot-transfer.js";
import type { OutgoingFrame } from "./send-queue.js";

/** The options shared by all outbound connections of a member. */
export type PeerConnectionOptions = {
  readonly own: LocalIdentity;
  /** Proves membership to a peer that does not know this member yet. */
  readonly membershipProof: () => Uint8Array;
  readonly tls: TlsSource | null;
  /** If a ping is unanswered for this long, messages take the stream that the peer has opened. */
  readonly pingTimeoutMs: number;
  /** The connection then stays open for this long. */
  readonly overdueGraceMs: () => number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onEnvelope: (envelope: ReceivedEnvelope) => void;
  readonly onUnreachable: (peer: string) => void;
  readonly onDisconnected: (peer: string) => void;
};

type StreamControls = {
  readonly ended: AbortController;
  /** Ends the stream that this one replaces. */
  readonly replaced: AbortController | undefined;
  readonly onOutdated: () => void;
};

/** The backoff is short because attempts are cheap and a restarted peer should rejoin quickly. */
const RECONNECT_BACKOFF = { firstMs: 50, maxMs: 1_000, jitter: [0.5, 1] } as const;
/**
 * Each attempt resolves the peer's name again. A cached name may lead to an address that drops packets, so most
 * attempts give up early. The others have the default timeout, for a slow resolver or network.
 */
const SHORT_ATTEMPT = { connectMs: 1_500, handshakeMs: 5_000 } as const;
const LONG_ATTEMPT_EVERY = 5;
/**
 * An idle log's heartbeats are further apart than the ping timeout, and it pings rarely. Messages that follow each other
 * more closely mean work or retries, so the connection is then pinged once per timeout.
 */
const PING = { idleMs: 5_000, burstShare: 0.8, afterMs: 80 } as const;
/** Attempts per snapshot transfer before the failure is reported to the core, which may start another. */
const SNAPSHOT_ATTEMPTS = 3;

/** The outbound stream to one peer. It reconnects with backoff until it is closed. */
export class PeerConnection {
  readonly #options: PeerConnectionOptions;
  readonly #peer: Peer;
  readonly queue: SendQueue;
  readonly #abort = new AbortController();
  readonly #running: Promise<void>;
  #skipBackoff = new AbortController();
  /** Aborted when a newer stream starts to send, because the queue allows only one reader. */
  #sending = new AbortController();
  #isConnected = false;
  #isOverdue = false;
  #client: GrpcClient<typeof RaftService> | null = null;
  /** When the last message was sent, and the first of its burst. */
  #sent = { lastMs: -Infinity, firstMs: -Infinity };
  #ping = { sentMs: -Infinity, isAnswered: true };
  #refusal: MemberProblem | null = null;
  #failures = 0;
  #problem: string | null = null;

  constructor(options: PeerConnectionOptions, peer: Peer) {
    this.#options = options;
    this.queue = new SendQueue(options.clock);
    this.#peer = peer;
    this.#running = this.#run();
  }

  get address(): string {
    return this.#peer.address;
  }

  get isConnected(): boolean {
    return this.#isConnected;
  }

  /** Whether the stream is connected, and no ping is overdue. */
  get isResponsive(): boolean {
    return this.#isConnected && !this.#isOverdue;
  }

  get problem(): string | null {
    return this.#problem;
  }

  /** Why one side rejected the other, which only an operator can resolve. Otherwise null. */
  get refusal(): MemberProblem | null {
    return this.#refusal;
  }

  /** Returns false if the message was dropped. */
  send(message: RaftMessage): boolean {
    const { clock, pingTimeoutMs } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#sent.lastMs > PING.burstShare * pingTimeoutMs) this.#sent.firstMs = nowMs;
    this.#sent.lastMs = nowMs;
    if (nowMs - this.#sent.firstMs >= PING.afterMs && nowMs - this.#ping.sentMs >= pingTimeoutMs) {
      this.#ping = { sentMs: nowMs, isAnswered: false };
      this.#client?.ping();
    }
    return this.queue.push(message);
  }

  /** Whether the ping of a burst has had no response for longer than usual. */
  get isInDoubt(): boolean {
    return !this.#ping.isAnswered && this.#options.clock.monotonicMs() - this.#ping.sentMs >= PING.afterMs;
  }

  /** Skips the current backoff, because the peer is known to be up. */
  reconnectNow(): void {
    this.#skipBackoff.abort();
  }

  async sendSnapshot(snapshot: OutgoingSnapshot): Promise<boolean> {
    const { signal } = this.#abort;
    const { clock, logger } = this.#options;
    for (let attempt = 1; attempt <= SNAPSHOT_ATTEMPTS && !signal.aborted; attempt++) {
      let client: GrpcClient<typeof RaftService> | null = null;
      try {
        // Use a separate connection, so that heartbeats do not queue behind snapshot chunks.
        client = this.#connect();
        return await sendSnapshotOnce(client.call, snapshot, { signal });
      } catch (thrown) {
        if (signal.aborted) return false;
        const { id } = this.#peer;
        logger.warn("raft.snapshot_interrupted", { to: id, attempt, error: messageOf(thrown) });
      } finally {
        client?.close();
      }
      await clock.sleep(RECONNECT_BACKOFF.maxMs, signal);
    }
    return false;
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.#running;
  }

  /** @throws ClusterduckError INVALID_ARGUMENT for an invalid address, which may have come from a peer. */
  #connect(onOverdue: (isOverdue: boolean) => void = () => undefined): GrpcClient<typeof RaftService> {
    const { tls, pingTimeoutMs, overdueGraceMs } = this.#options;
    const messageBytesMax = MAX_FRAME_BYTES;
    const { id, address } = this.#peer;
    // `member` verifies the server's certificate, since the server sends messages and receives snapshots.
    const member = coordinatorIdOf(id);
    const isShort = this.#failures % LONG_ATTEMPT_EVERY !== 0;
    const timeouts = isShort && !this.#isConnected ? SHORT_ATTEMPT : {};
    const pings = { keepaliveMs: PING.idleMs, pingTimeoutMs, overdueGraceMs, onOverdue };
    return createGrpcClient(RaftService, address, { tls, messageBytesMax, member, ...pings, ...timeouts });
  }

  async #run(): Promise<void> {
    const { clock, random, onUnreachable, onDisconnected } = this.#options;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      const problem = await this.#exchange();
      const wasConnected = this.#isConnected;
      this.#failures = wasConnected ? 1 : this.#failures + 1;
      this.#isConnected = false;
      this.queue.clear();
      if (signal.aborted) return;
      this.#reportProblem(problem);
      if (wasConnected) onDisconnected(this.#peer.id);
      onUnreachable(this.#peer.id);
      this.#skipBackoff = new AbortController();
      const backoffMs = jitteredBackoffMs(RECONNECT_BACKOFF, this.#failures, random);
      await withAnySignal([signal, this.#skipBackoff.signal], (either) => clock.sleep(backoffMs, either));
    }
  }

  /**
   * Runs a stream until it closes, and returns the reason. After a certificate has changed, a new stream takes over
   * while the old one is still open, because a follower reacts to the loss of the leader's stream with an election.
   */
  async #exchange(): Promise<ClusterduckError> {
    let replaced: AbortController | undefined;
    for (;;) {
      const ended = new AbortController();
      const problem = await new Promise<ClusterduckError | null>((resolve) => {
        void this.#stream({ ended, replaced, onOutdated: () => resolve(null) }).then(resolve);
      });
      if (problem !== null) return problem;
      replaced = ended;
    }
  }

  async #stream({ ended, replaced, onOutdated }: StreamControls): Promise<ClusterduckError> {
    const { own, onEnvelope } = this.#options;
    return withAnySignal([this.#abort.signal, ended.signal], async (signal) => {
      let client: GrpcClient<typeof RaftService> | null = null;
      let isConfirmed = false;
      try {
        client = this.#connect((isOverdue) => {
          if (isConfirmed) this.#onPing(isOverdue);
        });
        for await (const { envelope } of client.call.exchange(this.#frames(signal), { signal })) {
          const received = decodeEnvelope(envelope);
          // The peer's certificate was already verified in the TLS handshake.
          verifySender(own, received, null);
          if (received.from !== this.#peer.id) throw this.#wrongPeerError(received.from);
          if (!isConfirmed) {
            isConfirmed = true;
            this.#client = client;
            this.#onConnected();
            replaced?.abort();
            void untilAborted(client.outdated).then(onOutdated);
          }
          onEnvelope(received);
        }
        return new ClusterduckError("UNREACHABLE", `The stream to ${this.#peer.address} was closed`);
      } catch (thrown) {
        if (thrown instanceof ClusterduckError) return thrown;
        return new ClusterduckError("UNREACHABLE", messageOf(thrown), { cause: thrown });
      } finally {
        ended.abort();
        replaced?.abort();
        client?.close();
      }
    });
  }

  async *#frames(signal: AbortSignal): AsyncGenerator<OutgoingFrame> {
    const { own, membershipProof } = this.#options;
    this.#sending.abort();
    this.#sending = new AbortController();
    const sending = AbortSignal.any([signal, this.#sending.signal]);
    yield* this.queue.frames(own, this.#peer.id, sending, membershipProof());
    // Returning would close the stream, possibly before the peer has accepted its replacement.
    await untilAborted(signal);
  }

  #onPing(isOverdue: boolean): void {
    this.#isOverdue = isOverdue;
    this.#ping.isAnswered ||= !isOverdue;
    if (!isOverdue) return;
    const { logger, pingTimeoutMs } = this.#options;
    const { id, address } = this.#peer;
    const problem = `no keepalive response within ${pingTimeoutMs} ms`;
    logger.warn("raft.peer_slow", { peer: id, address, problem });
  }

  #onConnected(): void {
    this.#isOverdue = false;
    if (this.#isConnected) return;
    this.#isConnected = true;
    this.#refusal = null;
    this.#problem = null;
    this.#options.logger.info("raft.peer_connected", { peer: this.#peer.id, address: this.#peer.address });
  }

  /** Logs a problem when it changes, not on every attempt. */
  #reportProblem(error: ClusterduckError): void {
    this.#refusal = refusalOf(error, this.#peer);
    const { message, hint } = this.#refusal ?? error;
    const problem = hint === undefined ? message : `${message}. ${hint}`;
    if (problem === this.#problem) return;
    this.#problem = problem;
    const { id, address } = this.#peer;
    this.#options.logger.warn("raft.peer_unreachable", { peer: id, address, problem });
  }

  #wrongPeerError(found: string): ClusterduckError {
    const { id, address } = this.#peer;
    return new ClusterduckError("CONFLICT", `${address} belongs to coordinator "${found}", not to "${id}"`, {
      hint: wrongAddressHint(id),
    });
  }
}
