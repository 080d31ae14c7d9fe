import { create, toBinary } from "@bufbuild/protobuf";
import type { DescMessage } from "@bufbuild/protobuf";
import { nextTurn } from "../async/next-turn.js";

/** Of a list, encoded in one turn: some milliseconds. */
const SLICE_LENGTH = 500;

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

/** As `encodeAnswer`, letting others run between slices of long lists. Messages that follow each other read as one. */
export async function encodeInTurns(desc: DescMessage, answer: Record<string, unknown>): Promise<Uint8Array> {
  const { rest, slices } = sliced(answer);
  const first = encodeAnswer(desc, rest);
  const more: Uint8Array[] = [];
  for await (const [field, items] of slices) more.push(encodeAnswer(desc, { [field]: items }));
  return more.length === 0 ? first : Buffer.concat([first, ...more]);
}

/** An answer with its long lists empty, and those in slices, each in a turn of its own. */
export function sliced(answer: Record<string, unknown>): {
  readonly rest: Record<string, unknown>;
  readonly slices: AsyncIterable<readonly [field: string, items: readonly unknown[]]>;
} {
  const long = Object.entries(answer).filter(
    (entry): entry is [string, unknown[]] => Array.isArray(entry[1]) && entry[1].length > SLICE_LENGTH,
  );
  async function* slices(): AsyncGenerator<readonly [string, readonly unknown[]]> {
    for (const [field, items] of long)
      for (let at = 0; at < items.length; at += SLICE_LENGTH) {
        await nextTurn();
        yield [field, items.slice(at, at + SLICE_LENGTH)];
      }
  }
  const emptied = Object.fromEntries(long.map(([field]) => [field, []]));
  return { rest: long.length === 0 ? answer : { ...answer, ...emptied }, slices: slices() };
}
