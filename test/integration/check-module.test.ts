import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { Check } from "../../checks/check.js";
import { createModuleCheck } from "../../checks/module.js";
import type { JsonObject } from "../../common/config/model.js";
import type { Observation } from "../../common/model/observation.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { checkContext, runOnce, summary } from "../support/check-context.js";
import { until } from "../support/until.js";

/** What each port's node does to the module that looks at it. */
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

async function looks(t: TestContext) {
  const path = join(await temporaryFolder(t, "duck-check-"), "look.mjs");
  await writeFile(path, MODULE);
  const checkOf = (port: number, timeoutMs?: number, options: JsonObject = {}): Check => {
    const address = { kind: "tcp", host: "10.0.0.1", port } as const;
    const context = checkContext({
      type: "module",
      address,
      timeoutMs,
      options: { module: "look", options },
    });
    const made = createModuleCheck({ ...context, extensions: { look: path } });
    atEnd(t, () => made.close());
    return made;
  };
  const answers = checkOf(1, 2_000);
  const works = (): Promise<unknown> =>
    until(async () => (await runOnce(answers)).outcome === "passed", "the module answers");
  await works();
  return { checkOf, works };
}

const told = (seen: Observation): string => (seen.outcome === "passed" ? "" : seen.detail);

test("a module says how a node is, and its own mistakes say nothing about the node", async (t) => {
  const { checkOf } = await looks(t);
  const expected: readonly (readonly [port: number, summary: string, detail: string])[] = [
    [2, "degraded/mismatch", "web 10.0.0.1:2 10.0.0.1 10.0.0.1 quack"],
    [3, "failed/mismatch", "it is upset"],
    [4, "failed/refused", "connect ECONNREFUSED"],
    [5, "inconclusive/internal", `extension "look": Cannot read properties of undefined (reading 'length')`],
    [9, "inconclusive/internal", "too many files"],
  ];

  for (const [port, outcome, detail] of expected) {
    const seen = await runOnce(checkOf(port, undefined, { word: "quack" }));

    assert.deepEqual([summary(seen), told(seen)], [outcome, detail]);
  }
  assert.equal(summary(await runOnce(checkOf(8), 200)), "failed/timedOut");
});

test("a module that hangs or ends its process is started again, and no node suffers for it", async (t) => {
  const { checkOf, works } = await looks(t);

  const [ended, beside] = await Promise.all([runOnce(checkOf(7)), runOnce(checkOf(8))]);
  await works();
  const [hung, behind] = await Promise.all([runOnce(checkOf(6, 2_000)), runOnce(checkOf(2, 2_000))]);
  await works();

  assert.deepEqual([summary(ended), summary(beside)], ["inconclusive/internal", "inconclusive/internal"]);
  assert.match(told(ended), /it exited with code 0/);
  for (const seen of [hung, behind])
    assert.deepEqual(
      [summary(seen), told(seen)],
      ["inconclusive/internal", 'extension "look": it is not responding'],
    );
});

test("a host whose configuration does not name the module says so", async () => {
  const address = { kind: "tcp", host: "10.0.0.1", port: 1 } as const;
  const context = checkContext({ type: "module", address, options: { module: "mysql", options: {} } });

  const seen = await runOnce(createModuleCheck(context));

  assert.equal(summary(seen), "inconclusive/internal");
  assert.match(told(seen), /^module "mysql" is not in agent\.extensions on this host/);
});
