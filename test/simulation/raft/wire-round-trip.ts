import { decodeEnvelopeBytes, encodeEnvelopeBytes } from "../../support/raft/envelope-bytes.js";
import type { RaftMessage } from "../../../coordinator/log/raft/message.js";

/** Encodes and decodes a message, so that only what the wire format carries reaches the receiver. */
export function wireRoundTrip(message: RaftMessage): RaftMessage {
  const { from, to } = message;
  const bytes = encodeEnvelopeBytes({ clusterId: "simulated", from, to, messages: [message] });
  const [decoded] = decodeEnvelopeBytes(bytes).messages;
  if (decoded === undefined) throw new Error(`A ${message.kind} message did not survive its bytes`);
  return decoded;
}
