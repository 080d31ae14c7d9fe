import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../common/async/clock.js";
import { announcementsOf } from "./announcements.js";
import { KnownClusters } from "./known-clusters.js";
import type { Watched } from "./known-clusters.js";

const [a, b, c] = [1, 2, 3].map((port) => ({ host: "h", port, isDown: false })) as [never, never, never];

test("each change is announced in Sentinel's words, after the answers are new", () => {
  const clusters = new KnownClusters(systemClock);
  const heard: string[] = [];
  clusters.onChange((news) => {
    if (news.length === 0) return;
    const words = news
      .flatMap((each) => announcementsOf(each, { quorum: 2 }))
      .map(({ channel, text }) => `${channel} ${text}`);
    heard.push(`h:${clusters.all[0]?.primary.port}`, ...words);
  });
  const first: Watched = { name: "cache", primary: a, replicas: [b], epoch: 0, downAfterMs: 1_000 };
  const gone = { host: "h", port: 1, isDown: true };

  for (const next of [
    first,
    { ...first, replicas: [b, c] },
    { ...first, primary: gone, replicas: [b, c] },
    { ...first, primary: b, replicas: [gone, c] },
    { ...first, primary: b, replicas: [a, c] },
  ])
    clusters.take([next]);

  assert.deepEqual(heard, [
    "h:1",
    "+slave slave h:3 h 3 @ cache h 1",
    "h:1",
    "+sdown master cache h 1",
    "+odown master cache h 1 #quorum 2/2",
    "h:2",
    "+switch-master cache h 1 h 2",
    "+slave slave h:1 h 1 @ cache h 2",
    "+slave slave h:3 h 3 @ cache h 2",
    "h:2",
    "-sdown slave h:1 h 1 @ cache h 2",
  ]);
});
