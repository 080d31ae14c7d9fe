import assert from "node:assert/strict";
import { test } from "node:test";

import { runDuckctl } from "../../test/support/duckctl.js";
import { parseDuckctl } from "../../test/support/parse-duckctl.js";
import { buildProgram } from "../command-line.js";
import { SILENT_IO } from "../io.js";
import { ADVICE, ALIASES } from "./table.js";
import { translate } from "./translate.js";
import type { Translation } from "./translate.js";

function translated(args: readonly string[]): Promise<Translation | null> {
  return translate({
    args,
    program: buildProgram({ io: SILENT_IO, exit: () => undefined }),
    isUnknownCommand: !["config", "status", "edit"].includes(args[0] ?? ""),
    findReplica: async (cluster) => (cluster === "cache" ? "b:6379" : null),
  });
}

const RUN: Readonly<Record<string, string>> = {
  "get nodes": "nodes list",
  "get node": "nodes list",
  "get nodes web -w": "nodes list web -w",
  "get node web a:1": "nodes get web a:1",
  "get pods": "nodes list",
  "get cluster web": "clusters get web",
  "get agents": "agents list",
  "get events -w": "events --follow",
  "get all": "status",
  "list balancers": "balancers list",
  "-s h:1 get -o json nodes": "-s h:1 -o json nodes list",
  "describe node a:1": "explain a:1",
  "describe nodes web/a:1": "explain web/a:1",
  "describe cluster web": "explain web",
  "describe agent h1": "agents get h1",
  "describe coordinator c1": "coordinators get c1",
  "describe balancer edge": "balancers get edge",
  "describe incident 7": "incidents show 7",
  "describe web": "explain web",
  "nodes describe web a:1": "explain web a:1",
  "failovers get 7": "failovers show 7",
  "nodes delete web a:1 -y": "nodes remove web a:1 -y",
  "config apply -f a.yaml --dry-run": "config apply a.yaml --dry-run",
  "config apply -f -": "config apply -",
  "config view": "config show",
  "config get-contexts": "contexts list",
  "validate a.yaml": "config validate a.yaml",
  "diff -f a.yaml": "config diff a.yaml",
  "status web": "explain web",
  "status --json": "status --output=json",
  "status -o=yaml -A": "status --output=yaml",
  "top nodes": "nodes list",
  top: "balancers stats",
  INFO: "status",
  members: "coordinators list",
  "logs -f": "coordinators log -f",
  monitor: "coordinators log --follow",
  "catalog services": "clusters list",
  "operator raft list-peers": "coordinators list",
  "rollout history": "config history",
  "rollout status edge": "wait balancers --verbose edge",
  "SENTINEL ckquorum cache": "failovers check cache",
};

const ADVISED: Readonly<Record<string, string>> = {
  "apply -f a.yaml --dry-run": "config diff a.yaml; config apply a.yaml --dry-run",
  "failover cache": "nodes promote cache b:6379",
  "failover other --dry-run": "nodes promote other ADDR --dry-run",
  "failover cache c:6379": "nodes promote cache c:6379",
  "sentinel failover cache": "nodes promote cache b:6379",
  "delete node web a:1 --force": "nodes remove web a:1 --force",
  "rm a:1": "nodes remove a:1",
  "delete agent h1": "agents remove h1",
  "delete cluster web": "config edit",
  "triggers delete web note": "config edit",
  "edit cluster web": "config edit",
  "create node web a:1": "nodes add web a:1",
  "drain h1 --for 2h": "agents drain h1 --for 2h",
  "drain node h1": "agents drain h1",
  "drain web a:1": "nodes drain web a:1",
  "disable a:1": "nodes disable a:1",
  "cordon a:1": "nodes drain a:1",
  "uncordon a:1": "nodes enable a:1",
  "uncordon h1": "agents undrain h1",
  "maint -enable a:1": "nodes maintenance a:1",
  "maint -disable a:1": "nodes enable a:1",
  "notifications list": "triggers list",
  "rollout undo edge": "balancers rollback edge",
  "rollout restart edge": "balancers reload edge",
  "logs web -f": "coordinators log; events --cluster web -f",
  "force-leave h1": "agents remove h1",
  "config use-context prod": "contexts use prod",
  "cordon a:1 --context prod": "--context prod nodes drain a:1",
};

test("commands of other tools become valid duckctl commands with the user's arguments", async () => {
  for (const [typed, line] of Object.entries(RUN)) {
    assert.deepEqual(await translated(typed.split(" ")), { kind: "alias", args: line.split(" ") }, typed);
    await parseDuckctl(line.split(" "));
  }
});

test("a mutating command of another tool is not run, and the equivalent duckctl commands are suggested", async () => {
  for (const [typed, lines] of Object.entries(ADVISED)) {
    const advice = await translated(typed.split(" "));

    assert.ok(advice?.kind === "advice", typed);
    assert.deepEqual(
      advice.commands,
      lines.split("; ").map((line) => `duckctl ${line}`),
    );
    for (const line of lines.split("; ")) await parseDuckctl(line.split(" "));
  }
});

test("no alias changes anything, except other spellings of remove and config apply", () => {
  const readOnly = /^(status|explain|events|wait)\b| (list|get|show|log|stats|check|validate|diff|history)\b/;

  const changing = ALIASES.filter(([, target]) => !readOnly.test(target)).map(([pattern]) => pattern);

  assert.deepEqual(changing, ["agents|contexts|coordinators|nodes delete", "config apply -f"]);
});

test("every command in the table exists", async () => {
  const advised = ADVICE.flatMap(([, , ...commands]) => commands).filter((line) =>
    line.startsWith("duckctl "),
  );
  const lines = [
    ...ALIASES.map(([, target]) => target),
    ...advised.map((line) => line.slice("duckctl ".length)),
  ];

  for (const line of lines.filter((each) => !/\$(NOUN|VERB)/.test(each))) {
    const words = line.split(" ").filter((word) => /^[a-z][a-z-]*$/.test(word) && word !== "viewer");
    const { out } = await runDuckctl([...words, "--help"]);
    assert.ok(out.startsWith("Usage: duckctl "), line);
    assert.deepEqual(
      out
        .split(" ")
        .slice(2, 2 + words.length)
        .map((word) => word.replace(/\|.*/, "")),
      words,
    );
  }
});

test("advice is safe to paste into a shell, hides the token, and exits with 2", async () => {
  const result = await runDuckctl(["--token", "secret", "drain", "h1", "--reason", "it's $(late)"]);

  assert.deepEqual(result, {
    code: 2,
    out: "",
    err:
      "error: Not a duckctl command. Draining a host switches over its Redis primaries and drains all its nodes\n" +
      "  try: duckctl --token TOKEN agents drain h1 --reason 'it'\\''s $(late)'\n",
  });
});

test("other mistakes keep their own error", async () => {
  const errors = {
    "failover check":
      /^error: missing required argument 'cluster'\n {2}try: duckctl failovers check --help\n$/,
    "nodes remove -f a:1": /^error: unknown option '-f'/,
    "nodes delete a:1 --dry-run=client": /^error: unknown option '--dry-run'/,
    "get incident 7 --bad": /^error: unknown option '--bad'\n {2}try: duckctl incidents show --help\n$/,
    stauts: /^error: unknown command 'stauts'\n\(Did you mean status\?\)/,
  };

  for (const [typed, expected] of Object.entries(errors)) {
    const { code, err } = await runDuckctl(typed.split(" "));
    assert.equal(code, 2, typed);
    assert.match(err, expected);
  }
});

test("a namespace flag and reload name the commands to run", async () => {
  const { err: namespace } = await runDuckctl(["nodes", "list", "-n", "shop"]);
  const { err: reload } = await runDuckctl(["reload"]);

  assert.match(namespace, /try: duckctl nodes list shop\n$/);
  assert.match(reload, /try: duck-coordinator reload\n {2}try: duck-agent reload\n$/);
});
