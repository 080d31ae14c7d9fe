import { fromBinary } from "@bufbuild/protobuf";
import type { DescField } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";
import { ConnectRequestSchema, ConnectResponseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";

/** What a heartbeat measures is shown and decides nothing: it is passed on after so many of them, or milliseconds. */
const REPEATS_MAX = 30;
const FRESH_MS = 30_000;
/** A longer one tells of much, and is not looked into. */
const BYTES_MAX = 1_024;

const HEARTBEAT = tagOf(ConnectRequestSchema.field.heartbeat);
const RECEIPT = tagOf(ConnectResponseSchema.field.acknowledgement);

/**
 * The heartbeats of one stream. Most say what the last one said, and get the same receipt: for these a worker and its coordinator
 * name the stream and no more. The coordinator is still asked for each, as a receipt says that it lives.
 */
export class Pulse {
  /** The newest; null: there was none. */
  receipt: Uint8Array | null = null;
  #said: string | null = null;
  #saidMs = 0;
  #repeats = 0;

  /** Of each message from the agent: whether it tells only that the agent is there. */
  isRepeat(request: Uint8Array, nowMs: number): boolean {
    if (request[0] !== HEARTBEAT) return false;
    const said = newsOf(request);
    const isFresh = ++this.#repeats <= REPEATS_MAX && nowMs - this.#saidMs < FRESH_MS;
    if (said !== null && said === this.#said && isFresh) return true;
    [this.#said, this.#saidMs, this.#repeats] = [said, nowMs, 0];
    return false;
  }

  /** Of each message to the agent. */
  answered(response: Uint8Array): void {
    // A copy: it would keep all that came with it in memory.
    if (response[0] === RECEIPT) this.receipt = new Uint8Array(response);
  }
}

/** All but what differs every time. Null: the coordinator is to read it, and say what is wrong with it. */
function newsOf(request: Uint8Array): string | null {
  if (request.length > BYTES_MAX) return null;
  try {
    const { message } = fromBinary(ConnectRequestSchema, request);
    // What is said of proxies has its age with it.
    if (message.case !== "heartbeat" || message.value.proxies.length > 0) return null;
    const gauges = { sequence: 0, loopDelayP99Ms: 0, cpuPressure: 0, checkLatenessP99Ms: 0 };
    return JSON.stringify(Object.assign(message.value, gauges));
  } catch {
    return null;
  }
}

/** The first byte of a message that has only this field. Source: https://protobuf.dev/programming-guides/encoding/ */
function tagOf({ number }: DescField): number {
  return (number << 3) | WireType.LengthDelimited;
}
