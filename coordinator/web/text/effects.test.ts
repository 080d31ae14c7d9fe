import assert from "node:assert/strict";
import { test } from "node:test";

import type { Event } from "../live/model.js";
import { decisionEffects } from "./effects.js";

test("a proxy is tracked until it has applied a decision, and no longer", () => {
  const at = (seconds: number): string => new Date(seconds * 1_000).toISOString();
  const happened = [
    [1, "quick", "converged"],
    [5, "stuck", "failed"],
    [9, "stuck", "failed"],
    [20, "quick", "failed"],
    [90, "stuck", "converged"],
    [95, "new", "converged"],
  ] as const;
  const events = happened.map(
    ([seconds, target, what]) =>
      ({
        type: `delivery.${what}`,
        time: at(seconds),
        data: { balancer: "edge", target },
      }) as unknown as Event,
  );

  assert.deepEqual(decisionEffects(events, { decidedAt: at(0), cluster: "web", balancers: ["edge"] }), [
    { ms: 1_000, text: "edge on quick applied the change" },
    { ms: 5_000, text: "edge on stuck failed to apply the change" },
    { ms: 90_000, text: "edge on stuck applied the change" },
  ]);
});
