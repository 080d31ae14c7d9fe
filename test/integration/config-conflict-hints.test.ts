/** Each choice in the hint for a refused configuration file ends the problem. Uses the built programs. */
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import type { TestContext } from "node:test";

import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { commandsIn, followHint, problemAppears, problemClears } from "../support/follow-hint.js";
import { projectVolume } from "../support/projected-volume.js";
import { runToEnd as run } from "../support/run-to-end.js";
import { until } from "../support/until.js";

const BASE = "one: {type: tcp}, two: {type: tcp}";
const APPLIED = "one: {type: tcp, tags: [api]}";
/** Valid, but not after the merge with `APPLIED`, which removes the load balancer's cluster. */
const BALANCER =
  "balancers: {edge: {type: template, path: list, reload: none, may_be_empty: true, template: text, clusters: [two]}}";
const INVALID = /c1: .*merged with other changes .* it is invalid/;

void describe("hints for a refused file", { concurrency: true }, () => {
  longTest("reverting a ConfigMap keeps the running configuration, and later edits apply", async (t) => {
    const { tier, file, write, apply, running } = await startWithFile(t, true);
    const revert = async (pattern: RegExp): Promise<void> => {
      const before = await running();
      assert.match((await problemAppears(tier, pattern)).hint, /revert the ConfigMap/);
      write(BASE);
      await problemClears(tier, pattern);
      assert.equal(await running(), before);
    };

    write("");
    await problemAppears(tier, /needs confirmation/);
    const pid = String(tier.of("c1").program().pid);
    const keep = await run("duck-coordinator", ["reload", "--keep", "-c", file, "--pid", pid]);
    assert.notEqual(keep.code, 0);
    assert.match(keep.err, /Cannot use --keep[^]*revert the ConfigMap/);
    await revert(/c1: .*(needs confirmation|Cannot use --keep)/);

    await apply(APPLIED);
    write("one: {type: tcp, tags: [file]}, two: {type: tcp}");
    await revert(/c1: .*changed both/);
    write(BASE, BALANCER);
    await revert(INVALID);

    write(`${BASE}, three: {type: tcp}`);
    await until(async () => /three/.test(await running()), "the edit is applied");
    assert.doesNotMatch(await running(), /two/);
    await problemClears(tier, /c1/);
  });

  for (const [isConfigMap, only] of [
    [true, /config apply/],
    [false, /config apply/],
    [false, /--keep/],
  ] as const)
    longTest(`an invalid merge of ${isConfigMap ? "a ConfigMap" : "a file"}: ${only.source}`, async (t) => {
      const { tier, write, apply, running } = await startWithFile(t, isConfigMap);
      await apply(APPLIED);
      write(BASE, BALANCER);
      const [, ...compare] = commandsIn((await problemAppears(tier, INVALID)).hint)[0]?.split(" ") ?? [];
      assert.match((await tier.duckctl(...compare)).out, /^\+ cluster two/m);

      await followHint(tier, INVALID, { only, run });

      await problemClears(tier, /c1/);
      assert.equal(/edge/.test(await running()), only.source !== "--keep");
      assert.equal(/api/.test(await running()), only.source === "--keep");
    });
});

async function startWithFile(t: TestContext, isConfigMap: boolean) {
  const tier = await startCoordinatorTier(t, { size: 1, yaml: "", isStarted: false });
  const { file, folder, start } = tier.of("c1");
  const own = readFileSync(file, "utf8");
  const write = (clusters: string, more = ""): void => {
    const text = `clusters: {${clusters}}\n${more}${own}`;
    if (isConfigMap) projectVolume(folder, { "clusterduck.yaml": text });
    else writeFileSync(file, text);
  };
  const apply = async (clusters: string): Promise<void> => {
    const next = join(tier.folder, "next.yaml");
    writeFileSync(next, `clusters: {${clusters}}`);
    await succeed(tier, "config", "apply", next, "--yes");
  };
  rmSync(file);
  write(BASE);
  await start();
  await tier.settled();
  return { tier, file, write, apply, running: () => succeed(tier, "config", "show") };
}
