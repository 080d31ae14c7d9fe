import assert from "node:assert/strict";
import { test } from "node:test";
import type { Applier, ApplyOutcome, Bundle } from "../appliers/applier.js";
import { createLogger } from "../../common/logging/logger.js";
import { BundleDispatcher } from "./bundle-dispatcher.js";
import { createApplyQueue } from "../appliers/file/apply-queue.js";
import { outcomeOf } from "../../test/support/delivery-fixtures.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";

function bundle(index: number): Bundle {
  return {
    balancer: "edge",
    kind: "haproxy",
    generation: `g${index}`,
    files: [],
    fencing: { term: 1, index },
    isUrgent: false,
  };
}

test("a repeatedly failing update is logged at the first failure, when the error changes, and on recovery", async () => {
  const errors = ["disk full", "disk full", "no permission", "no permission", "", ""];
  const applier: Applier = {
    apply: ({ balancer, generation, fencing }) => {
      const error = errors.shift() ?? "";
      const applied = error === "" ? generation : "";
      const outcome: ApplyOutcome = {
        balancer,
        wantedGeneration: generation,
        appliedGeneration: applied,
        observedGeneration: applied,
        error,
        warnings: [],
        method: error === "" ? "reload" : "refused",
        durationMs: 1,
        fencing,
      };
      return Promise.resolve(outcome);
    },
    observe: () => Promise.resolve({ appliedGeneration: "", observedGeneration: "", error: "" }),
    health: () =>
      Promise.resolve({ problem: "", unanswered: [], silentSinceMs: null, connections: null, traffic: null }),
  };
  const lines: Record<string, unknown>[] = [];
  let nowMs = 0;
  let onOutcome: () => void = () => undefined;
  const dispatcher = new BundleDispatcher({
    proxies: new Map([["edge", { kind: "haproxy", applier }]]),
    onOutcome: () => onOutcome(),
    logger: createLogger({
      program: "duck-agent",
      write: (line) => void lines.push(JSON.parse(line) as Record<string, unknown>),
    }),
    clock: { monotonicMs: () => nowMs },
    signal: new AbortController().signal,
  });

  for (let index = 1; index <= 6; index++) {
    nowMs += 1_000;
    const settled = new Promise<void>((resolve) => (onOutcome = resolve));
    dispatcher.offer(bundle(index));
    await settled;
  }

  assert.deepEqual(
    lines.map(({ event, error, failedForMs, attempts }) => [event, error, failedForMs, attempts]),
    [
      ["proxy.apply_failed", "disk full", 0, 1],
      ["proxy.apply_failed", "no permission", 2_000, 3],
      ["proxy.applied", "", 4_000, 4],
      ["proxy.applied", "", undefined, undefined],
    ],
  );
});

for (const [what, quietMs, skipped, expected] of [
  ["coalesced updates", 100, [], "g3 "],
  ["updates that leave their reload to the next", 0, ["g1", "g2"], "g3 "],
  ["updates that are all cut short", 0, ["g1", "g2", "g3"], "g3 skipped"],
] as const)
  test(`${what} are reported once`, async () => {
    const clock = new VirtualClock();
    const execute = async (wanted) => {
      await clock.sleep(10);
      const isUnfinished = skipped.includes(wanted.generation);
      return { ...outcomeOf(wanted), isUnfinished, error: isUnfinished ? "skipped" : "" };
    };
    const queue = createApplyQueue({ clock, quietMs, quietMaxMs: quietMs, execute });
    const reports: string[] = [];
    const dispatcher = new BundleDispatcher({
      proxies: new Map([
        ["edge", { kind: "haproxy", applier: { apply: (...args) => queue.submit(...args) } }],
      ]),
      onOutcome: ({ wantedGeneration, error }) => reports.push(`${wantedGeneration} ${error}`),
      logger: createLogger({ program: "duck-agent", write: () => undefined }),
      clock,
      signal: new AbortController().signal,
    });

    for (const index of [1, 2, 3]) {
      dispatcher.offer(bundle(index));
      await clock.advance(7);
    }
    await clock.advance(1_000);

    assert.deepEqual(reports, [expected]);
  });
