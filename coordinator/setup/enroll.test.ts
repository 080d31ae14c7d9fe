import assert from "node:assert/strict";
import { test } from "node:test";

import { serverError } from "../../test/support/call-errors.js";
import { EnrollRefusal, classifyFailure } from "./enroll.js";

test("only a refusal of the first attempt proves that the token is not spent", () => {
  const isRefusal = (code, attempt: number) =>
    classifyFailure(serverError(code, "no"), attempt) instanceof EnrollRefusal;

  assert.equal(isRefusal("NOT_ADMITTED", 0), true);
  assert.equal(isRefusal("NOT_ADMITTED", 1), false);
  assert.equal(isRefusal("CONFLICT", 0), false);
  assert.equal(isRefusal("DISK_FULL", 0), false);
});
