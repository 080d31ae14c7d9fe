import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../test/support/virtual-clock.js";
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
