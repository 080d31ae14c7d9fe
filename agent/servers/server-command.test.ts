import assert from "node:assert/strict";
import { test } from "node:test";
import { serverCommand } from "./server-command.js";

const VALUES = { host: "10.0.0.7", port: 7_003, dir: "/state/servers/cache.data" };

test("the port, host and directory placeholders are replaced in every argument", () => {
  const argv = serverCommand(["serve", "--listen={host}:{port}", "--data", "{dir}/a", "{other}"], VALUES);

  assert.deepEqual(argv, [
    "serve",
    "--listen=10.0.0.7:7003",
    "--data",
    "/state/servers/cache.data/a",
    "{other}",
  ]);
});

test("`redis` is a built-in command, and the user's arguments come last", () => {
  const argv = serverCommand(["redis", "--maxmemory", "1gb"], VALUES);

  assert.deepEqual(argv.slice(0, 5), ["redis-server", "--port", "7003", "--bind", "10.0.0.7"]);
  assert.deepEqual(argv.slice(-2), ["--maxmemory", "1gb"]);
});
