import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { createUnreachableCheck } from "./unreachable-servers.js";

test("a server in rotation is reported once HAProxy's own check has had it down for 10 s", async () => {
  const servers = [
    ...[
      "web,lost,DOWN,12",
      "web,just-died,DOWN,3",
      "web,returns,DOWN 1/2,40",
      "web,by-agent,DOWN (agent),40",
    ],
    ...["web,set-aside,MAINT,40", "web,well,UP,40", "web,unchecked,no check,40"],
  ];
  const channel = {
    run: async ([command = ""]: readonly string[]) =>
      `# pxname,svname,status,lastchg,\n${command.includes(" 4 ") ? servers.join(",\n") : "web,BACKEND,UP,40"},\n`,
  };

  const check = createUnreachableCheck(channel, new VirtualClock());

  assert.deepEqual(await check(), ["web/lost", "web/returns"]);
});

test("only connections that fail now count against a server", async () => {
  const failures = { old: 50, other: 0 };
  const channel = {
    run: async ([command = ""]: readonly string[]) => {
      const rows = command.includes(" 4 ") ? failures : { BACKEND: failures.old + failures.other };
      const lines = Object.entries(rows).map(([name, count]) => `web,${name},UP,${count},${count},\n`);
      return `# pxname,svname,status,econ,connect,\n${lines.join("")}`;
    },
  };
  const clock = new VirtualClock();
  const check = createUnreachableCheck(channel, clock);
  assert.deepEqual(await check(), [], "failures from before the agent started");
  assert.deepEqual(await check(), []);

  for (let second = 0; second < 60; second += 5) {
    failures.other++;
    assert.deepEqual(await check(), ["web/other"]);
    await clock.advance(5_000);
    assert.deepEqual(await check(), ["web/other"]);
  }

  await clock.advance(30_000);
  assert.deepEqual(await check(), [], "no client has connected since");
});
