import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { HealthCheck } from "../../agent/checks/check.js";
import { createModuleCheck } from "../../agent/checks/module.js";
import type { JsonObject } from "../../common/config/json.js";
import type { Observation } from "../../common/model/observation.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { checkContext, runOnce, summary } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { until } from "../support/until.js";

/** A check module whose behavior depends on the node's port. */
const MODULE = `
export const apiVersion = 1;
export const check = {
  options: ({ word = "" }) => ({ word }),
  async run({ cluster, addr, host, port, name }, { options, signal }) {
    if (port === 1) return;
    if (port === 2) return { degraded: \`\${cluster} \${addr} \${host} \${name} \${options.word}\` };
    if (port === 3) throw new Error("it is upset");
    if (port === 4) throw Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" });
    if (port === 5) return undefined.length;
    if (port === 6) for (;;);
    if (port === 7) process.exit(0);
    if (port === 8) await new Promise((resolve) => signal.addEventListener("abort", resolve));
    if (port === 9) throw Object.assign(new Error("too many files"), { code: "EMFILE" });
  },
};`;

async function startCheckModule(t: TestContext) {
  const path = join(await temporaryFolder(t, "duck-check-"), "look.mjs");
  await writeFile(path, MODULE);
  const checkOf = (port: number, timeoutMs?: number, options: JsonObject = {}): HealthCheck => {
    const address = { kind: "tcp", host: "10.0.0.1", port } as const;
    const context = checkContext({
      type: "module",
      address,
      timeoutMs,
      options: { module: "look", options },
    });
    const checker = createModuleCheck({ ...context, extensions: { look: path } });
    atEnd(t, () => checker.close());
    return checker;
  };
  const passingCheck = checkOf(1, 2_000);
  const untilResponding = (): Promise<unknown> =>
    until(async () => (await runOnce(passingCheck)).outcome === "passed", "the module answers");
  await untilResponding();
  return { checkOf, untilResponding };
}

const detailOf = (seen: Observation): string => (seen.outcome === "passed" ? "" : seen.detail);

longTest(
  "a module's result determines the outcome, and an error in the module itself is inconclusive",
  async (t) => {
    const { checkOf } = await startCheckModule(t);
    const expected: readonly (readonly [port: number, summary: string, detail: string])[] = [
      [2, "degraded/mismatch", "web 10.0.0.1:2 10.0.0.1 10.0.0.1 quack"],
      [3, "failed/mismatch", "it is upset"],
      [4, "failed/refused", "connect ECONNREFUSED"],
      [
        5,
        "inconclusive/internal",
        `extension "look": look.mjs:10: Cannot read properties of undefined (reading 'length')`,
      ],
      [9, "inconclusive/internal", "too many files"],
    ];

    for (const [port, outcome, detail] of expected) {
      const seen = await runOnce(checkOf(port, undefined, { word: "quack" }));

      assert.deepEqual([summary(seen), detailOf(seen)], [outcome, detail]);
    }
    assert.equal(summary(await runOnce(checkOf(8), 200)), "failed/timedOut");
  },
);

longTest("a module that hangs or exits is restarted, and the affected checks are inconclusive", async (t) => {
  const { checkOf, untilResponding } = await startCheckModule(t);

  const [ended, concurrent] = await Promise.all([runOnce(checkOf(7)), runOnce(checkOf(8))]);
  await untilResponding();
  const [hung, queued] = await Promise.all([runOnce(checkOf(6, 2_000)), runOnce(checkOf(2, 2_000))]);
  await untilResponding();

  assert.deepEqual([summary(ended), summary(concurrent)], ["inconclusive/internal", "inconclusive/internal"]);
  assert.match(detailOf(ended), /it exited with code 0/);
  for (const seen of [hung, queued])
    assert.deepEqual(
      [summary(seen), detailOf(seen)],
      ["inconclusive/internal", 'extension "look": it is not responding'],
    );
});

longTest("a check is inconclusive on a host whose configuration does not list the module", async () => {
  const address = { kind: "tcp", host: "10.0.0.1", port: 1 } as const;
  const context = checkContext({ type: "module", address, options: { module: "mysql", options: {} } });

  const seen = await runOnce(createModuleCheck(context));

  assert.equal(summary(seen), "inconclusive/internal");
  assert.match(detailOf(seen), /^module "mysql" is not in agent\.extensions on this host/);
});
