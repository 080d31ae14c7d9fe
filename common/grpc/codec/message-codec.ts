import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { DescMessage, Message } from "@bufbuild/protobuf";

/** Must give the same results as the protobuf library. */
export type MessageCodec = {
  readonly encode: (fields: Record<string, unknown>) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => Message;
};

const codecs = new Map<DescMessage, MessageCodec>();

/** Makes the clients and servers of this process use a faster codec for one message type. */
export function registerCodec(desc: DescMessage, codec: MessageCodec): void {
  codecs.set(desc, codec);
}

export function serializeMessage(desc: DescMessage, fields: Record<string, unknown>): Uint8Array {
  return codecs.get(desc)?.encode(fields) ?? toBinary(desc, create(desc, fields));
}

/** @throws Error if the bytes are malformed. */
export function deserializeMessage(desc: DescMessage, bytes: Uint8Array): Message {
  return codecs.get(desc)?.decode(bytes) ?? fromBinary(desc, bytes);
}
