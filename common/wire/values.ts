/** Validates and limits the values in protobuf messages. `what` names the value in errors. */
import type { Timestamp } from "@bufbuild/protobuf/wkt";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ClusterduckError } from "../errors.js";
import { truncate } from "../text/truncate.js";
import type { NodeRef } from "../model/node.js";

/** Length limits. Longer values come from a broken or hostile peer. */
const NAME_MAX_CHARS = 512;
const TEXT_MAX_CHARS = 1_024;
const TEXTS_MAX = 100;

/** Clamps to the range 0 to 2^53 that receivers accept, because counters from proxies can have any value. */
export function toUint64(value: number): bigint {
  return BigInt(Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.trunc(value) || 0)));
}

export function toUint32(value: number): number {
  return Math.min(0xffff_ffff, Math.max(0, Math.trunc(value) || 0));
}

/** @throws ClusterduckError INVALID_ARGUMENT beyond 2^53, which no valid counter reaches. */
export function fromUint64(value: bigint, what: string): number {
  const number = Number(value);
  if (Number.isSafeInteger(number)) return number;
  throw invalidMessage(`${what} is ${value}, expected at most ${Number.MAX_SAFE_INTEGER}`);
}

/** A duration or an age: finite and not negative. @throws ClusterduckError INVALID_ARGUMENT */
export function fromDuration(value: number, what: string): number {
  if (Number.isFinite(value) && value >= 0) return value;
  throw invalidMessage(`${what} is ${value}, expected at least 0 milliseconds`);
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function fromNodeRef(ref: { readonly cluster: string; readonly addr: string } | undefined): NodeRef {
  if (ref === undefined) throw invalidMessage("a node is missing");
  return { cluster: fromName(ref.cluster, "a node's cluster"), addr: fromName(ref.addr, "a node's address") };
}

/** A name that programs use as a key. @throws ClusterduckError INVALID_ARGUMENT */
export function fromName(value: string, what: string): string {
  if (value === "") throw invalidMessage(`${what} is empty`);
  if (value.length > NAME_MAX_CHARS) {
    throw invalidMessage(`${what} has ${value.length} characters, expected at most ${NAME_MAX_CHARS}`);
  }
  return value;
}

/** Truncates a peer's free text, which may be stored, displayed and replicated. */
export function fromText(text: string, charsMax = TEXT_MAX_CHARS): string {
  return truncate(text, charsMax);
}

export function fromTexts(texts: readonly string[], countMax = TEXTS_MAX): string[] {
  return texts.slice(0, countMax).map((text) => fromText(text));
}

export function invalidMessage(problem: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid message: ${problem}`);
}

/** For an optional field, which is left unset if there is no value. */
export function optionalBigInt(value: number | null | undefined): bigint | undefined {
  return value == null ? undefined : BigInt(value);
}

/** For a timestamp field, which is left unset if there is no time. */
export function optionalTime(atMs: number | null | undefined): Timestamp | undefined {
  return atMs == null ? undefined : timestampFromMs(atMs);
}
