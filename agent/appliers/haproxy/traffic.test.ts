import assert from "node:assert/strict";
import { test } from "node:test";

import { createCounterReader, parseTraffic } from "./traffic.js";

test("errors are the 5xx responses of HTTP frontends plus the failed connections of TCP backends", () => {
  const info = "Name: HAProxy\nPid: 4711\nStart_time_sec: 1700000000\nCurrConns: 7\nCumConns: 12\n\n";
  const stats = [
    "# pxname,svname,stot,econ,hrsp_5xx,req_tot,mode,",
    "web,FRONTEND,90,,4,100,http,",
    "web,BACKEND,90,3,4,100,http,",
    "redis,FRONTEND,50,,,,tcp,",
    "redis,BACKEND,50,2,,,tcp,",
  ].join("\n");

  assert.deepEqual(parseTraffic(`${info}${stats}\n\n`), {
    worker: "4711@1700000000",
    connections: 7,
    traffic: { requests: 150, errors: 6 },
    http: { total: 90, open: 0 },
  });
  assert.equal(parseTraffic("Unknown command\n"), null);
});

test("the servers' counters are read again only after traffic, and an error message is no reading", async () => {
  const stats = "# pxname,svname,stot,hrsp_5xx,mode,\nweb,a:1,9,4,http,\nredis,b:1,5,,tcp,\n";
  const responses = [stats, "Can't find the target PID\n"];
  let nowMs = 0;
  const read = createCounterReader(
    { run: async () => responses.shift() ?? "" },
    { monotonicMs: () => (nowMs += 1_000) },
  );
  const after = (total: number) =>
    read({ worker: "1", connections: 0, traffic: { requests: total, errors: 0 }, http: { total, open: 0 } });

  const first = await after(9);

  assert.deepEqual(
    first?.servers.map(({ server, failed }) => [server, failed]),
    [["a:1", 4]],
  );
  assert.equal(await after(9), first);
  assert.equal(await after(10), null);
});
