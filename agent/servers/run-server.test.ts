import assert from "node:assert/strict";
import { test } from "node:test";
import { identifyProcess } from "../../common/process/processes.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { claimServerName } from "./run-server.js";
import { ServerNotes } from "./server-notes.js";

test("a server of another cluster cannot take the name of a running server whose supervisor was killed", async (t) => {
  const notes = new ServerNotes(await temporaryFolder(t));
  notes.makeFolder();
  const [keeper, server] = [{ pid: 0, start: "", boot: "" }, identifyProcess(process.pid)];
  notes.write({ name: "redis", cluster: "cache", addr: "127.0.0.1:1", keeper, server, phase: "serving" });
  const nameIn = (cluster: string): string =>
    claimServerName(notes, { cluster, baseName: "redis", mayAddSuffix: true }).name;

  assert.deepEqual([nameIn("queue"), nameIn("cache")], ["redis-2", "redis"]);
});
