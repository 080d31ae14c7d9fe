import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { guessRedisProcess } from "../../common/redis/find-process.js";
import { atEnd } from "../support/at-end.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

test("a server is found although another with its port exits during the search", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const other = spawn("redis-server", ["--bind", "127.0.0.2", "--port", String(server.port), "--save", ""]);
  atEnd(t, () => other.kill("SIGKILL"));
  let output = "";
  other.stdout.on("data", (chunk) => (output += chunk));
  await until(() => output.includes("Ready to accept"), "the other server runs");

  const search = guessRedisProcess(server.port);
  other.kill("SIGKILL");
  // Blocks the search until the exit.
  while (!readFileSync(`/proc/${other.pid}/status`, "utf8").includes("zombie"));

  assert.notEqual(await search, null);
});
