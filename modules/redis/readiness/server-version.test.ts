import assert from "node:assert/strict";
import { test } from "node:test";

import { formatObstacle } from "./server-version.js";

/** `r` is Redis and `v` is Valkey. */
function server(name: string, fields: Record<string, string> = {}, settings = {}) {
  const version = `${name.slice(1)}.1`;
  const reported = name.startsWith("v")
    ? { redis_version: "7.2.4", valkey_version: version }
    : { redis_version: version };
  return { info: new Map(Object.entries({ ...reported, ...fields })), settings };
}

const RELEASES = "r6.2 r7.0 r7.2 r7.4 r8.2 r8.6 r8.8 v7.2 v8.1 v9.0 v9.1".split(" ");

/** For each primary, the replicas that complete a full sync. `?` marks those for which it depends on the data. */
const CAN_SYNC = {
  "r6.2": "r6.2 r7.0 r7.2 r7.4 r8.2 r8.6 r8.8 v7.2 v8.1 v9.0 v9.1",
  "r7.0": "r7.0 r7.2 r7.4 r8.2 r8.6 r8.8 v7.2 v8.1 v9.0 v9.1",
  "r7.2": "r7.2 r7.4 r8.2 r8.6 r8.8 v7.2 v8.1 v9.0 v9.1",
  "r7.4": "r7.4 r8.2 r8.6 r8.8",
  "r8.2": "r7.4 r8.2 r8.6 r8.8",
  "r8.6": "r8.6 r8.8",
  "r8.8": "r8.8",
  "v7.2": "r7.2 r7.4 r8.2 r8.6 r8.8 v7.2 v8.1 v9.0 v9.1",
  "v8.1": "r7.2 r7.4 r8.2 r8.6 r8.8 v7.2 v8.1 v9.0 v9.1",
  "v9.0": "v9.0 v9.1",
  "v9.1": "r7.2? r7.4? r8.2? r8.6? r8.8? v7.2? v8.1? v9.0 v9.1",
};

function replicasOf(primary: ReturnType<typeof server>, releases = RELEASES): string {
  return releases
    .flatMap((name) => {
      const obstacle = formatObstacle(primary, server(name));
      return obstacle === null ? [name] : obstacle.isCertain ? [] : [`${name}?`];
    })
    .join(" ");
}

test("every pair of Redis and Valkey releases is classified, in both directions", () => {
  assert.deepEqual(Object.fromEntries(RELEASES.map((name) => [name, replicasOf(server(name))])), CAN_SYNC);
});

test("Valkey 9.1 with expiring hash fields can serve only Valkey 9", () => {
  const primary = server("v9.1", { db3: "keys=1,expires=0,avg_ttl=0,keys_with_volatile_items=1" });

  assert.equal(replicasOf(primary), "v9.0 v9.1");
});

test("a future release is never assumed to be loadable by an earlier one", () => {
  assert.equal(
    replicasOf(server("r10.0"), ["r8.6", "r8.8", "r9.0", "r10.0", "r10.2", "v9.1"]),
    "r8.8? r9.0? r10.0 r10.2",
  );
  assert.equal(replicasOf(server("v10.0"), ["r7.0", "v8.1", "v9.1", "v10.0"]), "v8.1? v9.1? v10.0");
});

test("with rdb-version-check relaxed, Valkey may load a format of Redis", () => {
  const replica = server("v9.1", {}, { "rdb-version-check": "relaxed" });

  assert.equal(formatObstacle(server("r7.4"), replica)?.isCertain, false);
});

test("a server without a version causes no finding", () => {
  const unknown = { info: new Map<string, string>(), settings: {} };

  assert.deepEqual(
    [formatObstacle(unknown, server("r7.0")), formatObstacle(server("r8.8"), unknown)],
    [null, null],
  );
});
