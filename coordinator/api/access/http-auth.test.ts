import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { test } from "node:test";

import type { Caller } from "../../../common/auth/roles.js";
import { createHttpAuth } from "./http-auth.js";
import type { HttpAuthOptions } from "./http-auth.js";

test("an operator of one cluster is denied access to shared resources and to other clusters", () => {
  const who: Caller = { role: "operator", clusters: ["web"], name: "phone", from: "10.0.0.7:1" };
  const refused: string[] = [];
  const notes = { add: ({ what }: { what: string }) => void refused.push(what) };
  const auth = createHttpAuth({ notes } as unknown as HttpAuthOptions);
  auth.authenticate = () => who;
  const request = {} as IncomingMessage;
  const denied = { code: "PERMISSION_DENIED" };

  assert.equal(auth.authorize(request, "watchEvents", ""), who);
  assert.equal(auth.authorize(request, "watchEvents", "", "web"), who);
  assert.equal(auth.authorize(request, "setNodeIntent", "web/a:1"), who);
  assert.throws(() => auth.authorize(request, "watchEvents", "", "shop"), denied);
  assert.throws(() => auth.authorize(request, "watchLog", ""), denied);
  assert.throws(() => auth.authorize(request, "reloadBalancer", "edge"), denied);
  assert.deepEqual(refused, ["watchEvents", "watchLog", "reloadBalancer edge"]);
});
