import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../common/async/clock.js";
import { KnownClusters } from "./known-clusters.js";
import { answerQuestion } from "./questions.js";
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

function ask(question: string, usable = 3) {
  const command = parseCommand(["sentinel", ...question.split(" ")]);
  if ("error" in command) return command;
  const view = { id: "c1", others: [], quorum: 2, usable, clusters, nowMs: 0 };
  return answerQuestion(command.name as Parameters<typeof answerQuestion>[0], command.args, view);
}

test("whoever asks for the quorum hears whether it is there", () => {
  assert.deepEqual(ask("ckquorum cache"), {
    status: "OK 3 usable Sentinels. Quorum and failover authorization can be reached",
  });
  assert.match(JSON.stringify(ask("ckquorum cache", 1)), /"NOQUORUM 1 usable Sentinels\. Not enough /);
});

test("a primary that is down is so for other Sentinels as well, and what lacks a name is refused", () => {
  assert.deepEqual(ask("is-master-down-by-addr h 1 0 *"), [1, "*", 0]);
  assert.deepEqual(ask("is-master-down-by-addr h 2 0 *"), [0, "*", 0]);
  assert.deepEqual(ask("master"), { error: "ERR wrong number of arguments for 'sentinel|master' command" });
  assert.deepEqual(ask("master other"), { error: "ERR No such master with that name" });
});
