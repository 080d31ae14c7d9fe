/** Both sides of the InstallSnapshot call: a chunked, checksummed and resumable transfer. */
import { PassThrough } from "node:stream";
import { isDeepStrictEqual } from "node:util";
import { crc32 } from "node:zlib";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { CallContext, CallOptions, ServiceClient } from "../../../common/grpc/service.js";
import { fromUint64, invalidMessage, toUint64 } from "../../../common/wire/values.js";
import type {
  InstallSnapshotRequest,
  InstallSnapshotRequestSchema,
  InstallSnapshotResponseSchema,
  RaftService,
  SnapshotChunk,
  SnapshotOpening,
} from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { MessageOf } from "../raft/message.js";
import type { ByteChunks } from "../replicated-log.js";
import { verifySender, refuseOutsider } from "./peer-auth.js";
import type { LocalIdentity, MemberRoster } from "./peer-auth.js";
import { encodeSnapshotMeta, NO_PROOF } from "./codec.js";
import { decodeSnapshotMeta, decodeTerm } from "./decode-message.js";
import type { SnapshotContent, TransportHandler } from "./peer-transport.js";

type Request = MessageInitShape<typeof InstallSnapshotRequestSchema>;

export const SNAPSHOT_CHUNK_BYTES = 1024 * 1024;

export type OutgoingSnapshot = SnapshotContent & {
  readonly clusterId: string;
  /** See `LocalIdentity.incarnation`. */
  readonly incarnation?: string;
  readonly membershipProof?: Uint8Array;
  readonly message: MessageOf<"installSnapshot">;
};

/**
 * Sends a snapshot over one stream, starting at the offset that the receiver requests. Resolves with whether the
 * receiver confirmed it. Rejects with the call's ClusterduckError.
 */
export async function sendSnapshotOnce(
  call: Pick<ServiceClient<typeof RaftService>, "installSnapshot">,
  snapshot: OutgoingSnapshot,
  options: CallOptions,
): Promise<boolean> {
  let resumeAt: (offset: number) => void = () => undefined;
  const offset = new Promise<number>((resolve) => (resumeAt = resolve));
  const requests = async function* (): AsyncGenerator<Request> {
    yield openingOf(snapshot);
    yield* chunksOf(snapshot.data, await offset);
  };
  for await (const { message } of call.installSnapshot(requests(), options)) {
    if (message.case === "installed") return true;
    if (message.case === "resumeOffset") resumeAt(Number(message.value));
  }
  return false;
}

function openingOf(snapshot: OutgoingSnapshot): Request {
  const { clusterId, incarnation = "", membershipProof = NO_PROOF, message, bytes, checksum } = snapshot;
  const { from, to, term } = message;
  const value = {
    clusterId,
    incarnation,
    from,
    to,
    term: toUint64(term),
    mark: encodeSnapshotMeta(message),
    bytes: toUint64(bytes),
    checksum,
    membershipProof,
  };
  return { message: { case: "opening", value } };
}

async function* chunksOf(data: ByteChunks, from: number): AsyncGenerator<Request> {
  let start = 0;
  for await (const piece of data) {
    for (let at = Math.max(0, from - start); at < piece.length; at += SNAPSHOT_CHUNK_BYTES) {
      const chunk = piece.subarray(at, at + SNAPSHOT_CHUNK_BYTES);
      const value = { offset: toUint64(start + at), data: chunk, checksum: crc32(chunk) };
      yield { message: { case: "chunk", value } };
    }
    start += piece.length;
  }
}

type Response = MessageInitShape<typeof InstallSnapshotResponseSchema>;
/** Limits how much one sender can write to this disk. No real snapshot is this large. */
const SNAPSHOT_BYTES_MAX = 1024 * 1024 * 1024;
/** How long a partial snapshot is kept. A sender retries within seconds unless it gave up or stepped down. */
const PARTIAL_TTL_MS = 60_000;

/** The first message of a transfer: the snapshot's Raft metadata, size and checksum. */
type Opening = {
  readonly message: MessageOf<"installSnapshot">;
  readonly bytes: number;
  readonly checksum: number;
};

/** A snapshot that is being received. It outlives a broken stream, so that the next stream can resume it. */
class PartialSnapshot {
  readonly opening: Opening;
  /** The listener prevents an unhandled error event. The consumer still sees errors when it reads. */
  readonly #data = new PassThrough().on("error", () => undefined);
  readonly #consumed: Promise<void>;
  #received = 0;
  #checksum = 0;

  constructor(opening: Opening, consume: TransportHandler["onSnapshot"]) {
    this.opening = opening;
    this.#consumed = consume(opening.message, this.#data);
    this.#consumed.catch(() => this.abort());
  }

  get received(): number {
    return this.#received;
  }

  get isComplete(): boolean {
    return this.#received === this.opening.bytes;
  }

  /** Neither finished nor aborted. */
  get isOpen(): boolean {
    return this.#data.writable;
  }

  canResume(opening: Opening): boolean {
    return this.isOpen && isDeepStrictEqual(opening, this.opening);
  }

  /** Applies back pressure. @throws ClusterduckError INVALID_ARGUMENT, or the consumer's error. */
  async add({ offset, data, checksum }: SnapshotChunk): Promise<void> {
    const at = fromUint64(offset, "a chunk's offset");
    if (at !== this.#received)
      throw invalidMessage(`a chunk starts at byte ${at}, expected byte ${this.#received}`);
    if (data.length === 0) throw invalidMessage(`the chunk at byte ${at} is empty`);
    if (at + data.length > this.opening.bytes) {
      throw invalidMessage(
        `the chunk at byte ${at} extends beyond the snapshot's ${this.opening.bytes} bytes`,
      );
    }
    if (crc32(data) !== checksum) throw invalidMessage(`the chunk at byte ${at} has a wrong checksum`);
    this.#received += data.length;
    this.#checksum = crc32(data, this.#checksum);
    await Promise.race([this.#consumed, new Promise((resolve) => this.#data.write(data, resolve))]);
  }

  /** Resolves when the consumer has finished with the snapshot. Throws like `add`. */
  async finish(): Promise<void> {
    if (this.#checksum === this.opening.checksum) this.#data.end();
    else this.#data.destroy(invalidMessage("the snapshot has a wrong checksum"));
    await this.#consumed;
  }

  /** Has no effect on a finished snapshot. */
  abort(): void {
    if (this.isOpen)
      this.#data.destroy(
        new ClusterduckError("CONFLICT", "Cannot receive the snapshot: the transfer was canceled"),
      );
  }
}

type SnapshotReceiverOptions = {
  readonly own: LocalIdentity;
  readonly roster: () => MemberRoster;
  readonly clock: Clock;
  readonly onSnapshot: TransportHandler["onSnapshot"];
};

/** One stream's claim on a snapshot. After that stream has broken, `cancelExpiry` keeps the snapshot for the next one. */
type Transfer = { readonly from: string; readonly partial: PartialSnapshot; cancelExpiry?: () => void };

/** Receives snapshots from peers. A new stream from a sender replaces its previous one. */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  /** The newest transfer of each sender. */
  readonly #transfers = new Map<string, Transfer>();

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  close(): void {
    for (const { partial, cancelExpiry } of this.#transfers.values()) {
      cancelExpiry?.();
      partial.abort();
    }
  }

  /** @throws ClusterduckError if the transfer is invalid. The error is returned to the sender. */
  async *receive(
    requests: AsyncIterable<InstallSnapshotRequest>,
    context: CallContext,
  ): AsyncGenerator<Response> {
    let transfer: Transfer | null = null;
    try {
      for await (const { message } of requests) {
        if (message.case === "opening") {
          if (transfer !== null) throw invalidMessage("the snapshot transfer was opened twice");
          transfer = this.#resumeOrStart(this.#validateOpening(message.value, context));
          yield { message: { case: "resumeOffset", value: BigInt(transfer.partial.received) } };
        } else if (message.case === "chunk") {
          if (transfer === null)
            throw invalidMessage("a chunk arrived before the snapshot transfer was opened");
          if (this.#transfers.get(transfer.from) !== transfer) throw replacedError();
          await transfer.partial.add(message.value);
        }
        if (transfer?.partial.isComplete === true) break;
      }
      if (transfer?.partial.isComplete !== true) return;
      await transfer.partial.finish();
      yield { message: { case: "installed", value: {} } };
    } finally {
      if (transfer !== null && this.#transfers.get(transfer.from) === transfer) this.#discardLater(transfer);
    }
  }

  #validateOpening(wire: SnapshotOpening, context: CallContext): Opening {
    const { from, to } = wire;
    const { own, roster } = this.#options;
    verifySender(own, wire, context.identity);
    refuseOutsider(from, wire.membershipProof, roster());
    if (wire.mark === undefined) throw invalidMessage("the snapshot has no log position");
    const bytes = fromUint64(wire.bytes, "a snapshot's size");
    if (bytes > SNAPSHOT_BYTES_MAX) {
      throw invalidMessage(`the snapshot has ${bytes} bytes, the limit is ${SNAPSHOT_BYTES_MAX}`);
    }
    const mark = decodeSnapshotMeta(wire.mark);
    const term = decodeTerm(wire.term);
    return { message: { kind: "installSnapshot", from, to, term, ...mark }, bytes, checksum: wire.checksum };
  }

  #resumeOrStart(opening: Opening): Transfer {
    const { from } = opening.message;
    const previous = this.#transfers.get(from);
    previous?.cancelExpiry?.();
    const resumed = previous?.partial.canResume(opening) === true ? previous.partial : null;
    if (resumed === null) previous?.partial.abort();
    const transfer = { from, partial: resumed ?? new PartialSnapshot(opening, this.#options.onSnapshot) };
    this.#transfers.set(from, transfer);
    return transfer;
  }

  #discardLater(transfer: Transfer): void {
    const discard = (): void => {
      transfer.partial.abort();
      this.#transfers.delete(transfer.from);
    };
    if (transfer.partial.isOpen) transfer.cancelExpiry = this.#options.clock.after(PARTIAL_TTL_MS, discard);
    else discard();
  }
}

function replacedError(): ClusterduckError {
  return new ClusterduckError("CONFLICT", "Cannot receive the snapshot: a newer transfer has replaced it");
}
