import assert from "node:assert/strict";
import { test } from "node:test";

import { NOW_MS, aServer, aView, anAgent, someEvidence } from "../../test/support/failover-views.js";
import { readableReplicas } from "./readable-replicas.js";

const LISTED = { addr: "b:1", ip: "198.18.0.2", runId: "run" };
const LINKED = { isLinkUp: true };
const RECENT = { respondedMs: NOW_MS };

/** The outcome is "enters" a list that lacks it, "stays" only in a list that has it, or "leaves". */
const CASES = [
  ["is in sync", "enters", { status: LINKED }],
  ["is slightly behind", "stays", { status: LINKED, evidence: { behindSinceMs: 1 } }],
  ["exceeds max_lag", "leaves", { status: LINKED, evidence: { exclusion: "lagging" } }],
  ["has just lost its link", "stays", { status: {}, unlinkedSinceMs: NOW_MS }],
  ["is syncing", "leaves", { status: {}, unlinkedSinceMs: NOW_MS - 2_000 }],
  ["is fenced", "leaves", { status: { role: "fenced" }, unlinkedSinceMs: NOW_MS - 2_000 }],
  ["is loading", "leaves", { status: { isLoading: true } }],
  ["is about to flush for a full sync", "leaves", { status: { isSyncing: true } }],
  ["has flushed for a sync that failed", "leaves", { status: { hasBacklog: false }, primary: null }],
  ["replicates from another primary", "leaves", { status: { ...LINKED, replicationId: "other" } }],
  ["is drained", "leaves", { status: LINKED, isOutOfService: true }],
  ["is stopping", "leaves", { status: LINKED, agent: anAgent({ isStopping: true }) }],
  ["is detached in a failover", "stays", { status: { role: "fenced" }, primary: null }],
  ["restarted in a failover", "leaves", { status: { role: "fenced", runId: "new" }, primary: null }],
  ["is being promoted", "leaves", { status: { role: "primary" }, primary: null }],
  ["has been recorded as the primary", "leaves", { status: LINKED, primaryAddr: "b:1" }],
  ["has not responded to a new leader yet", "stays", { status: null, ...RECENT }],
  ["stays silent", "leaves", { status: null }],
  ["lost its IP to another server", "leaves", { status: null, ...RECENT, failure: { kind: "unidentified" } }],
  ["has a new pod", "leaves", { status: null, ...RECENT, agent: anAgent({ runId: "new" }) }],
] as const;

for (const [what, outcome, details] of CASES) {
  test(`replica Service: a replica that ${what} ${outcome}`, () => {
    const { status, evidence, primary = { role: "primary" }, primaryAddr = "a:1", ...server } = details;
    const replicas = { "b:1": { runId: "run", behindSinceMs: null, exclusion: null, ...evidence } };
    const view = aView(
      [aServer("a:1", primary, { ip: "198.18.0.1" }), aServer("b:1", status, { ip: LISTED.ip, ...server })],
      { evidence: someEvidence({ replicas }) },
    );

    assert.deepEqual(readableReplicas(view, primaryAddr, []), outcome === "enters" ? [LISTED] : []);
    assert.deepEqual(readableReplicas(view, primaryAddr, [LISTED]), outcome === "leaves" ? [] : [LISTED]);
  });
}
