import assert from "node:assert/strict";
import { test } from "node:test";
import { atEnd, temporaryFolder } from "../test/support/at-end.js";
import { readStatus, serveStatus } from "./status.js";
import type { AgentStatus } from "./status.js";

test("a second agent with the same state directory is refused, and the first one still responds", async (t) => {
  const folder = await temporaryFolder(t);
  const first = await serveStatus(folder, () => ({ id: "first" }) as AgentStatus);
  atEnd(t, () => first.close());

  await assert.rejects(
    serveStatus(folder, () => ({ id: "second" }) as AgentStatus),
    { code: "ALREADY_RUNNING", message: /^An agent is already running with state_dir / },
  );

  assert.equal((await readStatus(folder)).id, "first");
});
