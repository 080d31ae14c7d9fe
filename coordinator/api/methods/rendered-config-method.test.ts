import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import type { CallContext } from "../../../common/grpc/service.js";
import { GetRenderedConfigRequestSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { RenderedHistory } from "../../deliver/rendered-history.js";
import type { Replica } from "../../replica/replica.js";
import { longTest } from "../../../test/support/effort.js";
import { renderedConfigMethod } from "./rendered-config-method.js";

/** The load balancer `edge`, which serves `web`. Its generations are named `g0`, `g1` and so on. */
function methodWith(...generations: readonly (readonly [text: string, ...moreClusters: string[]])[]) {
  const renderedHistory = new RenderedHistory(() => []);
  for (const [index, [text, ...more]] of generations.entries()) {
    const clusters = ["web", ...more];
    renderedHistory.setWanted({ balancer: "edge", generation: `g${index}`, files: [{ text }], clusters });
  }
  const state = { config: { value: { balancers: { edge: { name: "edge", clusters: ["web"] } } } } };
  const method = renderedConfigMethod({ replica: { state } as unknown as Replica, renderedHistory });
  return async (request: { name?: string; from?: string } = {}, clusters: string[] | null = null) =>
    method(create(GetRenderedConfigRequestSchema, { name: "edge", isStale: true, ...request }), {
      who: { role: "viewer", clusters },
    } as unknown as CallContext);
}

test("a changed secret is a changed line without its value", async () => {
  const get = methodWith(["a\nstats auth admin:hunter1\nz"], ["a\nstats auth admin:hunter2\nz"]);

  const { text, from, hunks } = await get();

  assert.deepEqual([text, from], ["a\nstats auth (secret)\nz", "g0"]);
  assert.deepEqual(hunks, [
    { oldStart: 1, newStart: 1, lines: [" a", "-stats auth (secret)", "+stats auth (secret)", " z"] },
  ]);
});

test("the response says why there is no diff", async () => {
  assert.equal((await methodWith()()).comparison, "none");
  assert.equal((await methodWith(["a"])()).comparison, "none");
  assert.equal((await methodWith(["a"])({ from: "edited" })).comparison, "unknown");
  assert.deepEqual((await methodWith(["a"])({ from: "g0" })).hunks, []);
  await assert.rejects(methodWith()({ name: "constructor" }), { code: "NOT_FOUND" });
});

longTest("a huge diff is abandoned, and other work runs meanwhile", async () => {
  // Both have the same lines, because the library discards the others without a search.
  const lines = Array.from({ length: 10_000 }, (_, n) => `server ${n}\n`);
  const get = methodWith([lines.join("")], [lines.toReversed().join("")]);
  await import("diff");
  let turns = 0;
  let next = setImmediate(function count() {
    turns++;
    next = setImmediate(count);
  });

  const { comparison } = await get().finally(() => clearImmediate(next));

  assert.equal(comparison, "tooLarge");
  assert.ok(turns > 100, `${turns} turns of the event loop`);
});

test("a token limited to some clusters gets no generation that reveals another cluster", async () => {
  const get = methodWith(["payroll", "payroll"], ["b"], ["c"]);

  assert.equal((await get({}, ["web"])).comparison, "compared");
  assert.equal((await get({ from: "g0" }, ["web"])).comparison, "unknown");
  assert.equal((await get({ from: "g0" })).comparison, "compared");
  await assert.rejects(get({}, ["db"]), { code: "PERMISSION_DENIED" });
  await assert.rejects(get({ name: "other" }, ["web"]), { code: "PERMISSION_DENIED" });
  await assert.rejects(methodWith(["a", "payroll"])({}, ["web"]), { code: "PERMISSION_DENIED" });
});
