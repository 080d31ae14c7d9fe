import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { ConfigRewrites } from "./config-rewrites.js";

const FAILURE = "ERR Rewriting config file: Permission denied";
const statsWith = (failed: number) => async () =>
  new Map([["cmdstat_config|rewrite", `calls=5,usec=1,rejected_calls=0,failed_calls=${failed}`]]);

function setUp(file = "/etc/redis/redis.conf") {
  const clock = new VirtualClock();
  const rewrites = new ConfigRewrites(clock);
  rewrites.onInfo(new Map(Object.entries({ run_id: "a", config_file: file })));
  return { clock, rewrites };
}

test("a file that stays read-only is retried about once a minute, and never after a success", async () => {
  const { clock, rewrites } = setUp();
  rewrites.onError(FAILURE);

  let retries = 0;
  for (let seconds = 0; seconds < 3_600; seconds += 10) {
    await clock.advance(10_000);
    if (!(await rewrites.isDue(statsWith(1)))) continue;
    retries++;
    rewrites.onError(FAILURE);
  }

  assert.ok(retries >= 60 && retries < 70, String(retries));
  assert.equal(rewrites.error, "Permission denied");
  rewrites.onSuccess();
  assert.deepEqual([rewrites.error, await rewrites.isDue(statsWith(1))], [undefined, false]);
});

test("a new leader rewrites a file only if an earlier rewrite has failed", async () => {
  assert.equal(await setUp().rewrites.isDue(statsWith(1)), true);
  assert.equal(await setUp().rewrites.isDue(statsWith(0)), false);
  assert.equal(await setUp("").rewrites.isDue(statsWith(1)), false);
});

test("a denied command is not retried, and a lost reply changes nothing", async () => {
  const { rewrites } = setUp();
  rewrites.onError(FAILURE);

  rewrites.onError("");
  assert.equal(rewrites.error, "Permission denied");
  rewrites.onError("NOPERM this user has no permissions to run the 'config|rewrite' command");
  assert.deepEqual([rewrites.error, await rewrites.isDue(statsWith(1))], [undefined, false]);
});
