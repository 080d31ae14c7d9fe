import assert from "node:assert/strict";
import { test } from "node:test";

import { EVENT_TYPES } from "../../../common/events/catalogue.js";
import { EVENT_KINDS } from "./event-label.js";

test("the kind filter offers every event type, and only types that the API accepts", () => {
  assert.deepEqual(new Set(Object.keys(EVENT_KINDS)), new Set(EVENT_TYPES.map((type) => type.split(".")[0])));
});
