import assert from "node:assert/strict";
import { test } from "node:test";

import { nodeRecord } from "../../../test/support/fake-replica.js";
import type { Evidence } from "../../evidence/evidence.js";
import { withoutStaleLookups } from "./process-identity.js";
import { desiredChange } from "../../decide/transitions.js";

function seen(role: string, ip: string | undefined, reason?: string): Evidence {
  const observation = { outcome: reason === undefined ? "passed" : "failed", reason };
  const history = { facts: { ip }, process: { runId: "run" }, report: { observation } };
  return { role, status: reason === undefined ? "passing" : "failing", history } as unknown as Evidence;
}

test("with connect_by: ip, a pod that returns empty gets its new address while it is still down", () => {
  const record = nodeRecord("cache", "a:1", { state: "down", ip: "192.0.2.1" });
  const ipWith = (failoverPolicy: object, role: string) => {
    const state = {
      config: { value: { clusters: { cache: { type: "redis", checks: [], failoverPolicy } } } },
      featureLevel: { level: 21 },
    };
    return desiredChange(state, record, "down", [], { evidence: [seen(role, "192.0.2.2", "staleReplica")] })
      .ip;
  };

  assert.equal(ipWith({ connectBy: "ip" }, "local"), "192.0.2.2");
  assert.equal(ipWith({ connectBy: "ip" }, "own"), "192.0.2.1");
  assert.equal(ipWith({}, "local"), "192.0.2.1");
});

test("outdated DNS answers are no evidence against a server that responds to its agent", () => {
  const [local, current] = [seen("local", "192.0.2.2"), seen("own", "192.0.2.2", "timedOut")];
  const stale = [
    seen("own", "192.0.2.1", "timedOut"),
    seen("own", undefined, "refused"),
    seen("own", "192.0.2.2", "dns"),
  ];

  assert.deepEqual(withoutStaleLookups([local, current, ...stale]), [local, current]);
  for (const all of [stale, [seen("local", "192.0.2.2", "refused"), ...stale]])
    assert.deepEqual(withoutStaleLookups(all), all);
});
