import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { silentLogger } from "../../common/logging/logger.js";
import { identifyProcess } from "../../common/process/processes.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { claimServerName, runServer } from "./run-server.js";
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

test("--cluster is required unless the file has exactly one cluster", async (t) => {
  const folder = await temporaryFolder(t);
  const file = join(folder, "agent.yaml");
  const runWith = (clusters: string): Promise<void> => {
    writeFileSync(file, `agent: {state_dir: "${folder}"}\nclusters: {${clusters}}`);
    // The invalid tag ends the command after it has chosen a cluster.
    return runServer(["true"], { file, options: { tag: ["a\nb"] }, logger: silentLogger });
  };

  await assert.rejects(runWith(""), /--cluster NAME$/);
  await assert.rejects(runWith("a: {type: tcp}, b: {type: tcp}"), /the configuration file has a, b/);
  await assert.rejects(runWith("a: {type: tcp}"), /line break/);
});
