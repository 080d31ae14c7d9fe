/** Compares the output of the current `duckctl` with the output that a fixture recorded. */
import assert from "node:assert/strict";

type Item = Readonly<Record<string, unknown>>;

/** Observations and human-readable text. They are not stored, so they may change. */
const UNSTORED = new Set(["facts", "warnings", "latencyMs", "agent", "rotationReason"]);
/** Fields that change if the running coordinator checks the node again. stored-state.test.ts compares them offline. */
const VERDICT = new Set([
  "state",
  "cause",
  "since",
  "cutIndex",
  "active",
  "rotation",
  "rotationRule",
  "rotationSince",
]);

/** Every recorded value must be there and equal. New fields are allowed, and so are newer events, audit records and decisions. */
export function assertSameAnswer(query: string, actual: unknown, recorded: unknown): void {
  const [now, then] = comparedParts(query, actual, recorded);
  assert.deepEqual({ [query]: limitTo(now, then) }, { [query]: then });
}

function comparedParts(query: string, actual: unknown, recorded: unknown): readonly [unknown, unknown] {
  const [now, then] = [actual as readonly Item[], recorded as readonly Item[]];
  if (query === "events") return [now.slice(0, then.length).map(eventOf), then.map(eventOf)];
  if (query === "audit list") return [now.slice(-then.length), then];
  if (query === "config show") return [withoutSecrets(actual), withoutSecrets(recorded)];
  if (query === "nodes list") {
    const isCheckedAgain = (at: number): boolean =>
      Number(now[at]?.["cutIndex"]) > Number(then[at]?.["cutIndex"]);
    return [
      now,
      then.map((node, at) => without(without(node, UNSTORED), isCheckedAgain(at) ? VERDICT : new Set())),
    ];
  }
  if (query.startsWith("explain")) {
    const { cuts } = recorded as { cuts: readonly Item[] };
    return [(actual as { cuts: readonly Item[] }).cuts.slice(-cuts.length), cuts];
  }
  return [actual, recorded];
}

/** Level 1 printed events in a flat form; later levels print CloudEvents. */
function eventOf({ id, index, ordinal, type, time, at, data }: Item): Item {
  return {
    id: id ?? [index, ordinal].join("."),
    type,
    time: time ?? at,
    data: without(data as Item, new Set(["message"])),
  };
}

/** Level 1 showed secrets, and a restore changes their masks. `config diff` compares the secrets themselves. */
function withoutSecrets(config: unknown): unknown {
  const text = JSON.stringify(config).replaceAll(/masked-secret-[0-9a-f]+|(?<=password: )example/g, "SECRET");
  return JSON.parse(text);
}

function without(item: Item, keys: ReadonlySet<string>): Item {
  return Object.fromEntries(Object.entries(item).filter(([key]) => !keys.has(key)));
}

/** Drops the fields of `actual` that `recorded` does not have, at any depth. */
function limitTo(actual: unknown, recorded: unknown): unknown {
  if (!isObject(actual) || !isObject(recorded)) return actual;
  if (Array.isArray(actual)) return actual.map((each, at) => limitTo(each, recorded[at]));
  return Object.fromEntries(Object.keys(recorded).map((key) => [key, limitTo(actual[key], recorded[key])]));
}

function isObject(value: unknown): value is Item {
  return typeof value === "object" && value !== null;
}
