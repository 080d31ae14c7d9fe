import assert from "node:assert/strict";
import { test } from "node:test";

import { DAY_MS } from "../../../common/text/duration.js";
import { openApiOf } from "./openapi.js";

type Body = { content: Record<string, { schema: { properties: Record<string, unknown> } }> };

test("access tokens and join tokens are each documented with their own range of validity", () => {
  const paths = openApiOf("1.0.0")["paths"] as Record<string, { post: { requestBody: Body } }>;

  const validityOf = (path: string) =>
    paths[path]?.post.requestBody.content["application/json"]?.schema.properties["validMs"];

  assert.deepEqual(validityOf("/access"), { type: "integer", minimum: 60_000, maximum: 400 * DAY_MS });
  assert.deepEqual(validityOf("/tokens"), { type: "integer", minimum: 1_000, maximum: 7 * DAY_MS });
});
