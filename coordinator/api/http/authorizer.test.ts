import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { test } from "node:test";

import type { Caller } from "../../../common/auth/roles.js";
import { authorizationError } from "../access/authorization.js";
import { httpAuthorizer } from "./authorizer.js";

test("an operator of one cluster is denied access to shared resources and to other clusters", () => {
  const who: Caller = { role: "operator", clusters: ["web"], name: "phone", from: "10.0.0.7:1" };
  const refused: string[] = [];
  const authorizer = httpAuthorizer({
    authenticate: () => who,
    authorizationError,
    auditDenial: ({ what }) => void refused.push(what),
  });
  const request = {} as IncomingMessage;
  const denied = { code: "PERMISSION_DENIED" };

  assert.equal(authorizer.authorize(request, "watchEvents", ""), who);
  assert.equal(authorizer.authorize(request, "watchEvents", "", "web"), who);
  assert.equal(authorizer.authorize(request, "setNodeIntent", "web/a:1"), who);
  assert.throws(() => authorizer.authorize(request, "watchEvents", "", "shop"), denied);
  assert.throws(() => authorizer.authorize(request, "watchLog", ""), denied);
  assert.throws(() => authorizer.authorize(request, "reloadBalancer", "edge"), denied);
  assert.deepEqual(refused, ["watchEvents", "watchLog", "reloadBalancer edge"]);
});
