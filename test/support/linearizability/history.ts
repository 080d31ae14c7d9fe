/**
 * A history of client operations, stored as JSON lines so that other checkers can read it:
 * {"client":"a","op":"write","key":"x","value":"1","invoke_ns":10,"return_ns":25,"outcome":"ok"}
 */
export type HistoryOperation = {
  readonly client: string;
  readonly key: string;
  /** Nanoseconds on a monotonic clock that all clients share. */
  readonly invoke_ns: number;
  /** Null if there was no response. */
  readonly return_ns: number | null;
  /** `fail`: definitely had no effect. `unknown`: may take effect at any time after its invocation, or never. */
  readonly outcome: "ok" | "fail" | "unknown";
} & HistoryAction;

export type HistoryAction =
  /** `value` is the result of the read, or null if the key was absent. */
  | { readonly op: "read"; readonly value: HistoryValue }
  | { readonly op: "write"; readonly value: string }
  /** Compare-and-set with `[expected, new]`. A mismatch has the outcome `fail`. */
  | { readonly op: "cas"; readonly value: readonly [string | null, string] }
  /** Adds one element to a list. */
  | { readonly op: "append"; readonly value: string };

/** A string for a register, an array for a list, or null for an absent key. */
export type HistoryValue = string | readonly string[] | null;

export function formatHistory(history: readonly HistoryOperation[]): string {
  return history.map((operation) => `${JSON.stringify(operation)}\n`).join("");
}

/** @throws Error with the line number and the expected format. */
export function parseHistory(text: string): readonly HistoryOperation[] {
  return text
    .split("\n")
    .map((line, at) => ({ line, number: at + 1 }))
    .filter(({ line }) => line.trim() !== "")
    .map(({ line, number }) => parseOperation(line, number));
}

function parseOperation(line: string, number: number): HistoryOperation {
  let raw: unknown;
  try {
    raw = JSON.parse(line);
  } catch {
    throw new Error(`Line ${number} is not JSON: ${line.slice(0, 80)}`);
  }
  const problem = problemOf((raw ?? {}) as Record<string, unknown>);
  if (problem !== null) throw new Error(`Line ${number}: ${problem}`);
  return raw as HistoryOperation;
}

function problemOf(raw: Readonly<Record<string, unknown>>): string | null {
  const { client, op, key, value, invoke_ns, return_ns, outcome } = raw;
  if (typeof client !== "string" || typeof key !== "string") return "client and key must be strings";
  if (outcome !== "ok" && outcome !== "fail" && outcome !== "unknown")
    return `outcome is ${JSON.stringify(outcome)}, must be "ok", "fail" or "unknown"`;
  if (typeof invoke_ns !== "number") return "invoke_ns must be a number";
  if (outcome === "ok" && typeof return_ns !== "number") return "an operation that is ok needs return_ns";
  if (typeof return_ns === "number" && return_ns < invoke_ns) return "return_ns is before invoke_ns";
  if (op !== "read" && op !== "write" && op !== "cas" && op !== "append")
    return `op is ${JSON.stringify(op)}, must be "read", "write", "cas" or "append"`;
  return isValueOf(op, value) ? null : `value ${JSON.stringify(value)} does not fit op "${op}"`;
}

function isValueOf(op: HistoryAction["op"], value: unknown): boolean {
  const isText = (each: unknown): boolean => typeof each === "string";
  switch (op) {
    case "read":
      return (
        value === null ||
        value === undefined ||
        isText(value) ||
        (Array.isArray(value) && value.every(isText))
      );
    case "cas":
      return (
        Array.isArray(value) &&
        value.length === 2 &&
        (value[0] === null || isText(value[0])) &&
        isText(value[1])
      );
    case "write":
    case "append":
      return isText(value);
  }
}
