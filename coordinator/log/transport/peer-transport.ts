import type { RaftMessage, MessageOf } from "../raft/message.js";
import type { ByteChunks, MemberProblem } from "../replicated-log.js";

export type Peer = { readonly id: string; readonly address: string };

/** The state of the connection to one peer, for status output. */
export type PeerLink = {
  readonly id: string;
  readonly isConnected: boolean;
  /** Why the peer is not connected. Null if it is connected, or before the first attempt. */
  readonly problem: string | null;
  /** Why one side rejected the other, which only an operator can resolve. Otherwise null. */
  readonly refusal: MemberProblem | null;
  /** Messages dropped since startup because the peer was unreachable or slow. */
  readonly droppedMessages: number;
};

export type SnapshotContent = {
  /** Iterated from the start on each attempt. */
  readonly data: ByteChunks;
  readonly bytes: number;
  /** CRC-32 of all the data. */
  readonly checksum: number;
};

/** Receives the transport's events. No method may throw, except that `onSnapshot` may reject. */
export interface TransportHandler {
  /** Messages from one authenticated peer, in order of arrival. */
  onMessages(messages: readonly RaftMessage[]): void;
  /**
   * Receives a snapshot as a stream. `data` ends only if it is complete and verified, and throws otherwise. Resolves
   * when the snapshot is durable or turns out not to be needed.
   * @throws ClusterduckError STOPPING, DISK_FULL, DISK_FAILED, or an error from `data`.
   */
  onSnapshot(message: MessageOf<"installSnapshot">, data: ByteChunks): Promise<void>;
  /** Recent messages to this peer may be lost. */
  onUnreachable(peer: string): void;
  /** An established stream to or from this peer has gone silent or closed, and this member did not close it. May repeat. */
  onDisconnected(peer: string): void;
}

/** Carries messages between members. It never blocks on a peer, and drops what it cannot send: Raft retries. */
export interface PeerTransport {
  /** Nothing is received before this call. */
  start(handler: TransportHandler): void;
  /** Sets the peers to keep connections to. */
  setPeers(peers: readonly Peer[]): void;
  send(messages: readonly RaftMessage[]): void;
  /** Resolves with whether the peer confirmed the whole snapshot. Never rejects. */
  sendSnapshot(message: MessageOf<"installSnapshot">, content: SnapshotContent): Promise<boolean>;
  /** Sorted by id. Includes rejected callers that are not peers of this member. */
  links(): readonly PeerLink[];
  close(): Promise<void>;
}

/** For a tier that never has more than one member. */
export const noTransport: PeerTransport = {
  start: () => undefined,
  setPeers: () => undefined,
  send: () => undefined,
  sendSnapshot: () => Promise.resolve(false),
  links: () => [],
  close: () => Promise.resolve(),
};
