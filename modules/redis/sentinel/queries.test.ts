import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { KnownClusters } from "./known-clusters.js";
import { runQuery } from "./queries.js";
import { parseCommand } from "./syntax.js";

const clusters = new KnownClusters(systemClock, [
  {
    name: "cache",
    epoch: 7,
    downAfterMs: 1_000,
    replicas: [],
    primary: { host: "h", port: 1, isDown: true },
  },
]);

function query(subcommand: string, usable = 3) {
  const command = parseCommand(["sentinel", ...subcommand.split(" ")]);
  if ("error" in command) return command;
  const view = { id: "c1", others: [], quorum: 2, usable, clusters, nowMs: 0 };
  return runQuery(command.name as Parameters<typeof runQuery>[0], command.args, view);
}

test("SENTINEL CKQUORUM reports whether a quorum is available", () => {
  assert.deepEqual(query("ckquorum cache"), {
    status: "OK 3 usable Sentinels. Quorum and failover authorization can be reached",
  });
  assert.match(JSON.stringify(query("ckquorum cache", 1)), /"NOQUORUM 1 usable Sentinels\. Not enough /);
});

test("IS-MASTER-DOWN-BY-ADDR reports a down primary, and MASTER rejects a missing or unknown name", () => {
  assert.deepEqual(query("is-master-down-by-addr h 1 0 *"), [1, "*", 0]);
  assert.deepEqual(query("is-master-down-by-addr h 2 0 *"), [0, "*", 0]);
  assert.deepEqual(query("master"), { error: "ERR wrong number of arguments for 'sentinel|master' command" });
  assert.deepEqual(query("master other"), { error: "ERR No such master with that name" });
});

test("SENTINEL HELP lists subcommands and their aliases, and no other commands", () => {
  const lines = (query("help") as readonly { status: string }[]).map(({ status }) => status);

  assert.match(lines[0] ?? "", /^SENTINEL <subcommand>/);
  assert.deepEqual(
    lines.filter((line) => ["CKQUORUM", "PING", "REPLICAS", "SLAVES"].includes(line)),
    ["CKQUORUM", "REPLICAS", "SLAVES"],
  );
});
