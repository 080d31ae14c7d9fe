import assert from "node:assert/strict";
import { test } from "node:test";

import { composeMail } from "./mail-message.js";

const notice = { title: "down", text: "down", atMs: 0, thread: "1", incident: null };

for (const written of ["team@example.com <ops@example.com>", '"ops@example.com"', "ops@example.com,"]) {
  test(`an address written as ${written} stays in the envelope`, async () => {
    const settings = { from: written, to: [written, "root"] };

    const { from, to } = await composeMail(settings, notice, { id: "1", localDomain: "host" });

    assert.deepEqual({ from, to }, { from: "ops@example.com", to: ["ops@example.com", "root@host"] });
  });
}
