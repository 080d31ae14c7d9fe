import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../common/async/clock.js";
import type { Instance } from "../sentinel/known-clusters.js";
import { NOTHING_TOLD, PrimariesTold } from "./primaries-cache.js";

test("a coordinator that is behind never takes clients back to an old primary", () => {
  const told = new PrimariesTold(NOTHING_TOLD, systemClock);
  const tell = (term: number, index: number, port: number): boolean =>
    told.take({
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

  assert.deepEqual([tell(2, 7, 1), tell(2, 9, 2), tell(2, 8, 1), tell(1, 99, 1)], [true, true, false, false]);
  assert.equal(told.clusters.all[0]?.primary.port, 2);
});

test("offsets are served but never stored, and a report without INFO keeps the last one", () => {
  const told = new PrimariesTold(NOTHING_TOLD, systemClock);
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
  const take = (details: Partial<Instance>): boolean =>
    told.take({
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

  assert.deepEqual([take(atOffset(1)), take(atOffset(2))], [true, false]);
  assert.equal(told.clusters.all[0]?.replicas[0]?.progress?.offset, 2);
  assert.equal(take({}), false);
  assert.deepEqual(told.clusters.all[0]?.replicas[0]?.info, info);
});
