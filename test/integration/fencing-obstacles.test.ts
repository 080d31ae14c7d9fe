/** Follows the hints that an agent logs when it cannot fence a real Redis server. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { LocalRedis } from "../../modules/redis/fencing/local-redis.js";
import { systemClock } from "../../common/async/clock.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { infoCheck, partsOf, send, sendAll, start } from "../support/readiness.js";
import { until } from "../support/until.js";
import type { FencingMemory } from "../../agent/state-store.js";

longTest("a fence stops writes once the user may set replica-read-only", async (t) => {
  const user = "duck on >secret ~* +@all -config|set";
  const server = await start(t, { user, "replica-read-only": "no" });

  await followObstacle(t, server.addr, { username: "duck", password: "secret" }, (hint) =>
    sendAll([server], ...partsOf(hint.replaceAll("NAME", "duck"), /`(ACL SETUSER .*?)`/)),
  );

  await assert.rejects(send(server, "SET", "key", "1"), /READONLY/);
});

longTest("a TLS server without a free connection is fenced once maxclients is raised", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const { certFile, keyFile } = authority.issue(["IP:127.0.0.1"]);
  const port = await freePort();
  const server = await start(t, {
    "tls-port": String(port),
    "tls-cert-file": certFile,
    "tls-key-file": keyFile,
    "tls-auth-clients": "no",
  });
  const admin = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => admin.disconnect());
  await admin.call("CONFIG", "SET", "maxclients", "1");

  await followObstacle(t, `127.0.0.1:${port}`, { tls: { ca_file: authority.caFile } }, (hint) =>
    admin.call("CONFIG", "SET", ...partsOf(hint, /^Check (\w+) and/), "100"),
  );

  await assert.rejects(send(server, "SET", "key", "1"), /READONLY/);
});

/** Tries to fence until there is an obstacle, passes its hint to `follow`, and tries until the obstacle is gone. */
async function followObstacle(
  t: TestContext,
  addr: string,
  options: CheckConfig["options"],
  follow: (hint: string) => unknown,
): Promise<void> {
  let memory: FencingMemory = { runId: "" };
  const redis = new LocalRedis({
    addr,
    checks: [infoCheck(options)],
    clock: systemClock,
    onLoss: () => undefined,
    memory: { read: () => memory, update: (change) => void (memory = { ...memory, ...change }) },
  });
  atEnd(t, () => redis.close());
  const fence = () => redis.status().then(() => redis.fence(false));
  const obstacle = async () => (await fence().catch(() => undefined), redis.obstacle);

  await follow((await until(obstacle, "the agent cannot fence")).hint);
  await until(async () => (await obstacle()) === null, "the agent can fence");
  await fence();
}
