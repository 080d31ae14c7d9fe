/** An event subscriber resumes at another coordinator when its own is killed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import type { CloudEvent } from "../../common/events/cloud-event.js";
import { eventually } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { runDuckctl } from "../support/duckctl.js";
import { effort } from "../support/effort.js";
import { readChanges } from "../support/event-source.js";
import type { StreamedChange } from "../support/event-source.js";
import { sharedTier } from "../support/shared-tier.js";

const KILLS = effort("ROUNDS", { usual: 1, all: 3 });
const IMMUTABLE_FIELDS = ["index", "at", "events"];

const runningTier = sharedTier({ yaml: "clusters: {web: {type: tcp}}" });

test("when a subscriber's coordinator is killed, another one sends the remaining events exactly once", async (t) => {
  const tier = await runningTier();
  const end = new AbortController();
  t.after(() => end.abort());
  const reader = startReader(tier, end.signal);
  const writer = startWriter(tier, end.signal);

  for (let kill = 0; kill < KILLS; kill++) {
    const before = reader.heard.length;
    await eventually("changes arrive", async () => reader.heard.length >= before + 10);
    const source = tier.of(reader.source());
    await source.program().kill();
    await eventually("the reader switches to another coordinator", async () => reader.source() !== source.id);
    const after = reader.heard.length;
    await eventually("another coordinator sends changes", async () => reader.heard.length > after);
    assert.notEqual(reader.source(), source.id);
    await source.start();
  }
  await writer.stop();

  const last = Math.max(...(await Promise.all(tier.members.map(({ http }) => indexOf(http)))));
  for (const { http, id } of tier.members) {
    await eventually("all know all", async () => (await indexOf(http)) >= last);
    const stored = await listOf(http);
    await eventually(
      "the reader, too",
      async () => (reader.heard.at(-1)?.index ?? 0) >= (stored.at(-1)?.index ?? 0),
    );
    // The coordinators may have added events about themselves since, such as an election or a member's return.
    const upTo = Math.max(last, stored.at(-1)?.index ?? 0);
    assert.deepEqual(
      reader.heard.filter(({ index }) => index <= upTo).map(immutablePart),
      stored.map(immutablePart),
      id,
    );
  }
  t.diagnostic(`${reader.heard.length} changes over ${KILLS} killed coordinators`);
});

test("duckctl events --follow prints every event once and in order across killed leaders, also when resumed with --since", async (t) => {
  const tier = await runningTier();
  const end = new AbortController();
  t.after(() => end.abort());
  const steady = startFollower(tier, end.signal);
  const resuming = startFollower(tier, end.signal);
  const writer = startWriter(tier, end.signal);

  for (let kill = 0; kill < KILLS; kill++) {
    const before = Math.min(steady.told.length, resuming.told.length);
    await eventually("both hear", async () =>
      [steady, resuming].every(({ told }) => told.length >= before + 10),
    );
    assert.equal(await resuming.leave(), 130);
    const leader = await tier.leader();
    await leader.program().kill();
    const after = steady.told.length;
    await eventually("another one leads, and it goes on", async () => steady.told.length >= after + 5);
    resuming.comeBack();
    await leader.start();
  }
  await writer.stop();

  const stored = await eventually("both know all", async () => {
    const { out } = await tier.duckctl("events", "-o", "json");
    const ids = idsOf(JSON.parse(out || "[]") as CloudEvent[]);
    return [steady, resuming].every(({ told }) => told.length >= ids.length) && ids;
  });
  for (const { told } of [steady, resuming]) assert.deepEqual(idsOf(told).slice(0, stored.length), stored);
  t.diagnostic(`${stored.length} events over ${KILLS} killed leaders`);
});

/** Runs `duckctl events --follow`. After `comeBack`, it resumes from the last event that it printed. */
function startFollower({ members }: CoordinatorTier, signal: AbortSignal) {
  const told: CloudEvent[] = [];
  const env = { DUCK_SERVER: members.map(({ grpc }) => grpc).join(",") };
  const follow = () => {
    const visit = new AbortController();
    const last = told.at(-1);
    const since = last === undefined ? [] : ["--since", last.id];
    const done = runDuckctl(["events", "--follow", "-o", "json", ...since], {
      env,
      out: (line) => void told.push(JSON.parse(line) as CloudEvent),
      signal: AbortSignal.any([signal, visit.signal]),
    });
    return { visit, done };
  };
  let now = follow();
  return {
    told,
    /** Resolves with duckctl's exit code. */
    leave: async (): Promise<number> => {
      now.visit.abort();
      return (await now.done).code;
    },
    comeBack: () => void (now = follow()),
  };
}

function idsOf(events: readonly CloudEvent[]): readonly string[] {
  return events.map(({ id }) => id);
}

/** Reads the event stream like an `EventSource` that fails over between several addresses. */
function startReader(tier: CoordinatorTier, signal: AbortSignal) {
  const heard: StreamedChange[] = [];
  let at = 0;
  const source = () => tier.members[at % tier.members.length] ?? assert.fail();
  void (async () => {
    for (; !signal.aborted; at++) {
      try {
        for await (const change of readChanges(source().http, heard.at(-1)?.index ?? 0)) heard.push(change);
      } catch {
        // This coordinator was killed or has not restarted yet. Try the next one.
      }
    }
  })();
  return { heard, source: () => source().id };
}

/** Alternately adds and removes a node until it is stopped. */
function startWriter(tier: CoordinatorTier, signal: AbortSignal) {
  const stopping = new AbortController();
  const done = (async () => {
    for (let at = 0; !AbortSignal.any([signal, stopping.signal]).aborted; at++) {
      const what = at % 2 === 0 ? ["add", "web", "10.0.0.1:80"] : ["remove", "web", "10.0.0.1:80", "--yes"];
      await tier.duckctl("nodes", ...what);
      await delay(100);
    }
  })();
  return {
    stop: () => {
      stopping.abort();
      return done;
    },
  };
}

async function indexOf(http: string): Promise<number> {
  const { headers } = await fetch(`http://${http}/api/v1/nodes`);
  return Number(headers.get("clusterduck-index"));
}

async function listOf(http: string): Promise<readonly StreamedChange[]> {
  const answer = await fetch(`http://${http}/api/v1/events`, { headers: { accept: "application/json" } });
  return (await answer.json()) as StreamedChange[];
}

/** Returns the immutable fields of a change, without the current state of its nodes. */
function immutablePart(change: StreamedChange): object {
  return Object.fromEntries(Object.entries(change).filter(([name]) => IMMUTABLE_FIELDS.includes(name)));
}
