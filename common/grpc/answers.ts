import { create, toBinary } from "@bufbuild/protobuf";
import type { DescMessage } from "@bufbuild/protobuf";

/** Null: not sent yet. */
const shared = new WeakMap<object, Uint8Array | null>();

/** Marks an answer that many callers get, so that it is encoded once. It must not be changed afterwards. */
export function forMany<Answer extends object>(answer: Answer): Answer {
  shared.set(answer, null);
  return answer;
}

export function encodeAnswer(desc: DescMessage, answer: Record<string, unknown>): Uint8Array {
  const known = shared.get(answer);
  const bytes = known ?? toBinary(desc, create(desc, answer));
  if (known === null) shared.set(answer, bytes);
  return bytes;
}
