import assert from "node:assert/strict";
import { test } from "node:test";

import { chooseSkipped, shouldTakeBack, type LocalResult } from "./skip-rule.js";

test("a failing server is skipped sooner than by three checks of HAProxy, and returns with its first pass", () => {
  const changes = play([failsBetween(10, 20), never, never]);

  assert.deepEqual(
    changes.map(({ skipped }) => skipped),
    ["0", ""],
  );
  assert.ok((changes[0]?.second ?? Infinity) < 12);
  assert.equal(changes[1]?.second, 20);
});

test("a short stall causes no reload, also of the last server in use", () => {
  assert.deepEqual(play([failsBetween(10, 11), never]), []);
  assert.equal(play([failsBetween(5, Infinity), failsBetween(20, 21)]).length, 1);
});

test("servers that fail and recover together cause no reload, whatever the interval", () => {
  for (const everySec of [1, 10]) assert.deepEqual(play(Array(3).fill(failsBetween(25, 65)), everySec), []);
});

test("all servers return when the last one fails", () => {
  const changes = play([10, 20, 30].map((from) => failsBetween(from, Infinity)));

  assert.deepEqual(
    changes.map(({ skipped }) => skipped),
    ["0", "0,1", ""],
  );
});

test("a flapping server causes few reloads, and returns when it is stable", () => {
  const changes = play([(second) => second < 150 && second % 6 < 3, never, never]);

  assert.ok(changes.length <= 6, JSON.stringify(changes));
  assert.equal(changes.at(-1)?.skipped, "");
});

test("a server that has flapped returns as soon as its capacity is needed", () => {
  const changes = play([(second) => second < 60 && second % 6 < 3, failsBetween(60, Infinity), never]);

  assert.equal(changes.find(({ second }) => second > 60)?.skipped, "1");
});

type Fault = (second: number) => boolean;

function never(): boolean {
  return false;
}

function failsBetween(from: number, to: number): Fault {
  return (second) => second >= from && second < to;
}

/** Checks the servers in turn for 200 s, and returns each change of the skipped ones. */
function play(faults: readonly Fault[], everySec = 1) {
  const servers = faults.map((fails, at) => ({
    fails,
    key: String(at),
    isBackup: false,
    result: null as LocalResult | null,
    isSkipped: false,
    skips: 0,
  }));
  const changes: { second: number; skipped: string }[] = [];
  for (let nowMs = 0; nowMs < 200_000; nowMs += 100) {
    const second = nowMs / 1_000;
    for (const [at, server] of servers.entries()) {
      if (nowMs % (everySec * 1_000) !== at * everySec * 300) continue;
      const kind = server.fails(second) ? "failing" : "passing";
      server.result = {
        kind,
        sinceMs: server.result?.kind === kind ? server.result.sinceMs : nowMs,
        lastMs: nowMs,
      };
    }
    const chosen = chooseSkipped(servers, nowMs);
    for (const server of servers) {
      if (chosen.has(server.key) && !server.isSkipped) server.skips++;
      server.isSkipped = chosen.has(server.key);
    }
    const skipped = [...chosen].sort().join();
    if (skipped !== (changes.at(-1)?.skipped ?? "")) changes.push({ second, skipped });
  }
  return changes;
}

test("a recovered server waits for the coordinators, and longer if it flaps, unless most servers are out", () => {
  const isUsed = (lastMs, skips, areMostOut) =>
    shouldTakeBack(
      { result: { kind: "passing", sinceMs: 0, lastMs }, skips },
      { isTakenBack: false, areMostOut },
    );

  assert.deepEqual(
    [isUsed(0, 0, false), isUsed(3_000, 0, false), isUsed(3_000, 5, false), isUsed(0, 5, true)],
    [false, true, false, true],
  );
});
