import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { announcementsOf } from "./announcements.js";
import { KnownClusters } from "./known-clusters.js";
import type { MasterGroup } from "./known-clusters.js";

const [a, b, c] = [1, 2, 3].map((port) => ({ host: "h", port, isDown: false })) as [never, never, never];

test("each change is published as Sentinel's events, after the replies have been updated", () => {
  const clusters = new KnownClusters(systemClock);
  const published: string[] = [];
  clusters.onChange((events) => {
    if (events.length === 0) return;
    const messages = events
      .flatMap((each) => announcementsOf(each, { quorum: 2 }))
      .map(({ channel, text }) => `${channel} ${text}`);
    published.push(`h:${clusters.all[0]?.primary.port}`, ...messages);
  });
  const first: MasterGroup = { name: "cache", primary: a, replicas: [b], epoch: 0, downAfterMs: 1_000 };
  const gone = { host: "h", port: 1, isDown: true };

  for (const next of [
    first,
    { ...first, replicas: [b, c] },
    { ...first, primary: gone, replicas: [b, c] },
    { ...first, primary: b, replicas: [gone, c] },
    { ...first, primary: b, replicas: [a, c] },
  ])
    clusters.update([next]);

  assert.deepEqual(published, [
    "h:1",
    "+slave slave h:3 h 3 @ cache h 1",
    "h:1",
    "+sdown master cache h 1",
    "+odown master cache h 1 #quorum 2/2",
    "h:2",
    "+switch-master cache h 1 h 2",
    "+slave slave h:1 h 1 @ cache h 2",
    "+sdown slave h:1 h 1 @ cache h 2",
    "+slave slave h:3 h 3 @ cache h 2",
    "h:2",
    "-sdown slave h:1 h 1 @ cache h 2",
  ]);
});
