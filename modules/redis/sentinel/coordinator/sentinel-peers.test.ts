import assert from "node:assert/strict";
import { test } from "node:test";

import { sentinelTierOf } from "./sentinel-peers.js";

test("other coordinators are listed as Sentinels with their downtime, except on another host's loopback", () => {
  const members = [
    { id: "c1", sentinelAddress: "10.0.0.1:26379", state: "answers" },
    { id: "c2", sentinelAddress: "10.0.0.2:26379", state: "answers", silentMs: 20 },
    { id: "c3", sentinelAddress: "10.0.0.3:26379", state: "missing", silentMs: 7_000 },
    { id: "c4", sentinelAddress: "127.0.0.1:26379", state: "answers" },
  ].map((member) => ({ ...member, role: "voter", networkIdentity: member.id, removedAtMs: null }));

  const { others, quorum, usable } = sentinelTierOf({
    self: members[0],
    state: { members: new Map(members.map((member) => [member.id, member])) },
    log: { leadership: () => ({ leaderId: "c1" }) },
    watch: { members: () => members },
  } as unknown as Parameters<typeof sentinelTierOf>[0]);

  assert.deepEqual(
    others.map(({ host, downMs }) => [host, downMs]),
    [
      ["10.0.0.2", null],
      ["10.0.0.3", 7_000],
    ],
  );
  assert.deepEqual([quorum, usable], [3, 3]);
});
