import assert from "node:assert/strict";
import { test } from "node:test";

import type { ServerStatus } from "../../../../common/redis/status.js";
import { aStatus } from "../../../../test/support/failover-views.js";
import { lostBytesOf } from "./data-loss.js";

const HISTORY = [
  { id: "id", endOffset: null },
  { id: "old", endOffset: 500 },
];

function lost(status: Partial<ServerStatus>, hasRestarted: boolean, removedKeys = 0): number | null {
  return lostBytesOf({ history: HISTORY, keys: 100 }, aStatus({ replicationId: "old", ...status }), {
    hasRestarted,
    removedKeys,
  });
}

test("the offset of a primary that kept running shows its loss, unless pings or expired keys explain it", () => {
  assert.equal(lost({ offset: 500 }, false), 0);
  assert.equal(lost({ offset: 527 }, false), 27);
  assert.equal(lost({ offset: 514 }, false), null);
  assert.equal(lost({ offset: 3_000 }, false, 100), null);
  assert.equal(lost({ offset: 3_000 }, false, 1), 2_500);
});

test("after a restart, only writes in the snapshot are a known loss", () => {
  const loaded = (endOffset: number) => ({
    replicationId: "new",
    offset: 9_000,
    previous: { id: "old", endOffset },
  });

  assert.equal(lost(loaded(500), true), null, "keys expired while it loaded");
  assert.equal(lost(loaded(551), true), null, "a ping, and the request of a clean shutdown");
  assert.equal(lost(loaded(600), true), 100);
  assert.equal(lost({ offset: 600, hasBacklog: false }, true), 100, "it started fenced");
  assert.equal(lost({ offset: 200 }, true), null, "an old snapshot does not show that nothing was lost");
  assert.equal(lost({ replicationId: "new", offset: 0 }, true), null);
});
