import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { LocalProxySchema } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { HEALTHY_PROXY } from "../../test/support/delivery-fixtures.js";
import type { BalancerLine, LedgerLine } from "./ledger.js";
import { localProxiesToWire, withProxiesElsewhere } from "./local-proxies.js";

const TAKEN: LedgerLine = {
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
const REFUSED: LedgerLine = { ...TAKEN, state: "failed", error: "HAProxy refuses it", lagMs: 9 };

test("the leader's ledger has the proxies beside all coordinators", () => {
  const shown = withProxiesElsewhere([balancer("g1", TAKEN)], C1, told({ c2: REFUSED, c3: TAKEN }), 0)[0];

  assert.deepEqual(shown?.proxies, [
    { ...TAKEN, target: "local@c1" },
    { ...REFUSED, target: "local@c2" },
    { ...TAKEN, target: "local@c3" },
  ]);
});

test("what a coordinator told before something newer was wanted is no proof that its proxy has that", () => {
  const shown = withProxiesElsewhere([balancer("g2", TAKEN)], C1, told({ c2: TAKEN }), 0)[0];

  assert.equal(shown?.proxies[1]?.state, "pending");
});

test("what was told a moment ago is older by that moment", () => {
  const frozen = {
    ...TAKEN,
    state: "behind",
    lagMs: 2_000,
    health: { ...HEALTHY_PROXY, silentSinceMs: -2_000 },
  } as const;

  const [line] =
    withProxiesElsewhere([balancer("g1", TAKEN)], C1, told({ c2: frozen }), 700)[0]?.proxies.slice(1) ?? [];

  assert.deepEqual([line?.lagMs, line?.health?.silentSinceMs], [2_700, -2_000]);
});

test("coordinators on one host have one proxy, whichever of them has its file", () => {
  const standby = { ...TAKEN, state: "failed", error: 'Cannot manage "/etc/haproxy.cfg": …' } as const;
  const targets = (own: LedgerLine, others: Parameters<typeof withProxiesElsewhere>[2]) =>
    withProxiesElsewhere([balancer("g1", own)], C1, others, 0)[0]?.proxies.map(({ target }) => target);

  assert.deepEqual(targets(standby, told({ c2: TAKEN, c3: standby }, "c1")), ["local@c2"]);
  assert.deepEqual(
    targets(TAKEN, told({ c2: standby })),
    ["local@c1", "local@c2"],
    "somebody else has it there",
  );
});

test("a proxy alone is called local, and those that agents write have their names", () => {
  const alone = balancer("g1", TAKEN);
  const ofAgent = balancer("g1", { ...TAKEN, target: "edge-1" });

  assert.deepEqual(withProxiesElsewhere([alone], C1, new Map(), 0), [alone]);
  assert.deepEqual(localProxiesToWire([ofAgent], "", 0), []);
});

function balancer(wantedGeneration: string, ...proxies: readonly LedgerLine[]): BalancerLine {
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

/** As it arrives from coordinators whose proxies stand like this. */
function told(lines: Readonly<Record<string, LedgerLine>>, host?: string) {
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
