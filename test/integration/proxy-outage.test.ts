/** What HAProxy's counters keep of an outage must not be reported once it is over. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { createProxyHealthCheck } from "../../agent/appliers/file/health/health.js";
import { haproxyDriver } from "../../agent/appliers/haproxy/applier.js";
import { systemClock } from "../../common/async/clock.js";
import { atEnd } from "../support/at-end.js";
import { fetchText, startHaproxyFixture } from "../support/haproxy-fixture.js";
import { nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { startWebServer } from "../support/web-server.js";

test("an outage after a reload is reported while it lasts, and not after clients have stopped reconnecting", async (t) => {
  const { applier, front, webs, path, masterSocket } = await startHaproxyFixture(t, { webs: 1 });
  const [web] = webs;
  assert.ok(web !== undefined);
  let skippedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
  const target = proxyTarget({ path, reload: { kind: "master", socket: masterSocket } });
  const check = createProxyHealthCheck(haproxyDriver({ target, clock }), { target, clock });
  const findings = async (): Promise<string> => {
    const { problem, unanswered } = await check();
    return [problem, ...unanswered].join(" ");
  };
  await fetchText(front.port);
  assert.equal(await findings(), "");
  const reloaded = front([nodeSlice(web.addr)], { defaultsOptions: ["retries 0"] });
  assert.equal((await applier.apply(reloaded, t.signal)).method, "reload");

  await web.stop();
  for (let attempt = 0; attempt < 30; attempt++) await assert.rejects(fetchText(front.port), /503/);
  assert.match(await findings(), new RegExp(`^30 of 30 requests failed .* web/${web.addr}$`));

  const again = await startWebServer(web.port);
  atEnd(t, () => again.stop());
  skippedMs += 30_000;
  assert.equal(await findings(), "");
});
