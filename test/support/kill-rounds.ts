import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { NodeAttributes } from "../../common/model/node.js";
import type { Random } from "../../common/async/random.js";
import { until } from "./until.js";

/** A change to one node. Concurrent changes never affect the same node. */
export type NodeChange =
  | { readonly kind: "add"; readonly addr: string; readonly attributes: NodeAttributes }
  | { readonly kind: "remove"; readonly addr: string };

/** The system under test, which stores nodes: a bare replica in a child process, or the whole product. */
export interface KillableSystem {
  /** Starts or restarts the system, and resolves when it accepts changes. */
  start(): Promise<RunningSystem>;
}

export interface RunningSystem {
  /** Resolves when the change is acknowledged. May never settle if the process is killed. */
  apply(change: NodeChange): Promise<void>;
  /** Attributes by address. */
  nodes(): Promise<ReadonlyMap<string, NodeAttributes>>;
  /** Sends SIGKILL and resolves when the process has exited. */
  kill(): Promise<void>;
}

export type KillRoundsOptions = {
  readonly subject: KillableSystem;
  readonly rounds: number;
  readonly random: Random;
  /** The number of concurrent changes. */
  readonly inFlight: number;
  /** The longest random delay between a round's first acknowledged change and its kill. */
  readonly longestRoundMs: number;
};

export type KillRoundsReport = {
  readonly acknowledged: number;
  /** The number of changes in flight at a kill. `happenedUnanswered` counts those that were applied anyway. */
  readonly unanswered: number;
  readonly happenedUnanswered: number;
};

/**
 * Repeatedly kills the system under a stream of changes. After each restart, every acknowledged change must be present,
 * and every unacknowledged one must be applied completely or not at all.
 */
export async function killRounds(options: KillRoundsOptions): Promise<KillRoundsReport> {
  const { subject, rounds, random } = options;
  const expected = new Map<string, NodeAttributes>();
  const report = { acknowledged: 0, unanswered: 0, happenedUnanswered: 0 };
  const counter = { next: 0 };
  let running = await subject.start();
  assertRecovered(expected, await running.nodes(), new Map(), 0);
  for (let round = 1; round <= rounds; round++) {
    const pending = new Map<string, NodeChange>();
    const problems: unknown[] = [];
    const before = report.acknowledged;
    let isKilled = false;
    const stream = async (target: RunningSystem): Promise<void> => {
      while (!isKilled) {
        const change = chooseChange(expected, pending, random, counter);
        pending.set(change.addr, change);
        await target.apply(change);
        // A response that arrives after the kill was sent before it, so it counts as an acknowledgement.
        accept(expected, change);
        pending.delete(change.addr);
        report.acknowledged++;
      }
    };
    for (let at = 0; at < options.inFlight; at++) {
      // Requests are expected to hang or fail after the kill, but not before it.
      stream(running).catch((thrown: unknown) => {
        if (!isKilled) problems.push(thrown);
      });
    }
    // Wait for progress even on a slow machine, because a kill without any change proves nothing.
    await until(
      () => report.acknowledged > before || problems.length > 0,
      "a change is acknowledged",
      60_000,
    );
    await delay(random() * options.longestRoundMs);
    isKilled = true;
    await running.kill();
    assert.deepEqual(problems, [], `round ${round}: changes failed before the kill`);
    running = await subject.start();
    const actual = await running.nodes();
    report.unanswered += pending.size;
    report.happenedUnanswered += assertRecovered(expected, actual, pending, round);
    expected.clear();
    for (const [addr, attributes] of actual) expected.set(addr, attributes);
  }
  await running.kill();
  return report;
}

function chooseChange(
  expected: ReadonlyMap<string, NodeAttributes>,
  pending: ReadonlyMap<string, NodeChange>,
  random: Random,
  counter: { next: number },
): NodeChange {
  if (expected.size > 50 && random() < 0.6) {
    for (const addr of expected.keys()) if (!pending.has(addr)) return { kind: "remove", addr };
  }
  const number = counter.next++;
  const addr = `10.${(number >> 16) & 255}.${(number >> 8) & 255}.${number & 255}:6379`;
  const comment = "x".repeat(Math.floor(random() * 300));
  return { kind: "add", addr, attributes: { weight: number % 100, comment } };
}

function accept(expected: Map<string, NodeAttributes>, change: NodeChange): void {
  if (change.kind === "add") expected.set(change.addr, change.attributes);
  else expected.delete(change.addr);
}

/** Asserts that the recovered nodes are as expected. Returns how many of the pending changes were applied. */
function assertRecovered(
  expected: ReadonlyMap<string, NodeAttributes>,
  actual: ReadonlyMap<string, NodeAttributes>,
  pending: ReadonlyMap<string, NodeChange>,
  round: number,
): number {
  let applied = 0;
  for (const addr of new Set([...expected.keys(), ...actual.keys(), ...pending.keys()])) {
    const change = pending.get(addr);
    const now = actual.get(addr);
    if (change === undefined) {
      assert.deepEqual(
        now,
        expected.get(addr),
        `round ${round}: node ${addr}, whose last change was acknowledged`,
      );
    } else if (change.kind === "add") {
      if (now === undefined) continue;
      assert.deepEqual(now, change.attributes, `round ${round}: node ${addr} is there, but not whole`);
      applied++;
    } else if (now === undefined) {
      applied++;
    } else {
      assert.deepEqual(
        now,
        expected.get(addr),
        `round ${round}: node ${addr}, whose removal was not answered`,
      );
    }
  }
  return applied;
}
