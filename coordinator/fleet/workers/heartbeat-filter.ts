import type { DescField } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import {
  ConnectRequestSchema,
  ConnectResponseSchema,
  HeartbeatSchema,
} from "../../../proto/gen/clusterduck/v1/agent_pb.js";

/** A heartbeat's gauges are for display only, so they are forwarded only after this many repeats or this much time. */
const REPEATS_MAX = 30;
const FORWARD_EVERY_MS = 30_000;
/** Longer heartbeats are forwarded without being read. */
const HEARTBEAT_BYTES_MAX = 1_024;

const HEARTBEAT_TAG = tagOf(ConnectRequestSchema.field.heartbeat);
const ACKNOWLEDGEMENT_TAG = tagOf(ConnectResponseSchema.field.acknowledgement);
const { sequence, loopDelayP99Ms, cpuPressure, checkLatenessP99Ms, proxies } = HeartbeatSchema.field;
const GAUGES = new Set(
  [sequence, loopDelayP99Ms, cpuPressure, checkLatenessP99Ms].map(({ number }) => number),
);

/**
 * Deduplicates the heartbeats of one stream. Most equal the previous one and get the same acknowledgement, so the
 * worker and the coordinator exchange only the call ID. The coordinator still confirms each one, because an
 * acknowledgement proves that it is alive.
 */
export class HeartbeatFilter {
  lastAcknowledgement: Uint8Array | null = null;
  #lastContent: string | null = null;
  #lastForwardedMs = 0;
  #repeats = 0;

  /** Call this for every message from the agent. Returns whether it is a heartbeat with no new content. */
  isRepeat(request: Uint8Array, nowMs: number): boolean {
    if (request[0] !== HEARTBEAT_TAG) return false;
    const content = stableContentOf(request);
    const isFresh = ++this.#repeats <= REPEATS_MAX && nowMs - this.#lastForwardedMs < FORWARD_EVERY_MS;
    if (content !== null && content === this.#lastContent && isFresh) return true;
    this.#lastContent = content;
    this.#lastForwardedMs = nowMs;
    this.#repeats = 0;
    return false;
  }

  /** Call this for every message to the agent. */
  recordResponse(response: Uint8Array): void {
    // Copied, because the view would keep the whole IPC batch in memory.
    if (response[0] === ACKNOWLEDGEMENT_TAG) this.lastAcknowledgement = new Uint8Array(response);
  }
}

/** The heartbeat without the fields that always change. Null if it must be forwarded, as when invalid. */
function stableContentOf(request: Uint8Array): string | null {
  if (request.length > HEARTBEAT_BYTES_MAX) return null;
  try {
    // Skipping over the fields is several times faster than decoding them.
    const reader = new BinaryReader(request);
    reader.tag();
    if (reader.uint32() !== reader.len - reader.pos) return null;
    let content = "";
    while (reader.pos < reader.len) {
      const [number, type] = reader.tag();
      // Proxy health reports include their age, so they are always forwarded.
      if (number === proxies.number) return null;
      const bytes = reader.skip(type, number);
      if (!GAUGES.has(number)) content += `${number} ${type} ${Buffer.from(bytes).toString("base64")} `;
    }
    return content;
  } catch {
    return null;
  }
}

/** The first byte of a message that has only this field. Source: https://protobuf.dev/programming-guides/encoding/ */
function tagOf({ number }: DescField): number {
  return (number << 3) | WireType.LengthDelimited;
}
