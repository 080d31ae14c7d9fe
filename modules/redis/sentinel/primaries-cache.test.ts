import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import type { Instance } from "./known-clusters.js";
import { PrimariesCache } from "./primaries-cache.js";
import { NO_PRIMARIES } from "../../../agent/state-store.js";

test("a lagging coordinator never sends clients back to a former primary", () => {
  const cache = new PrimariesCache(NO_PRIMARIES, systemClock);
  const report = (term: number, index: number, port: number): boolean =>
    cache.update({
      position: { term, index },
      sentinels: [],
      quorum: 2,
      clusters: [
        {
          name: "cache",
          primary: { host: "h", port, isDown: false },
          replicas: [],
          epoch: 0,
          downAfterMs: 1_000,
        },
      ],
    });

  assert.deepEqual(
    [report(2, 7, 1), report(2, 9, 2), report(2, 8, 1), report(1, 99, 1)],
    [true, true, false, false],
  );
  assert.equal(cache.clusters.all[0]?.primary.port, 2);
});

test("offsets are served but never stored, and a report without INFO keeps the last one", () => {
  const cache = new PrimariesCache(NO_PRIMARIES, systemClock);
  const primary = { host: "h", port: 1, isDown: false };
  const info = {
    runId: "r",
    isPrimary: false,
    source: primary,
    isLinkUp: true,
    priority: 100,
    isAnnounced: false,
    announcedAs: null,
  };
  const update = (details: Partial<Instance>): boolean =>
    cache.update({
      position: { term: 1, index: 1 },
      sentinels: [],
      quorum: 1,
      clusters: [
        {
          name: "cache",
          primary,
          replicas: [{ ...primary, port: 2, ...details }],
          epoch: 0,
          downAfterMs: 1_000,
        },
      ],
    });
  const atOffset = (offset: number) => ({ info, progress: { offset, linkDownMs: 0, repliedAtMs: offset } });

  assert.deepEqual([update(atOffset(1)), update(atOffset(2))], [true, false]);
  assert.equal(cache.clusters.all[0]?.replicas[0]?.progress?.offset, 2);
  assert.equal(update({}), false);
  assert.deepEqual(cache.clusters.all[0]?.replicas[0]?.info, info);
});

test("the agent's own fence hides a primary, and a reported one does so only while there is a leader", () => {
  const cache = new PrimariesCache(NO_PRIMARIES, systemClock);
  const report = (details: Partial<Instance>): boolean => {
    const primary = { host: "::1", port: 1, isDown: false, ...details };
    const clusters = [{ name: "cache", primary, replicas: [], epoch: 0, downAfterMs: 1_000 }];
    return cache.update({ ...NO_PRIMARIES, position: { term: 1, index: 1 }, clusters });
  };
  const events: string[] = [];
  cache.clusters.onChange((changes) => void events.push(...changes.map(({ kind }) => kind)));
  report({});

  cache.withhold([{ cluster: "cache", addr: "[::1]:1" }], false);
  assert.equal(report({}), false);
  cache.withhold([], true);
  report({ isFenced: true });
  cache.withhold([], false);

  assert.deepEqual(events, ["down", "up", "down", "up"]);
});
