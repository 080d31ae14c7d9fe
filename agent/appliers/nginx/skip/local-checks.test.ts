import assert from "node:assert/strict";
import { test } from "node:test";

import { MAY_RETURN_COMMENT } from "../../../../common/config/proxies/lines/may-return.js";
import { CHECK_COMMENT } from "../../../../common/config/proxies/lines/nginx-check-comments.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import { LocalChecks } from "./local-checks.js";

const [A, B, C] = ["127.0.0.1:80", "127.0.0.2:80", "127.0.0.3:80"];

test("panic mode does not put an unreachable server beside one that has just restarted", async (t) => {
  const failures = { [A]: "unreachable", [B]: "refused" };
  const { clock, install } = start(t, failures, 1_000);
  install(C);
  await clock.advance(10_000);
  delete failures[B];
  failures[C] = "refused";
  await clock.advance(1_200);
  install(C);

  assert.deepEqual(install(A), [B]);
});

for (const [everyMs, withinMs] of [
  [1_000, 400],
  [60_000, 1_500],
])
  test(`with a check every ${everyMs} ms, a restarted server returns within ${withinMs} ms`, async (t) => {
    for (let downMs = 100_000; downMs < 101_000; downMs += 100) {
      const failures = { [A]: "refused", [B]: "refused" };
      const { clock, install } = start(t, failures, everyMs);
      install(C);
      await clock.advance(downMs);

      delete failures[A];
      await clock.advance(withinMs);

      assert.deepEqual(install(C), [A, C]);
    }
  });

for (const [title, hasQuorum, expected] of [
  ["restarts that the coordinators handled do not delay a server's next return", true, [A, B, C]],
  ["without a quorum, a flapping server must pass for a while before it returns", false, [B, C]],
])
  test(title, async (t) => {
    const failures = {};
    const { clock, install } = start(t, failures, 1_000);
    install(B, C);
    let used;

    for (let round = 0; round < 5; round++) {
      if (hasQuorum) install(A, B, C);
      failures[A] = "refused";
      await clock.advance(3_000);
      install(B, C);
      delete failures[A];
      await clock.advance(2_000);
      used = install(B, C);
    }

    assert.deepEqual(used, expected);
  });

function start(t, failures, everyMs) {
  const clock = new VirtualClock();
  const checks = new LocalChecks(
    clock,
    () => undefined,
    ({ node: { addr } }) => ({
      run: async () =>
        addr in failures
          ? { outcome: "failed", reason: failures[addr], detail: "", latencyMs: 1 }
          : { outcome: "passed", latencyMs: 1 },
      close: () => undefined,
    }),
  );
  t.after(() => checks.follow(""));
  const check = { cluster: "web", type: "http", everyMs, timeoutMs: 1_000, fall: 3, options: {} };
  /** Installs a file with these servers in rotation. Returns the servers that get traffic. */
  const install = (...inRotation) => {
    const servers = [A, B, C].map((addr) =>
      inRotation.includes(addr) ? `server ${addr};` : `server ${addr} down;${MAY_RETURN_COMMENT}`,
    );
    const text = checks.mark(
      ["upstream web {", CHECK_COMMENT + JSON.stringify(check), ...servers, "}"].join("\n"),
    );
    checks.follow(text);
    return text.match(/(?<=^server )\S+(?=;)/gm);
  };
  return { clock, install };
}
