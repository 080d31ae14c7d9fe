import assert from "node:assert/strict";
import { test } from "node:test";

import { withOnly } from "../schedule.js";
import { describeTrafficSchedule } from "./describe.js";
import { trafficSchedule } from "./random-schedule.js";
import { lengthMs, spansOf } from "./schedule.js";
import type { TrafficFault } from "./schedule.js";

const schedules = (count: number) => Array.from({ length: count }, (_, at) => trafficSchedule(at + 1));

test("traffic schedules follow from their seeds, and 50 of them have every kind of fault", () => {
  const text = schedules(50).flatMap(describeTrafficSchedule).join("\n");

  assert.deepEqual(schedules(5), schedules(5));
  for (const kind of [
    ...[
      /crash server.*lasting/,
      /stall server/,
      /and requests fail/,
      /: requests fail/,
      /checks fail.*on and off/,
    ],
    ...[
      /% load on/,
      /server drops/,
      /-> server on/,
      /<->/,
      /power loss/,
      /full disk/,
      /all proxies/,
      /agent on h1/,
    ],
    ...[/coordinator on h\d h\d/, /rolling restart/, /port 8081/, /wrong check/, /proxy settings/, /restore/],
  ])
    assert.match(text, kind);
});

test("the faults that never end leave a quorum and the agent that serves DNS", () => {
  for (const schedule of schedules(500))
    for (const span of spansOf(schedule)) {
      assert.ok(span.fromMs < Math.min(span.untilMs, lengthMs(schedule)));
      const isServerOnly =
        ["fail", "nodes"].includes(span.kind) || ("program" in span && span.program === "server");
      if (span.untilMs >= lengthMs(schedule) && !isServerOnly)
        assert.doesNotMatch(span.hosts.join(), /h1|h2/);
    }
});

test("a deploy stops one server at a time, and a flapping fault alternates", () => {
  const faults: TrafficFault[] = [
    { kind: "deploy", hosts: ["h1", "h2"], rounds: 2, atMs: 1, durationMs: 8 },
    { kind: "fail", what: "checks", hosts: ["h3"], atMs: 2, durationMs: 8, flapMs: 3 },
  ];
  const only = (number: number): string =>
    spansOf(withOnly({ ...trafficSchedule(1), faults }, [number]))
      .map(({ hosts, fromMs, untilMs }) => `${hosts.join()} ${fromMs}-${untilMs}`)
      .join(", ");

  assert.equal(only(1), "h1 1-2, h2 3-4, h1 5-6, h2 7-8");
  assert.equal(only(2), "h3 2-5, h3 8-10");
});
