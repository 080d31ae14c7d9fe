import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import type { ActionConfig, ShellAction } from "../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import type { IncidentReport } from "../../common/model/incident.js";
import type { RunRecord } from "../state/model.js";
import { environmentOf, eventJson, eventVariables } from "./environment.js";
import { runShell } from "../../common/triggers/actions/shell.js";
import { allowedVariablesOf } from "../../common/triggers/order.js";

const ACTION: ShellAction = {
  type: "shell",
  commands: ["true"],
  cwd: null,
  env: {},
  inheritEnv: false,
  timeoutMs: 1_000,
  user: null,
  retries: 0,
};
const TRIGGER: TriggerConfig = { id: "active", on: ["active"], throttleMs: 0, env: {}, actions: [ACTION] };
const RUN: RunRecord = {
  id: "7.0",
  cluster: "web",
  trigger: "active",
  event: {
    type: "active",
    cluster: "web",
    index: 7,
    atMs: 1_000,
    activeAddrs: ["10.0.0.1:80"],
    allAddrs: ["10.0.0.1:80", "10.0.0.2:80"],
    node: null,
  },
  eventIndex: 7,
  createdAtMs: 1_000,
  outcome: "started",
  notBeforeMs: 1_000,
  startedAtMs: 1_000,
  finishedAtMs: null,
  attempts: 1,
  exitCode: null,
  signal: null,
  outputTail: "",
  error: "",
};

test("environmentOf() sets the variables that describe the event", () => {
  const env = environmentOf(RUN, TRIGGER, ACTION, {}, "All healthy.");

  assert.deepEqual(env, {
    CLUSTER: "web",
    EVENT: "active",
    EVENT_INDEX: "7",
    HEADLINE: "All healthy.",
    RUN_ID: "7.0",
    TRIGGER: "active",
    nodes_active_addrs: '["10.0.0.1:80"]',
    nodes_active_count: "1",
    nodes_addrs: '["10.0.0.1:80","10.0.0.2:80"]',
    nodes_count: "2",
  });
});

test("a module gets the variables of its action, as a command does", () => {
  const { commands: _, ...process } = ACTION;
  const action: ActionConfig = { ...process, type: "module", path: "/x.js", options: {}, env: { A: "b" } };

  const env = environmentOf(RUN, TRIGGER, { ...action, inheritEnv: true }, { OWN: "c" });

  assert.deepEqual([env["A"], env["OWN"]], ["b", "c"]);
});

test("environmentOf() names the node of a state event", () => {
  const node = {
    cluster: "web",
    addr: "10.0.0.2:80",
    from: "healthy",
    to: "down",
    cause: "refused",
  } as const;

  const env = environmentOf({ ...RUN, event: { ...RUN.event, type: "state", node } }, TRIGGER, ACTION, {});

  assert.equal(env["NODE"], "10.0.0.2:80");
  assert.equal(env["NODE_FROM"], "healthy");
  assert.equal(env["NODE_STATE"], "down");
  assert.equal(env["NODE_CAUSE"], "refused");
});

test("an agent passes on all event variables that a command on a coordinator gets", () => {
  const node = { cluster: "web", addr: "a", from: "healthy", to: "down", cause: "refused" } as const;

  const lost = { name: "web", nodes: 2, lost: 1, examples: [], lacksPrimary: false };
  const incident: IncidentReport = {
    id: "7",
    phase: "opened",
    sinceMs: 1_000,
    untilMs: null,
    clusters: [lost],
    acknowledged: null,
  };

  const variables = eventVariables({ ...RUN, event: { ...RUN.event, node, incident } }, "All healthy.");

  assert.deepEqual([variables["NODE"], variables["INCIDENT"]], ["a", "7"]);
  assert.deepEqual(allowedVariablesOf({ ...variables, LD_PRELOAD: "x" }), variables);
});

test("a command starts despite oversized values and control characters, and gets the whole event on standard input", async () => {
  const addrs = Array.from({ length: 20_000 }, (_, at) => `10.1.${at >> 8}.${at & 255}:8080`);
  const cause = "ERR \0\u001b[2J";
  const node = { cluster: "web", addr: "10.1.0.0:8080", from: "healthy", to: "down", cause } as const;
  const event = { ...RUN.event, activeAddrs: addrs, allAddrs: addrs, node };
  const run = { ...RUN, event };
  const action = {
    ...ACTION,
    commands: ['echo "$NODE_CAUSE|$nodes_count|$nodes_addrs"; wc -c'],
    timeoutMs: 30_000,
  };

  const outcome = await runShell(action, {
    key: "run_1",
    env: environmentOf(run, TRIGGER, action, process.env),
    input: eventJson(run),
    clock: systemClock,
    signal: new AbortController().signal,
  });

  assert.equal(outcome.error, "");
  const [variables, size] = outcome.outputTail.split("\n");
  assert.match(
    variables ?? "",
    /^ERR {3}\[2J\|20000\|\(\d+ bytes are too long for a variable: read standard input\)$/,
  );
  assert.equal(Number(size), Buffer.byteLength(eventJson(run)));
});

test("environmentOf() passes secrets of the coordinator on only with inherit_env", () => {
  const own = { PATH: "/bin", HOME: "/root", SECRET: "x", EMPTY: undefined };

  const without = environmentOf(RUN, TRIGGER, ACTION, own);
  const inherited = environmentOf(RUN, TRIGGER, { ...ACTION, inheritEnv: true }, own);

  assert.equal(without["PATH"], "/bin");
  assert.equal(without["SECRET"], undefined);
  assert.equal(inherited["SECRET"], "x");
  assert.ok(!("EMPTY" in inherited));
});

test("environmentOf() gives the action's env precedence over the trigger's, and that over all other variables", () => {
  const trigger = { ...TRIGGER, env: { A: "trigger", B: "trigger", CLUSTER: "mine" } };
  const action = { ...ACTION, env: { A: "action" } };

  const env = environmentOf(RUN, trigger, action, { A: "own", PATH: "/bin" });

  assert.deepEqual([env["A"], env["B"], env["CLUSTER"]], ["action", "trigger", "mine"]);
});

test("eventJson() is one line of JSON with the whole event", () => {
  const text = eventJson(RUN);

  assert.equal(text.indexOf("\n"), text.length - 1);
  assert.deepEqual(JSON.parse(text), { run: "7.0", trigger: "active", attempt: 1, ...RUN.event });
});
