import assert from "node:assert/strict";
import { test } from "node:test";

import { chooseServers, withObservation, type LocalResults } from "./skip-rule.js";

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

test("an unreachable server stays skipped while the checks of all others fail or flap", () => {
  for (const others of [
    failsBetween(10, Infinity),
    failsBetween(20, Infinity),
    (second) => second >= 10 && second % 3 < 2,
  ]) {
    const changes = play([(second) => second >= 10 && second < 100 && "unreachable", others, others]);

    assert.equal(changes[0].skipped, "0");
    assert.ok(changes[0].second < 13 && changes[1].second >= 100, JSON.stringify(changes));
  }
});

test("servers that become unreachable together cause no reload", () => {
  const cut: Fault = (second) => second >= 25 && second < 65 && "unreachable";
  for (const everySec of [1, 10]) assert.deepEqual(play([cut, cut, cut], everySec), []);
});

test("a server out of rotation is used from its first pass until it fails again", () => {
  assert.deepEqual(play([(second) => second < 10 || second >= 20, never, never], 1, [0]), [
    { second: 0, skipped: "0" },
    { second: 10, skipped: "" },
    { second: 20, skipped: "0" },
  ]);
});

test("a flapping server out of rotation causes few reloads, until its capacity is needed", () => {
  const changes = play([(second) => second % 4 < 2, failsBetween(100, Infinity), never, never], 1, [0]);

  assert.ok(changes.filter(({ second }) => second < 100).length <= 8);
  assert.ok(changes.some(({ second, skipped }) => second < 105 && skipped === "1"));
});

test("a server out of rotation that fails its check is not used when the others are unreachable", () => {
  assert.deepEqual(play([() => true, () => "unreachable"], 1, [0]), [{ second: 0, skipped: "0" }]);
});

test("reloads for a flapping server end, also beside a dead one or under a wrong check", () => {
  const flapping: Fault = (second) => second % 6 < 3;
  const cases: Fault[][] = [
    [flapping, () => "refused", never, never],
    [flapping, flapping, never, never],
    [(second) => (flapping(second) ? "unreachable" : true), () => true, () => true],
    [(second) => (flapping(second) ? "refused" : true), () => true, () => true],
  ];

  for (const faults of cases) {
    const seconds = play(faults).map(({ second }) => second);
    assert.ok(seconds.length < 50 && seconds.every((second) => second <= 150), seconds.join());
  }
});

test("a server that hangs or fails does not get the traffic of overloaded or restarting ones", () => {
  assert.deepEqual(play([() => "timedOut", () => "unreachable", () => "unreachable"]), []);
  assert.deepEqual(play([() => true, () => "refused", () => "refused"]), []);
});

type Fault = (second: number) => boolean | "unreachable" | "refused" | "timedOut";

function never(): boolean {
  return false;
}

function failsBetween(from: number, to: number): Fault {
  return (second) => second >= from && second < to;
}

/** Checks the servers in turn for 200 s, and returns each change of the skipped ones. */
function play(faults: readonly Fault[], everySec = 1, outOfRotation: number[] = []) {
  const servers = faults.map((fails, at) => ({
    fails,
    key: String(at),
    isBackup: false,
    results: null as LocalResults | null,
    isInRotation: !outOfRotation.includes(at),
    isUsed: !outOfRotation.includes(at),
    skips: 0,
  }));
  const changes: { second: number; skipped: string }[] = [];
  for (let nowMs = 0; nowMs < 200_000; nowMs += 100) {
    const second = nowMs / 1_000;
    for (const [at, server] of servers.entries()) {
      if (nowMs % (everySec * 1_000) !== at * everySec * 300) continue;
      const fault = server.fails(second);
      const result = fault
        ? { outcome: "failed", reason: fault === true ? "badStatus" : fault }
        : { outcome: "passed" };
      server.results = withObservation(server.results, result, true, nowMs);
    }
    const chosen = chooseServers(servers, nowMs);
    for (const server of servers) {
      if (server.isUsed && !chosen.includes(server)) server.skips++;
      server.isUsed = chosen.includes(server);
    }
    const skipped = servers.flatMap(({ key, isUsed }) => (isUsed ? [] : key)).join();
    if (skipped !== (changes.at(-1)?.skipped ?? "")) changes.push({ second, skipped });
  }
  return changes;
}
