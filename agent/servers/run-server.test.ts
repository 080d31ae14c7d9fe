import assert from "node:assert/strict";
import { test } from "node:test";
import { identifyProcess } from "../../common/process/processes.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { claimName } from "./run-server.js";
import { ServerNotes } from "./server-notes.js";

test("a server whose keeper was killed keeps its name from those of other clusters", async (t) => {
  const notes = new ServerNotes(await temporaryFolder(t));
  notes.makeFolder();
  const [keeper, server] = [{ pid: 0, start: "", boot: "" }, identifyProcess(process.pid)];
  notes.write({ name: "redis", cluster: "cache", addr: "127.0.0.1:1", keeper, server, phase: "serving" });
  const nameIn = (cluster: string): string =>
    claimName(notes, { cluster, wish: "redis", mayCount: true }).name;

  assert.deepEqual([nameIn("queue"), nameIn("cache")], ["redis-2", "redis"]);
});
