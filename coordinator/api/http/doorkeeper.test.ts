import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { test } from "node:test";

import type { Caller } from "../../../common/auth/roles.js";
import { authorizationError } from "../access/authorization.js";
import { doorkeeper } from "./doorkeeper.js";

test("an operator of one cluster gets neither what all have in common nor what another one has", () => {
  const who: Caller = { role: "operator", clusters: ["web"], name: "phone", from: "10.0.0.7:1" };
  const refused: string[] = [];
  const door = doorkeeper({
    callerOf: () => who,
    refusalOf: authorizationError,
    noteRefusal: ({ what }) => void refused.push(what),
  });
  const request = {} as IncomingMessage;
  const denied = { code: "PERMISSION_DENIED" };

  assert.equal(door.assertMay(request, "watchEvents", ""), who);
  assert.equal(door.assertMay(request, "watchEvents", "", "web"), who);
  assert.equal(door.assertMay(request, "setNodeIntent", "web/a:1"), who);
  assert.throws(() => door.assertMay(request, "watchEvents", "", "shop"), denied);
  assert.throws(() => door.assertMay(request, "watchLog", ""), denied);
  assert.throws(() => door.assertMay(request, "reloadBalancer", "edge"), denied);
  assert.deepEqual(refused, ["watchEvents", "watchLog", "reloadBalancer edge"]);
});
