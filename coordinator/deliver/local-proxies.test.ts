import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { LocalProxySchema } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { HEALTHY_PROXY } from "../../test/support/delivery-fixtures.js";
import type { BalancerSyncStatus, ProxySyncStatus } from "./sync-status.js";
import { localProxiesToWire, withProxiesOfPeers } from "./local-proxies.js";

const APPLIED: ProxySyncStatus = {
  target: "local",
  wantedGeneration: "g1",
  appliedGeneration: "g1",
  observedGeneration: "g1",
  state: "converged",
  error: "",
  warnings: [],
  ageMs: 3,
  lagMs: 0,
  method: "reload",
  durationMs: 1,
  health: { ...HEALTHY_PROXY, connections: 4 },
};
const C1 = { id: "c1", boot: "boot of c1" };
const REFUSED: ProxySyncStatus = { ...APPLIED, state: "failed", error: "HAProxy refuses it", lagMs: 9 };

test("the leader's status includes the local proxies of all coordinators", () => {
  const shown = withProxiesOfPeers(
    [balancer("g1", APPLIED)],
    C1,
    reports({ c2: REFUSED, c3: APPLIED }),
    0,
  )[0];

  assert.deepEqual(shown?.proxies, [
    { ...APPLIED, target: "local@c1" },
    { ...REFUSED, target: "local@c2" },
    { ...APPLIED, target: "local@c3" },
  ]);
});

test("a report about an older generation shows the proxy as pending", () => {
  const shown = withProxiesOfPeers([balancer("g2", APPLIED)], C1, reports({ c2: APPLIED }), 0)[0];

  assert.equal(shown?.proxies[1]?.state, "pending");
});

test("the lag of a report grows with the time since it was received", () => {
  const frozen = {
    ...APPLIED,
    state: "behind",
    lagMs: 2_000,
    health: { ...HEALTHY_PROXY, silentSinceMs: -2_000 },
  } as const;

  const [line] =
    withProxiesOfPeers([balancer("g1", APPLIED)], C1, reports({ c2: frozen }), 700)[0]?.proxies.slice(1) ??
    [];

  assert.deepEqual([line?.lagMs, line?.health?.silentSinceMs], [2_700, -2_000]);
});

test("coordinators on one host are shown with one proxy, whichever of them owns the file", () => {
  const standby = { ...APPLIED, state: "failed", error: 'Cannot manage "/etc/haproxy.cfg": …' } as const;
  const targets = (own: ProxySyncStatus, others: Parameters<typeof withProxiesOfPeers>[2]) =>
    withProxiesOfPeers([balancer("g1", own)], C1, others, 0)[0]?.proxies.map(({ target }) => target);

  assert.deepEqual(targets(standby, reports({ c2: APPLIED, c3: standby }, "c1")), ["local@c2"]);
  assert.deepEqual(
    targets(APPLIED, reports({ c2: standby })),
    ["local@c1", "local@c2"],
    "another process owns the file on that host",
  );
});

test("a single local proxy keeps the name local, and the proxies of agents are not reported", () => {
  const alone = balancer("g1", APPLIED);
  const ofAgent = balancer("g1", { ...APPLIED, target: "edge-1" });

  assert.deepEqual(withProxiesOfPeers([alone], C1, new Map(), 0), [alone]);
  assert.deepEqual(localProxiesToWire([ofAgent], "", 0), []);
});

function balancer(wantedGeneration: string, ...proxies: readonly ProxySyncStatus[]): BalancerSyncStatus {
  return {
    name: "edge",
    wantedGeneration,
    config: "",
    warnings: [],
    refusals: [],
    unclaimed: "",
    proxies,
  };
}

/** Builds the reports that the leader receives from coordinators with these proxy statuses. */
function reports(lines: Readonly<Record<string, ProxySyncStatus>>, host?: string) {
  return new Map(
    Object.entries(lines).map(([id, line]) => [
      id,
      {
        proxies: localProxiesToWire([balancer("g1", line)], `boot of ${host ?? id}`, 0).map((each) =>
          create(LocalProxySchema, each),
        ),
        atMs: 0,
      },
    ]),
  );
}
