/** The command's options, shrinking and report, with hand-made histories in place of servers. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { temporaryFolder } from "../support/at-end.js";
import { hunt } from "./hunt.js";
import type { Hunt } from "./hunt.js";
import { parseOptions } from "./options.js";
import { PlayError } from "./play.js";
import { randomSchedule } from "./random-schedule.js";
import { Scene } from "./scene.js";
import { faultNumbers } from "./schedule.js";
import { shrink } from "./shrink.js";

/** A seed with six faults. */
const SEED =
  Array.from({ length: 100 }, (_, at) => at + 1).find((seed) => randomSchedule(seed).faults.length === 6) ??
  0;

const quiet = () => ({ history: new Scene().primary("h1", [0, 60], "h2", "h3").history(), log: [] });
/** The primary refuses writes for three seconds, without a cause. */
const refusing = () => ({
  history: new Scene().primary("h1", [0, 10], "h2", "h3").primary("h1", [13, 60], "h2", "h3").history(),
  log: ["9.990 h1 agent guard.fenced"],
});

async function run(t: TestContext, line: string, play: Hunt["play"]) {
  let out = "";
  const options = parseOptions([...line.split(" "), "--logs", await temporaryFolder(t)]);
  const code = await hunt({ ...options, play, print: (text) => void (out += text) });
  return { code, out };
}

test("a failing schedule is shrunk to the faults that it needs, and its replay command plays only those", async (t) => {
  const played: string[] = [];
  const play: Hunt["play"] = async (schedule) => {
    played.push(faultNumbers(schedule).join());
    return [2, 5].every((number) => faultNumbers(schedule).includes(number)) ? refusing() : quiet();
  };

  const { code, out } = await run(t, `--seeds ${SEED} --no-sentinel`, play);
  played.length = 0;
  const replay = await run(
    t,
    `${/replay: npm run chaos -- (.*)/.exec(out)?.[1]} --no-shrink --no-sentinel`,
    play,
  );

  assert.equal(code, 1);
  assert.match(out, /no-refusal, with 2 of 6 faults:\n.*\n {4}2\. .*\n {4}5\. /);
  assert.deepEqual([replay.code, played], [1, ["2,5"]]);
  const log = readFileSync(/ {4}log: (.*)/.exec(out)?.[1] ?? "", "utf8");
  assert.match(log, /^9\.990 h1 agent guard\.fenced\n10\.001 CLIENT h1 fails writes$/m);
});

test("shrinking tries a fault again after another one is gone", async () => {
  // Fault 6 matters only while fault 1 is there to undo it.
  const fails = (numbers: readonly number[]) =>
    numbers.includes(3) && (numbers.includes(6) || !numbers.includes(1));

  const smallest = await shrink(randomSchedule(SEED), async (schedule) => fails(faultNumbers(schedule)));

  assert.deepEqual(faultNumbers(smallest), [3]);
});

test("the report lists the schedules in which Sentinel did better, and only those", async (t) => {
  const { out } = await run(t, "--seeds 1-3 --no-shrink --jobs 2", async ({ seed }, manager) =>
    seed === (manager === "sentinel" ? 3 : 2) ? refusing() : quiet(),
  );

  assert.match(out, /^ {4}no-refusal +1 +1$/m);
  assert.match(out, /^Ended waiting for an operator +0 +0$/m);
  assert.match(out, /^Mean longest outage .* \(3 of 3 schedules\): clusterduck 1\.1 s, Sentinel 1\.1 s\.$/m);
  assert.match(out, /^ {2}and no exception applied \(3 of 3 schedules\): clusterduck 1\.1 s/m);
  assert.match(
    out,
    /Sentinel did better in:\n {2}seed 2: longest outage\n.*outage 3\.1 s\n.*outage 0\.1 s\n$/,
  );
});

test("--wait-replicas plays each schedule with the setting, without it and on Sentinel, and only the first must keep confirmed writes", async (t) => {
  const played: string[] = [];
  const play: Hunt["play"] = async ({ setup: { wait } }, manager) => {
    played.push(`${manager} ${wait?.isDeclared}`);
    const scene = new Scene(wait && { wait })
      .primary("h1", [0, 10], "h2", "h3")
      .primary("h1", [10, 11], "h2");
    scene.crash("h1", "redis", [11, 60]).primary(wait?.isDeclared ? "h2" : "h3", [13, 60]);
    if (!wait?.isDeclared) scene.stall("h2", "redis", [11, 60]);
    else scene.replica("h3", "h2", [13, 60]);
    return { history: scene.history(), log: [] };
  };

  const { code, out } = await run(t, "--wait-replicas 1 --seeds 1", play);
  await run(t, "--wait-replicas 1 --seeds 1 --no-setting-off --no-sentinel", play);

  assert.equal(code, 0);
  assert.deepEqual(played, ["sentinel false", "clusterduck true", "clusterduck false", "clusterduck true"]);
  assert.match(out, /^ +clusterduck +setting off +Sentinel$/m);
  assert.match(out, /^ {2}lost despite a survivor +0 +10 +10\n {4}in schedules +0 +1 +1$/m);
  assert.match(out, /^Time without a primary +2\.1 s +2\.1 s +2\.1 s$/m);
});

test("the other rules hold with the setting off too", async (t) => {
  const { code, out } = await run(t, "--wait-replicas 1 --seeds 1 --no-sentinel", async ({ setup }) =>
    setup.wait?.isDeclared ? quiet() : refusing(),
  );

  assert.equal(code, 1);
  assert.match(out, /^seed 1: VIOLATION.*\n {2}no-refusal, .*\(setting off\)\n {2}log: .*-off\.log/m);
});

test("the replay command keeps --wait-replicas", async (t) => {
  const { out } = await run(t, "--wait-replicas 2 --seeds 1 --no-shrink", async () => refusing());

  assert.match(out, /replay: npm run chaos -- --wait-replicas 2 --seeds 1$/m);
});

test("a violation by Sentinel alone does not fail the run", async (t) => {
  const { code } = await run(t, "--seeds 1", async (_schedule, manager) =>
    manager === "sentinel" ? refusing() : quiet(),
  );

  assert.equal(code, 0);
});

test("a schedule that cannot be played is reported, does not count as passed, and stops no other", async (t) => {
  const { code, out } = await run(t, "--seeds 1-3", async ({ seed }) =>
    seed === 2 ? Promise.reject(new PlayError(new Error("no primary"), ["1.000 h1 agent started"])) : quiet(),
  );

  assert.equal(code, 2);
  const [, path = ""] =
    /^seed 2: could not be played on clusterduck: no primary\n {2}log: (.*)$/m.exec(out) ?? [];
  assert.match(readFileSync(path, "utf8"), /^1\.000 h1 agent started$/m);
  assert.match(out, /^Schedules +2 +2$/m);
});

test("a violation counts even if Sentinel's side cannot be played", async (t) => {
  const { code, out } = await run(t, "--seeds 1 --no-shrink", async (_schedule, manager) =>
    manager === "sentinel" ? Promise.reject(new Error("no Sentinel")) : refusing(),
  );

  assert.equal(code, 1);
  assert.match(out, /^Not played completely: 1 of 1 schedules\.$/m);
});

test("an unusable folder for the logs stops the command before it plays", async () => {
  const options = parseOptions(["--seeds", "1", "--logs", "/dev/null/logs"]);

  await assert.rejects(
    hunt({ ...options, play: () => assert.fail("played"), print: assert.fail }),
    /\/dev\/null\/logs/,
  );
});

test("a wrong option is refused with its value and what would work", () => {
  for (const [line, message] of [
    ["--seeds 5-1", /--seeds has "5-1": expected numbers or rising ranges from 1 to/],
    ["--seeds 1,x", /--seeds has "x"/],
    ["--seeds 0", /--seeds has "0"/],
    ["--seeds 1-4000000000", /--seeds has "1-4000000000": expected at most 1000000 numbers/],
    ["--seeds 1 --count 2", /use only one of them/],
    ["--count 1.5", /--count has "1.5": expected a whole number from 1 to/],
    ["--traffic --simulate", /--simulate is for Redis failover/],
    ["--traffic --wait-replicas 1", /--wait-replicas is for Redis failover/],
    ["--traffic --seeds 4 --faults 4", /--faults has "4": expected .* from 1 to 3/],
    ["--checkout . --simulate", /use it without --simulate/],
    ["--traffic --checkout absent", /--checkout has "absent": expected a checkout/],
    ["--jobs 0", /--jobs has "0"/],
    ["--wait-replicas 3", /--wait-replicas has "3": expected a whole number from 1 to 2/],
    ["--no-setting-off", /--no-setting-off needs --wait-replicas/],
    ["--faults 1", /--faults needs --seeds with exactly one seed/],
    [`--seeds ${SEED} --faults 7`, /--faults has "7": expected numbers or rising ranges from 1 to 6/],
  ] as const)
    assert.throws(() => parseOptions(line.split(" ")), message, line);
});
