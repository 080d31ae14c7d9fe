import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import type { SwitchoverResponse } from "../../../common/model/redis/switchover.js";
import { aStatus } from "../../../test/support/failover-views.js";
import { preparePodStop } from "./pod-stop.js";

const REFUSED = { outcome: "refused", message: "no replica", hint: "" } as const;

/** Stops a server. The time is up when the coordinator has given all `responses`. */
function stop(
  role: "primary" | "replica",
  responses: SwitchoverResponse[],
  guarding: object = { guard: { others: ["b:1"] } },
) {
  const expired = new AbortController();
  const request = (_node: unknown, respond: (response: SwitchoverResponse) => void): void => {
    const response = responses.shift();
    if (response === undefined) return expired.abort();
    if (response.outcome === "done") role = "replica";
    respond(response);
  };
  return preparePodStop({
    nodes: [
      { node: { cluster: "cache", addr: "a:1" }, epoch: 1, clusterType: "redis", checks: [], ...guarding },
    ],
    coordinators: () => [{ isSupported: true, request }],
    fencers: { announceStop: () => undefined },
    observe: async (assigned) => ({ assigned, state: role, status: aStatus({ role }) }),
    clock: { ...systemClock, sleep: async () => undefined },
    signal: expired.signal,
    timeoutMs: 60_000,
  });
}

test("PRE-STOP outlasts an election and a replica's sync, and reports the last refusal at its timeout", async () => {
  const refusals = Array.from({ length: 5 }, () => REFUSED);

  assert.match(
    await stop("primary", [...refusals, { outcome: "unavailable" }, { outcome: "done" }]),
    /can be stopped/,
  );
  await assert.rejects(stop("primary", refusals), /within 1m: no replica/);
});

test("PRE-STOP waits for a leader on a replica, but not on a single server", async () => {
  await assert.rejects(stop("replica", []), /no leader/);
  assert.match(await stop("primary", [], {}), /has no replicas/);
});
