import assert from "node:assert/strict";
import { test } from "node:test";

import { aServer, someEvidence } from "../../../../test/support/failover-views.js";
import { positionIn } from "../../safety/history.js";
import { positionOf, witnessedLineage } from "./lineage.js";

const CONTINUED = { replicationId: "later", offset: 900, previous: { id: "id", endOffset: 500 } };
const evidence = someEvidence();
const replica = aServer("b:1", { ...CONTINUED, linkDownMs: 1_000 });

test("an ID from a partial sync ranks a replica by its offset, but proves nothing about confirmed writes", () => {
  const view = { evidence, servers: [replica] };

  assert.equal(positionOf(view, replica.status), 900);
  assert.equal(positionIn(witnessedLineage(view), replica.status), 500);
});

test("the writes of another promoted server do not count as the primary's, even on its replica", () => {
  const rival = aServer("c:1", { ...CONTINUED, role: "fenced", runId: "rival", linkDownMs: null });

  assert.equal(positionOf({ evidence, servers: [replica, rival] }, replica.status), 500);
});
