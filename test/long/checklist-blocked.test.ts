import assert from "node:assert/strict";
import { test } from "node:test";
import { atEnd } from "../support/at-end.js";
import { READY_FOR_FAILOVER } from "../support/lease-terms.js";
import { startManagedRedis } from "../support/managed-redis.js";

test("the checklist fails while a failover waits for the operator, and passes when the primary is back", async (t) => {
  const { primary, duckctl, sees, stopAgent, restartAgent } = await startManagedRedis(t, {
    policy: "{down_after: 2s}",
  });
  const pid = Number(/process_id:(\d+)/.exec(String(await primary.call("INFO", "server")))?.[1]);
  atEnd(t, () => void process.kill(pid, "SIGCONT"));

  await stopAgent();
  await sees(["failovers", "check", "cache"], /No fencing for the primary/);
  process.kill(pid, "SIGSTOP");
  await sees(["status"], /--force/);
  await sees(["nodes", "list"], new RegExp(`${primary.addr} +down`));
  const { code, out } = await duckctl("failovers", "check", "cache");

  assert.equal(code, 5, out);
  assert.match(out, /nodes promote cache .* --force/);
  process.kill(pid, "SIGCONT");
  await restartAgent();
  await sees(["failovers", "check", "cache"], READY_FOR_FAILOVER);
});
