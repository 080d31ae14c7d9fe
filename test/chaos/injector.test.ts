import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../support/virtual-clock.js";
import { effectsOf } from "./effects.js";
import { Injector } from "./injector.js";
import type { Lab } from "./lab.js";
import { PLAIN_SETUP } from "./scene.js";
import type { Action, Fault } from "./schedule.js";

/** Injects faults on the primary's host at their times, heals at second 10, and returns the lab's calls. */
async function inject(
  ...faults: readonly (readonly [atMs: number, action: Action, durationMs: Fault["durationMs"]])[]
) {
  const clock = new VirtualClock({ startMs: 0 });
  const calls: string[] = [];
  const record =
    (name: string) =>
    (...args: readonly unknown[]) =>
      void calls.push(
        `${clock.monotonicMs()} ${name} ${args.map((each) => JSON.stringify(each)).join(" ")}`.replaceAll(
          '"',
          "",
        ),
      );
  const lab = {
    setup: PLAIN_SETUP,
    manager: "clusterduck",
    nowMs: () => clock.monotonicMs(),
    sleep: (durationMs: number, signal?: AbortSignal) => clock.sleep(durationMs, signal),
    untilStarted: () => clock.sleep(500),
    // The coordinators have no leader for the first two seconds.
    operate: (operation: unknown) => (record("operate")(operation), clock.monotonicMs() >= 2_000),
    ...Object.fromEntries(
      ["signal", "launch", "powerOff", "powerOn", "cut"].map((name) => [name, record(name)]),
    ),
  } as unknown as Lab;
  const [injector, healing] = [new Injector(lab), new AbortController()];
  for (const [atMs, action, durationMs] of faults) {
    const fault: Fault = { ...action, target: "primary", after: "previous", delayMs: 0, durationMs };
    const effects = effectsOf(fault, lab, { primary: "h1", leader: "h1" });
    clock.after(atMs, () => void injector.inject(fault, effects, healing.signal));
  }
  clock.after(10_000, () => healing.abort());
  await clock.advance(20_000);
  return {
    calls,
    periods: injector.disturbances.map(({ state, fromMs, untilMs }) => `${state} ${fromMs}-${untilMs}`),
  };
}

test("a program runs again only when its last fault has ended", async () => {
  const { calls, periods } = await inject(
    [0, { kind: "stall", programs: ["redis"] }, "lasting"],
    [1_000, { kind: "stop", programs: ["redis"] }, 2_000],
    [2_000, { kind: "crash", programs: ["redis"], isWiped: true }, 2_000],
  );

  assert.deepEqual(calls, [
    "0 signal h1 redis SIGSTOP",
    "1000 signal h1 redis SIGKILL",
    "4000 launch h1 redis {isWiped:true}",
    "4000 signal h1 redis SIGSTOP",
    "10000 signal h1 redis SIGCONT",
  ]);
  assert.deepEqual(periods, ["down 1000-3000", "down 2000-4000", "stalled 0-10000"]);
});

test("a link stays cut when its host reboots", async () => {
  const { calls } = await inject(
    [0, { kind: "cut", peers: "first replica", direction: "in", flap: null }, 5_000],
    [1_000, { kind: "powerLoss" }, 1_000],
  );

  assert.deepEqual(
    calls.filter((call) => !call.includes("signal") && !/agent|coordinator/.test(call)),
    [
      "0 cut [[h2,h1]]",
      "1000 powerOff h1",
      "2000 powerOn h1",
      "2000 cut [[h2,h1]]",
      "2000 launch h1 redis {isWiped:false}",
      "5000 cut []",
    ],
  );
});

test("the history has each outage of a flapping link, and a starvation as one period", async () => {
  const { calls, periods } = await inject(
    [0, { kind: "cut", peers: "first replica", direction: "out", flap: { downMs: 2_000, upMs: 500 } }, 4_000],
    [5_000, { kind: "starve", programs: ["agent"], pauseMs: 1_000 }, 3_000],
  );

  assert.deepEqual(periods, ["cut 0-2000", "cut 2500-4000", "starved 5000-8000"]);
  assert.deepEqual(
    calls.filter((call) => call.includes("agent")).map((call) => call.split(" ").at(-1)),
    ["SIGSTOP", "SIGCONT", "SIGSTOP", "SIGCONT", "SIGSTOP", "SIGCONT"],
  );
});

test("two starvations of one program cause no longer pause than either", async () => {
  const { calls } = await inject(
    [0, { kind: "starve", programs: ["agent"], pauseMs: 500 }, "lasting"],
    [100, { kind: "starve", programs: ["agent"], pauseMs: 300 }, "lasting"],
  );

  const times = calls.map((call) => Number.parseInt(call, 10));
  const pauses = calls.flatMap((call, at) => (call.endsWith("SIGCONT") ? times[at] - times[at - 1] : []));
  assert.ok(pauses.length > 10 && Math.max(...pauses) <= 500, pauses.join());
});

test("a removed server returns empty and fenced, and the operator repeats a command that fails", async () => {
  const { calls } = await inject([1_000, { kind: "remove" }, 4_000]);

  assert.deepEqual(calls, [
    "1000 signal h1 redis SIGTERM",
    "1000 operate {kind:remove,host:h1}",
    "2000 operate {kind:remove,host:h1}",
    "5000 launch h1 redis {isWiped:true,isFenced:true}",
    "5500 operate {kind:add,host:h1}",
  ]);
});

test("a blocked port stops the other hosts and the application", async () => {
  const { calls } = await inject([0, { kind: "block" }, 1_000]);

  assert.deepEqual(calls, ["0 cut [[application,h1,redis],[h2,h1,redis],[h3,h1,redis]]", "1000 cut []"]);
});
