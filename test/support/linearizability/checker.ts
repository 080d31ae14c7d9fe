import type { HistoryAction, HistoryOperation, HistoryValue } from "./history.js";

export type LinearizabilityResult =
  | { readonly kind: "linearizable" }
  | {
      readonly kind: "notLinearizable";
      readonly key: string;
      /** The longest valid order of operations that the search found. */
      readonly order: readonly HistoryOperation[];
      /** The first operation that had returned by then but could not be placed in that order. */
      readonly stuckAt: HistoryOperation;
    }
  /** The search gave up after this many steps, without a result. */
  | { readonly kind: "tooHard"; readonly key: string; readonly steps: number };

export type LinearizabilityOptions = {
  /** The limit per key. Raise it if a long history with many unknown outcomes yields `tooHard`. */
  readonly maxSteps?: number;
};
const MAX_STEPS = 5_000_000;

/**
 * Searches for an order in which each operation takes effect at one instant between its invocation and its return, and
 * every read returns the current value. Keys are checked separately, because a history is linearizable if it is
 * linearizable for each key.
 * Sources: Wing and Gong, "Testing and verifying concurrent objects", 1993; Lowe, "Testing for linearizability", 2017
 * (caching visited configurations, partitioning by key).
 */
export function checkLinearizability(
  history: readonly HistoryOperation[],
  options: LinearizabilityOptions = {},
): LinearizabilityResult {
  const byKey = new Map<string, HistoryOperation[]>();
  for (const operation of history) {
    const operations = byKey.get(operation.key);
    if (operations === undefined) byKey.set(operation.key, [operation]);
    else operations.push(operation);
  }
  for (const [key, operations] of [...byKey].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const result = checkKey(key, relevant(operations), options.maxSteps ?? MAX_STEPS);
    if (result.kind !== "linearizable") return result;
  }
  return { kind: "linearizable" };
}

/**
 * Drops the operations that cannot affect the result: failed ones, reads without a response, and writes of unknown
 * outcome whose value was never observed. Any valid order with such a write is also valid without it.
 */
function relevant(operations: readonly HistoryOperation[]): readonly HistoryOperation[] {
  const seen = new Set<string>();
  for (const operation of operations) {
    if (operation.op === "read" && operation.outcome === "ok") {
      for (const value of typeof operation.value === "string" ? [operation.value] : (operation.value ?? []))
        seen.add(value);
    }
    if (operation.op === "cas" && operation.value[0] !== null) seen.add(operation.value[0]);
  }
  return operations.filter((operation) => {
    if (operation.outcome === "ok") return true;
    if (operation.outcome === "fail" || operation.op === "read") return false;
    return seen.has(operation.op === "cas" ? operation.value[1] : operation.value);
  });
}

/**
 * An invocation or a return. They form a doubly linked list in time order, so the search can remove and restore them.
 */
type Moment = {
  readonly at: number;
  readonly isBegin: boolean;
  /** For an invocation, its return. Null if the operation did not return. */
  readonly end: Moment | null;
  previous: Moment | null;
  next: Moment | null;
};

type Choice = { readonly moment: Moment; readonly before: HistoryValue };

function checkKey(
  key: string,
  operations: readonly HistoryOperation[],
  maxSteps: number,
): LinearizabilityResult {
  const head = momentsOf(operations);
  const placed = new IndexSet(operations.length);
  const visited = new Set<string>();
  const choices: Choice[] = [];
  let best: { readonly order: readonly HistoryOperation[]; readonly stuckAt: HistoryOperation } | null = null;
  let remaining = operations.filter((operation) => operation.outcome === "ok").length;
  let state: HistoryValue = null;
  let moment = head.next;
  for (let steps = 0; remaining > 0; steps++) {
    if (steps > maxSteps) return { kind: "tooHard", key, steps };
    const operation = moment === null ? undefined : operations[moment.at];
    if (moment !== null && operation !== undefined && moment.isBegin) {
      const after = apply(state, operation);
      if (after !== undefined) {
        placed.add(moment.at);
        const configuration = `${placed.key()}|${JSON.stringify(after)}`;
        if (!visited.has(configuration)) {
          visited.add(configuration);
          choices.push({ moment, before: state });
          if (operation.outcome === "ok") remaining--;
          state = after;
          unlink(moment);
          moment = head.next;
          continue;
        }
        placed.delete(moment.at);
      }
      moment = moment.next;
      continue;
    }
    // Backtrack: this is the return of an operation that is not placed yet, or nothing is left to try.
    if (operation !== undefined && (best === null || choices.length > best.order.length)) {
      best = { order: choices.flatMap((choice) => operations[choice.moment.at] ?? []), stuckAt: operation };
    }
    const last = choices.pop();
    if (last === undefined) {
      const stuckAt = best?.stuckAt ?? operations[0];
      if (stuckAt === undefined) return { kind: "linearizable" };
      return { kind: "notLinearizable", key, order: best?.order ?? [], stuckAt };
    }
    state = last.before;
    placed.delete(last.moment.at);
    if (operations[last.moment.at]?.outcome === "ok") remaining++;
    relink(last.moment);
    moment = last.moment.next;
  }
  return { kind: "linearizable" };
}

/**
 * @returns The list's sentinel head. At equal times invocations sort first, so those operations count as overlapping.
 */
function momentsOf(operations: readonly HistoryOperation[]): Moment {
  const moments: { readonly moment: Moment; readonly ns: number }[] = [];
  for (const [at, operation] of operations.entries()) {
    const isEnding = operation.outcome === "ok" && operation.return_ns !== null;
    const end: Moment | null = isEnding
      ? { at, isBegin: false, end: null, previous: null, next: null }
      : null;
    moments.push({ moment: { at, isBegin: true, end, previous: null, next: null }, ns: operation.invoke_ns });
    if (end !== null) moments.push({ moment: end, ns: operation.return_ns ?? Infinity });
  }
  moments.sort((a, b) => a.ns - b.ns || Number(b.moment.isBegin) - Number(a.moment.isBegin));
  const head: Moment = { at: -1, isBegin: true, end: null, previous: null, next: null };
  let last = head;
  for (const { moment } of moments) {
    last.next = moment;
    moment.previous = last;
    last = moment;
  }
  return head;
}

function unlink(begin: Moment): void {
  for (const moment of begin.end === null ? [begin] : [begin, begin.end]) {
    if (moment.previous !== null) moment.previous.next = moment.next;
    if (moment.next !== null) moment.next.previous = moment.previous;
  }
}

function relink(begin: Moment): void {
  for (const moment of begin.end === null ? [begin] : [begin.end, begin]) {
    if (moment.previous !== null) moment.previous.next = moment;
    if (moment.next !== null) moment.next.previous = moment;
  }
}

/** A set of indexes with a compact cache key: the length of its contiguous prefix, then the members above it. */
class IndexSet {
  readonly #has: boolean[];
  #below = 0;
  #highest = -1;

  constructor(size: number) {
    this.#has = Array.from({ length: size }, () => false);
  }

  add(at: number): void {
    this.#has[at] = true;
    while (this.#has[this.#below] === true) this.#below++;
    this.#highest = Math.max(this.#highest, at);
  }

  delete(at: number): void {
    this.#has[at] = false;
    this.#below = Math.min(this.#below, at);
  }

  key(): string {
    let above = "";
    for (let at = this.#below; at <= this.#highest; at++) if (this.#has[at] === true) above += `,${at}`;
    return `${this.#below}${above}`;
  }
}

/** The value after the action, or undefined if the action is impossible in this state. */
function apply(before: HistoryValue, action: HistoryAction): HistoryValue | undefined {
  switch (action.op) {
    case "read":
      return isSame(before, action.value) ? before : undefined;
    case "write":
      return action.value;
    case "cas":
      return before === action.value[0] ? action.value[1] : undefined;
    case "append":
      return [...(typeof before === "string" ? [before] : (before ?? [])), action.value];
  }
}

function isSame(one: HistoryValue, other: HistoryValue): boolean {
  return JSON.stringify(one ?? []) === JSON.stringify(other ?? []);
}
