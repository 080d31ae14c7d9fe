import assert from "node:assert/strict";
import { test } from "node:test";

import { parseTraffic } from "./traffic.js";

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
