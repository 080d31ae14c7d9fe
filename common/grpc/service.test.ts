import assert from "node:assert/strict";
import { test } from "node:test";

import { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { joinHandlers } from "./service.js";

test("joinHandlers() rejects a service in which no part handles a method", () => {
  const parts = TierService.methods.map(({ localName }) => ({ [localName]: async () => ({}) }));
  const withoutJoin = parts.filter((part) => !("join" in part));

  assert.equal(Object.keys(joinHandlers(TierService, parts)).length, parts.length);
  assert.throws(() => joinHandlers(TierService, withoutJoin), /TierService\/Join has no handler/);
});
