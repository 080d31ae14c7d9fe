import type { Clock } from "../../../common/async/clock.js";
import { RefusalLog } from "../../../common/grpc/refusal-log.js";
import { bindService } from "../../../common/grpc/service.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Random } from "../../../common/async/random.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { ExchangeRequest } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { coordinatorIdOf } from "../raft-id.js";
import type { RaftMessage, MessageOf } from "../raft/message.js";
import { IncarnationMismatch, RefusedPeers } from "./peer-auth.js";
import type { LocalIdentity, MemberRoster } from "./peer-auth.js";
import { NO_PROOF } from "./codec.js";
import { InboundStream } from "./inbound-stream.js";
import { PeerConnection } from "./peer-connection.js";
import type { PeerConnectionOptions } from "./peer-connection.js";
import type { Peer, PeerLink, PeerTransport, SnapshotContent, TransportHandler } from "./peer-transport.js";
import { SnapshotReceiver } from "./snapshot-transfer.js";
import type { OutgoingFrame } from "./send-queue.js";

export type GrpcTransportOptions = LocalIdentity & {
  /** Null disables TLS, which the server allows only on loopback. */
  readonly tls: TlsSource | null;
  /** The log's `RaftTiming.electionMs`. A connection outlasts a stall of this length. */
  readonly electionMs: number;
  /** See `RaftCore.setPatience`. Default: 1. */
  readonly patience?: () => number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
};

export type GrpcTransport = PeerTransport & {
  /** The service to register with this member's gRPC server. */
  readonly service: BoundService;
  /** Whether a peer has reached this member at its address since it started. */
  readonly hasAcceptedStream: boolean;
  /** Restricts inbound streams to members. Call it before the server starts: the default accepts any peer. */
  restrictTo(roster: MemberRoster): void;
};

const ALLOW_ALL: MemberRoster = { isMember: () => true, isRemoved: () => false, proofFor: () => NO_PROOF };

/** With a shorter timeout, a busy host would look like a dead connection. */
const PING_TIMEOUT_MIN_MS = 250;
/** How long the connection to a removed member stays open, so that it can learn of its removal. */
const LINGER_MS = 10_000;

/**
 * The Raft transport over gRPC. Each member opens a bidirectional stream to every known peer. It sends on its own
 * stream while that is responsive, and otherwise on the stream that the peer opened.
 */
export function createGrpcTransport(options: GrpcTransportOptions): GrpcTransport {
  return new Transport(options);
}

class Transport implements GrpcTransport {
  readonly service: BoundService;
  hasAcceptedStream = false;
  readonly #options: GrpcTransportOptions;
  readonly #connectionOptions: PeerConnectionOptions;
  readonly #connections = new Map<string, PeerConnection>();
  readonly #inbound = new Map<string, InboundStream>();
  readonly #receiver: SnapshotReceiver;
  readonly #refused: RefusedPeers;
  readonly #refusalLog: RefusalLog;
  /** For each removed peer, cancels the timer that closes its connection. */
  readonly #lingering = new Map<string, () => void>();
  readonly #closing = new Set<Promise<void>>();
  /** The unknown message kinds that have been logged, as "kind peer". */
  readonly #loggedKinds = new Set<string>();
  #handler: TransportHandler | null = null;
  #roster = ALLOW_ALL;
  #isClosed = false;

  constructor(options: GrpcTransportOptions) {
    this.#options = options;
    const { memberId, clusterId, incarnation = "" } = options;
    const own = { memberId, clusterId, incarnation };
    this.#refused = new RefusedPeers(options);
    this.#refusalLog = new RefusalLog(options.logger);
    this.#connectionOptions = {
      ...options,
      own,
      membershipProof: () => this.#roster.proofFor(memberId),
      pingTimeoutMs: Math.max(PING_TIMEOUT_MIN_MS, options.electionMs / 2),
      // A peer that gets little CPU time needs several seconds for a new handshake, and cannot vote until then.
      overdueGraceMs: () => options.electionMs * (options.patience?.() ?? 1),
      onEnvelope: ({ from, messages, unknownKinds }) => {
        if (messages.length > 0) this.#handler?.onMessages(messages);
        if (unknownKinds.length > 0) this.#logUnknown(from, unknownKinds);
      },
      onUnreachable: (peer) => this.#handler?.onUnreachable(peer),
      onDisconnected: (peer) => this.#handler?.onDisconnected(peer),
    };
    this.#receiver = new SnapshotReceiver({
      own,
      roster: () => this.#roster,
      clock: options.clock,
      onSnapshot: async (message, data) => {
        if (this.#handler === null) throw notReadyError(own.memberId);
        await this.#handler.onSnapshot(message, data);
      },
    });
    this.service = bindService(
      RaftService,
      {
        exchange: (requests, context) => this.#accept(requests, context),
        installSnapshot: (requests, context) => this.#receiver.receive(requests, context),
      },
      ["member"],
    );
  }

  restrictTo(roster: MemberRoster): void {
    this.#roster = roster;
  }

  start(handler: TransportHandler): void {
    this.#handler = handler;
  }

  setPeers(peers: readonly Peer[]): void {
    if (this.#isClosed) return;
    const peersById = new Map(peers.map((peer) => [peer.id, peer]));
    const coordinatorIds = new Set(peers.map(({ id }) => coordinatorIdOf(id)));
    for (const [id, connection] of this.#connections) {
      const peer = peersById.get(id);
      // The address of a coordinator that has rejoined would only reject its former Raft ID.
      if (!coordinatorIds.has(coordinatorIdOf(id))) this.#closeAfterLinger(id, connection);
      else if (peer?.address !== connection.address) this.#drop(id, connection);
    }
    for (const peer of peers) {
      this.#lingering.get(peer.id)?.();
      this.#lingering.delete(peer.id);
      if (this.#connections.has(peer.id) || peer.address === "") continue;
      if (coordinatorIdOf(peer.id) === coordinatorIdOf(this.#options.memberId)) continue;
      this.#connections.set(peer.id, new PeerConnection(this.#connectionOptions, peer));
    }
  }

  send(messages: readonly RaftMessage[]): void {
    const droppedPeers = new Set<string>();
    for (const message of messages) {
      if (!this.#send(message)) droppedPeers.add(message.to);
    }
    // Deferred, so that the handler is not re-entered while it is sending.
    for (const peer of droppedPeers) setImmediate(() => this.#handler?.onUnreachable(peer));
  }

  async sendSnapshot(message: MessageOf<"installSnapshot">, content: SnapshotContent): Promise<boolean> {
    const connection = this.#connections.get(message.to);
    if (connection === undefined) return false;
    const { own, membershipProof } = this.#connectionOptions;
    return connection.sendSnapshot({ ...own, membershipProof: membershipProof(), message, ...content });
  }

  links(): readonly PeerLink[] {
    const refused = this.#refused.problems();
    const ids = new Set([...this.#connections.keys(), ...this.#inbound.keys(), ...refused.keys()]);
    return [...ids].sort().map((id) => {
      const connection = this.#connections.get(id);
      const inbound = this.#inbound.get(id);
      const refusal = connection?.refusal ?? refused.get(id) ?? null;
      return {
        id,
        isConnected: connection?.isConnected === true || inbound !== undefined,
        problem: connection?.problem ?? (refusal && `${refusal.message}. ${refusal.hint}`),
        refusal,
        droppedMessages: (connection?.queue.dropped ?? 0) + (inbound?.queue.dropped ?? 0),
      };
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#handler = null;
    for (const cancel of this.#lingering.values()) cancel();
    this.#lingering.clear();
    for (const stream of this.#inbound.values()) stream.end();
    this.#receiver.close();
    for (const [id, connection] of this.#connections) this.#drop(id, connection);
    await Promise.all(this.#closing);
  }

  #send(message: RaftMessage): boolean {
    const connection = this.#connections.get(message.to);
    const inbound = this.#inbound.get(message.to);
    if (inbound !== undefined && connection?.isResponsive !== true) return inbound.queue.push(message);
    // The election timeout may end before the ping's does. Raft tolerates duplicates.
    if (connection?.isInDoubt === true && message.kind.startsWith("heartbeat")) inbound?.queue.push(message);
    return connection?.send(message) ?? false;
  }

  async *#accept(
    requests: AsyncIterable<ExchangeRequest>,
    context: CallContext,
  ): AsyncGenerator<OutgoingFrame> {
    const { own } = this.#connectionOptions;
    if (this.#handler === null) throw notReadyError(own.memberId);
    const roster = this.#roster;
    const accepting = InboundStream.accept(requests, { ...this.#connectionOptions, roster, context });
    const stream = await accepting.catch((thrown: unknown) => {
      if (thrown instanceof IncarnationMismatch) this.#refused.record(thrown);
      else if (thrown instanceof ClusterduckError && thrown.code === "PERMISSION_DENIED")
        this.#refusalLog.warn(thrown.message, "raft.outsider_refused", {
          from: context.caller,
          error: thrown,
        });
      throw thrown;
    });
    if (stream === null) return;
    this.hasAcceptedStream = true;
    this.#inbound.get(stream.peer)?.end();
    this.#inbound.set(stream.peer, stream);
    this.#connections.get(stream.peer)?.reconnectNow();
    try {
      yield* stream.responses();
    } finally {
      stream.end();
      // A newer stream from the same peer may have replaced this one.
      if (this.#inbound.get(stream.peer) === stream) {
        this.#inbound.delete(stream.peer);
        this.#handler?.onDisconnected(stream.peer);
      }
    }
  }

  /** Logs each kind of skipped message only once, because a newer peer keeps sending it. */
  #logUnknown(peer: string, kinds: readonly number[]): void {
    for (const kind of kinds) {
      if (this.#loggedKinds.has(`${kind} ${peer}`)) continue;
      this.#loggedKinds.add(`${kind} ${peer}`);
      const message = `Ignoring messages of type ${kind} from coordinator "${peer}": only newer versions support them`;
      this.#options.logger.warn("raft.message_unknown", { peer, kind, message });
    }
  }

  #closeAfterLinger(id: string, connection: PeerConnection): void {
    if (this.#lingering.has(id)) return;
    const cancel = this.#options.clock.after(LINGER_MS, () => {
      this.#lingering.delete(id);
      this.#drop(id, connection);
      // A peer that knows it is not a voter sends nothing that could be rejected, so close its stream here.
      this.#inbound.get(id)?.endIfRemoved();
    });
    this.#lingering.set(id, cancel);
  }

  #drop(id: string, connection: PeerConnection): void {
    if (this.#connections.get(id) === connection) this.#connections.delete(id);
    const closing = connection.close().finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }
}

function notReadyError(memberId: string): ClusterduckError {
  return new ClusterduckError("UNREACHABLE", `Coordinator "${memberId}" is still starting`);
}
