/** Encodes large responses without stalling the event loop, and shared responses only once. */
import { create, toBinary } from "@bufbuild/protobuf";
import type { DescMessage } from "@bufbuild/protobuf";
import { nextTurn } from "../../async/next-turn.js";

/** The number of list items encoded per event loop turn, which takes a few milliseconds. */
const SLICE_LENGTH = 500;

/** The encodings of shared responses. Null until the first use. */
const sharedEncodings = new WeakMap<object, Uint8Array | null>();

/** Marks a response that many callers receive, so that it is encoded once. It must not be modified afterwards. */
export function markShared<Response extends object>(response: Response): Response {
  sharedEncodings.set(response, null);
  return response;
}

export function encodeResponse(desc: DescMessage, response: Record<string, unknown>): Uint8Array {
  const cached = sharedEncodings.get(response);
  const bytes = cached ?? toBinary(desc, create(desc, response));
  if (cached === null) sharedEncodings.set(response, bytes);
  return bytes;
}

/** Yields to the event loop between slices of long lists. Concatenated protobuf messages decode as one. */
export async function encodeInSlices(
  desc: DescMessage,
  response: Record<string, unknown>,
): Promise<Uint8Array> {
  const { rest, slices } = splitLongLists(response);
  const first = encodeResponse(desc, rest);
  const more: Uint8Array[] = [];
  for await (const [field, items] of slices) more.push(encodeResponse(desc, { [field]: items }));
  return more.length === 0 ? first : Buffer.concat([first, ...more]);
}

/** Splits off a response's long lists. `slices` yields them in parts, one per event loop turn. */
export function splitLongLists(response: Record<string, unknown>): {
  readonly rest: Record<string, unknown>;
  readonly slices: AsyncIterable<readonly [field: string, items: readonly unknown[]]>;
} {
  const long = Object.entries(response).filter(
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
  return { rest: long.length === 0 ? response : { ...response, ...emptied }, slices: slices() };
}
