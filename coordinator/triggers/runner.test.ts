import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import type { ActionConfig } from "../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import { ClusterduckError } from "../../common/errors.js";
import { silentLogger } from "../../common/logging/logger.js";
import { atEnd } from "../../test/support/at-end.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { respondWith, startReceiver } from "../../test/support/receiver.js";
import { until } from "../../test/support/until.js";
import { RunKeeper } from "../../common/triggers/keeper.js";
import { leaderClock } from "../main/leader-clock.js";
import type { Replica } from "../replica/replica.js";
import { FEATURE_LEVEL } from "../state/features.js";
import type { RunRecord } from "../state/model.js";
import { startTriggerRunner } from "./runner.js";
import type { TriggerRunner, TriggerRunnerOptions } from "./runner.js";

const OWNER = "coordinator:c1#b1";
const A = "10.0.0.1:80";
const B = "10.0.0.2:80";

test("a command runs once per change with the event's variables, and its run is recorded", async (t) => {
  const fixture = await setUp(t);
  const { lines, replica, command } = fixture;
  await configure(replica, { command: `${command} $CLUSTER $nodes_active_addrs $nodes_active_count` });
  run(t, fixture);

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the first run");
  await decide(replica, B, "unknown", "healthy");
  await until(() => finished(replica).length === 2, "the second run");

  assert.deepEqual(await lines(), [`web ["${A}"] 1`, `web ["${A}","${B}"] 2`]);
  assert.deepEqual(
    finished(replica).map(({ outcome, exitCode, attempts }) => ({ outcome, exitCode, attempts })),
    [
      { outcome: "succeeded", exitCode: 0, attempts: 1 },
      { outcome: "succeeded", exitCode: 0, attempts: 1 },
    ],
  );
});

test("a failing command is retried as configured, and the end of its output is kept", async (t) => {
  const fixture = await setUp(t);
  const { replica } = fixture;
  await configure(replica, { command: "echo no space >&2; exit 3", retries: 1 });
  run(t, fixture);

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the last attempt");

  const [record] = finished(replica);
  assert.deepEqual(
    [record?.outcome, record?.attempts, record?.exitCode, record?.outputTail.trim()],
    ["failed", 2, 3, "no space"],
  );
});

test("a run interrupted by a coordinator crash is recorded as failed and not executed again", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  await configure(replica, { command: `${command} again` });
  await decide(replica, A, "unknown", "healthy");
  const [id = ""] = [...replica.state.runs.keys()];
  await replica.propose({ type: "startRun", runId: id }, "a coordinator that died");

  run(t, fixture);
  await until(() => finished(replica).length === 1, "the record");

  assert.equal(finished(replica)[0]?.outcome, "failed");
  assert.match(finished(replica)[0]?.error ?? "", /stopped before it could record/);
  assert.deepEqual(await lines(), []);
});

test("without a writable disk, a webhook is sent once, and a command catches up afterwards", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines, dir } = fixture;
  const { url, received } = await startReceiver(t, [respondWith(204)]);
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" }, "test");
  const triggers = [
    { ...triggerOf("hook", ["active"]), actions: [webhookOf(url)] },
    { ...triggerOf("list", ["active"]), actions: [shellOf(`${command} $nodes_active_addrs`)] },
  ];
  await configure(replica, { triggers });
  await writeFile(dir, "not a directory");
  let refusals = 0;
  const propose: Replica["propose"] = async (request, by) => {
    if (request.type === "finishRun" && request.isSuccess && refusals++ === 0) throw new Error("unexpected");
    return replica.propose(request, by);
  };
  const runner = run(t, { dir, replica: withPropose(replica, propose) });

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).some(({ outcome }) => outcome === "succeeded"), "the webhook");
  assert.ok(runner.isImpaired());
  await rm(dir);
  await until(async () => (await lines()).length > 0, "the command");

  assert.deepEqual([await lines(), received.length, runner.isImpaired()], [[`["${A}"]`], 1, false]);
});

test("a host whose disk recovers while a run is being started is not impaired", async (t) => {
  const { replica, command, lines, dir } = await setUp(t);
  await configure(replica, { command: `${command} ran` });
  await writeFile(dir, "not a directory");
  const propose: Replica["propose"] = async (request, by) => {
    if (request.type === "startRun") await rm(dir);
    return replica.propose(request, by);
  };
  const runner = run(t, { dir, replica: withPropose(replica, propose) });

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the record");

  assert.deepEqual(
    [finished(replica)[0]?.outcome, (await lines()).length, runner.isImpaired()],
    ["succeeded", 1, false],
  );
});

test("a run that ends after the leader gave it up is followed by the current list", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines, dir } = fixture;
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" }, "test");
  const stall = `: > ${dir}.begun; until [ $nodes_active_count = 2 ] || [ -e ${dir}.go ]; do sleep 0.05; done`;
  await configure(replica, { command: `${stall}; ${command} $nodes_active_count` });
  let isFirstLeader = true;
  run(t, fixture, systemClock, { isLeader: () => isFirstLeader, ownershipOf: () => "elsewhere" });
  await decide(replica, A, "unknown", "healthy");
  await until(() => existsSync(`${dir}.begun`), "the first command");

  isFirstLeader = false;
  await decide(replica, B, "unknown", "healthy");
  run(t, { replica, dir: `${dir}2` }, systemClock, { owner: "coordinator:c2#b", ownershipOf: () => "lost" });
  await until(() => finished(replica).length === 2, "the new leader's run");
  await writeFile(`${dir}.go`, "");
  await until(() => finished(replica).length === 3, "the catch-up run");

  assert.deepEqual(await lines(), ["2", "1", "2"]);
});

test("committing a result is retried after transient errors, and the command runs once", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  await configure(replica, { command: `${command} ran` });
  let refusals = 0;
  const propose: Replica["propose"] = async (request, by) => {
    if (request.type === "finishRun" && refusals++ < 2) {
      throw new ClusterduckError(refusals === 1 ? "NOT_LEADER" : "UNREACHABLE", "not now");
    }
    return replica.propose(request, by);
  };
  run(t, { ...fixture, replica: withPropose(replica, propose) });

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the record");

  assert.equal(refusals, 3);
  assert.deepEqual(await lines(), ["ran"]);
  assert.equal(finished(replica)[0]?.outcome, "succeeded");
});

test("a run executes once if its start was committed but the response was lost", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  await configure(replica, { command: `${command} ran` });
  let starts = 0;
  const propose: Replica["propose"] = async (request, by) => {
    const answer = await replica.propose(request, by);
    if (request.type === "startRun" && starts++ === 0) throw new ClusterduckError("UNREACHABLE", "no answer");
    return answer;
  };
  run(t, { ...fixture, replica: withPropose(replica, propose) });

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the record");

  assert.deepEqual(await lines(), ["ran"]);
  assert.deepEqual([finished(replica)[0]?.outcome, finished(replica)[0]?.attempts], ["succeeded", 1]);
});

test("after a crash between a run's start and its command, the restarted coordinator runs it once", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines, dir } = fixture;
  await configure(replica, { command: `${command} ran` });
  await decide(replica, A, "unknown", "healthy");
  const [record] = replica.state.runs.values();
  assert.ok(record !== undefined);
  const earlier = new RunKeeper({ dir, clock: systemClock, logger: silentLogger });
  const order = await earlier.prepare({ ...record, attempts: 1 }, 20_000);
  await replica.propose({ type: "startRun", runId: record.id, limitMs: 20_000 }, "coordinator:c1#earlier");

  run(t, fixture);
  await until(() => finished(replica).length === 1, "the record");
  const late = await earlier.run(
    { ...record, attempts: 1 },
    {
      actions: [{ action: shellOf(`${command} late`), env: {} }],
      key: "k",
      input: "",
      order,
      signal: new AbortController().signal,
    },
  );
  await earlier.close();

  assert.deepEqual(await lines(), ["ran"]);
  assert.deepEqual([finished(replica)[0]?.outcome, finished(replica)[0]?.attempts], ["succeeded", 1]);
  assert.match(late.error, /The run was not started/);
});

test("a follower starts no runs, but records the result of one that it started before a restart", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  await configure(replica, { command: `${command} again` });
  await decide(replica, A, "unknown", "healthy");
  const [id = ""] = [...replica.state.runs.keys()];
  await replica.propose({ type: "startRun", runId: id, limitMs: 20_000 }, "coordinator:c1#earlier");
  await decide(replica, B, "unknown", "healthy");

  run(t, fixture, systemClock, { isLeader: () => false });
  await until(() => finished(replica).length === 1, "the record");

  assert.match(finished(replica)[0]?.error ?? "", /stopped before it could record/);
  assert.deepEqual(
    [...replica.state.runs.values()].map(({ outcome }) => outcome),
    ["failed", "pending"],
  );
  assert.deepEqual(await lines(), []);
});

test("a late result from an earlier attempt does not finish the current attempt", async (t) => {
  const { replica } = await setUp(t);
  await configure(replica, { command: "true", retries: 1 });
  await decide(replica, A, "unknown", "healthy");
  const [id = ""] = [...replica.state.runs.keys()];
  await replica.propose({ type: "startRun", runId: id }, "coordinator:c2#b");
  const end = { exitCode: 0, signal: null, outputTail: "", error: "", isSuccess: true, retryAtMs: null };
  await replica.propose({ type: "finishRun", runId: id, ...end, isSuccess: false, retryAtMs: 0 }, "test");
  await replica.propose({ type: "startRun", runId: id }, "coordinator:c3#b");

  const late = await replica.propose(
    { type: "finishRun", runId: id, attempt: 1, ...end },
    "coordinator:c2#b",
  );

  assert.equal(late.result.isAccepted, false);
  assert.equal(replica.state.runs.get(id)?.outcome, "started");
});

test("a stopping coordinator does not hang if it cannot commit a result", async (t) => {
  const fixture = await setUp(t);
  const { replica } = fixture;
  await configure(replica, { command: "true" });
  let isProposed = false;
  const propose: Replica["propose"] = async (request, by) => {
    if (request.type !== "finishRun") return replica.propose(request, by);
    isProposed = true;
    throw new ClusterduckError("NOT_LEADER", "no leader");
  };
  const runner = run(t, { ...fixture, replica: withPropose(replica, propose) });
  await decide(replica, A, "unknown", "healthy");
  await until(() => isProposed, "it is asked to record");

  await runner.stop(0);

  assert.equal([...replica.state.runs.values()][0]?.outcome, "started", "the next life records it");
});

test("events within the throttle share one run, which sees the last of them", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  let passedMs = 0;
  const clock: Clock = { ...systemClock, wallMs: () => systemClock.wallMs() + passedMs };
  await configure(replica, { command: `${command} $nodes_active_count`, throttleMs: 60_000 });
  const runner = run(t, fixture, clock);
  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the first run");

  await decide(replica, A, "healthy", "down");
  await decide(replica, B, "unknown", "healthy");
  await decide(replica, A, "down", "healthy");
  const [first, second, ...more] = replica.state.runs.values();
  assert.equal(second?.outcome, "pending");
  assert.ok(second.notBeforeMs - (first?.createdAtMs ?? Infinity) >= 60_000);
  assert.deepEqual(more, []);
  passedMs = 60_000;
  runner.wake();

  await until(() => finished(replica).length === 2, "the run for the other three");
  assert.deepEqual(await lines(), ["1", "2"]);
});

test("a failed webhook is retried with the same event, unless an earlier action allows no retries", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  const { url, received } = await startReceiver(t, [respondWith(500), respondWith(500), respondWith(200)]);
  const alone = { ...triggerOf("alone", ["active"]), actions: [webhookOf(url)] };
  const shell = shellOf(`${command} ran`);
  const after = { ...triggerOf("after", ["active"]), actions: [shell, webhookOf(`${url}/after`)] };
  await configure(replica, { triggers: [alone, after] });
  run(t, fixture);

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 2, "both runs");

  const ends = finished(replica).map(({ trigger, outcome, attempts }) => `${trigger} ${outcome} ${attempts}`);
  assert.deepEqual(ends.toSorted(), ["after failed 1", "alone succeeded 2"]);
  assert.deepEqual(await lines(), ["ran"]);
  const ids = received.filter((each) => each.url === "/").map(({ headers }) => headers["webhook-id"]);
  assert.deepEqual([ids.length, new Set(ids).size], [2, 1]);
  assert.match(String(ids[0]), /^run_\d+-0_\d+_0$/);
});

test("unresponsive receivers do not delay other triggers", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  const { url, received } = await startReceiver(t, [() => undefined]);
  const dead = Array.from({ length: 12 }, (_, at) => ({
    ...triggerOf(`dead-${at}`, ["active"]),
    actions: [webhookOf(url)],
  }));
  const living = { ...triggerOf("living", ["active"]), actions: [shellOf(`${command} ran`)] };
  await configure(replica, { triggers: [...dead, living] });
  run(t, fixture);

  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1 && received.length === 12, "the living one");

  assert.deepEqual(await lines(), ["ran"]);
});

test("setting the host's clock back by an hour does not delay runs", async (t) => {
  const fixture = await setUp(t);
  const { replica, command, lines } = fixture;
  let stepMs = 0;
  const host: Clock = { ...systemClock, wallMs: () => systemClock.wallMs() + stepMs };
  await configure(replica, { command: `${command} ran` });
  run(
    t,
    fixture,
    leaderClock(host, () => replica.state.atMs),
  );

  stepMs = -3_600_000;
  await decide(replica, A, "unknown", "healthy");
  await until(() => finished(replica).length === 1, "the run");

  assert.deepEqual(await lines(), ["ran"]);
});

type Fixture = Awaited<ReturnType<typeof setUp>>;

async function setUp(t: TestContext) {
  const dir = await mkdtemp(join(tmpdir(), "clusterduck-triggers-"));
  atEnd(t, () => rm(dir, { recursive: true }));
  const path = join(dir, "out");
  const command = `f() { echo "$*" >> ${path}; }; f`;
  const lines = async (): Promise<readonly string[]> => {
    const text = await readFile(path, "utf8").catch(() => "");
    return text.split("\n").filter((line) => line !== "");
  };
  return { replica: machineReplica(systemClock), command, lines, dir: join(dir, "runs") };
}

function run(
  t: TestContext,
  { replica, dir }: Pick<Fixture, "replica" | "dir">,
  clock: Clock = systemClock,
  more: Partial<TriggerRunnerOptions> = {},
): TriggerRunner {
  const env = { PATH: process.env["PATH"] };
  const runner = startTriggerRunner({
    replica,
    isLeader: () => true,
    owner: OWNER,
    clock,
    logger: silentLogger,
    env,
    dir,
    ...more,
  });
  atEnd(t, () => runner.stop(0));
  return runner;
}

/** Replaces the replica's `propose`, and keeps its state live. */
function withPropose(replica: Replica, propose: Replica["propose"]): Replica {
  return {
    get state() {
      return replica.state;
    },
    onApplied: (callback) => replica.onApplied(callback),
    onReplaced: (callback) => replica.onReplaced(callback),
    readBarrier: () => replica.readBarrier(),
    propose,
  };
}

const shellOf = (command: string, retries = 0): ActionConfig => ({
  type: "shell",
  commands: [command],
  cwd: null,
  env: {},
  inheritEnv: false,
  timeoutMs: 10_000,
  user: null,
  retries,
});

const webhookOf = (url: string): ActionConfig => ({
  type: "webhook",
  url,
  secrets: [],
  secretFile: null,
  headers: {},
  timeoutMs: 10_000,
  retries: 3,
});

async function configure(
  replica: Fixture["replica"],
  request:
    | { readonly command: string; readonly retries?: number; readonly throttleMs?: number }
    | { readonly triggers: readonly TriggerConfig[] },
): Promise<void> {
  const triggers =
    "triggers" in request
      ? request.triggers
      : [
          {
            ...triggerOf("t", ["active"], request.throttleMs ?? 0),
            actions: [shellOf(request.command, request.retries)],
          },
        ];
  const web = clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B)], triggers });
  const config = { clusters: { web }, balancers: {} };
  const yaml = JSON.stringify(config);
  await replica.propose(
    { type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null },
    "test",
  );
}

async function decide(
  replica: Fixture["replica"],
  addr: string,
  from: "unknown" | "healthy" | "down",
  to: "healthy" | "down",
): Promise<void> {
  const node = { cluster: "web", addr };
  const epoch = replica.state.nodes.get(`web/${addr}`)?.epoch ?? 0;
  const transition = { node, epoch, from, to, cause: "test", isConclusive: false, ballots: [] };
  await replica.propose({ type: "cut", transitions: [transition] }, "test");
}

function finished(replica: Fixture["replica"]): readonly RunRecord[] {
  return [...replica.state.runs.values()].filter(
    ({ outcome }) => outcome === "succeeded" || outcome === "failed",
  );
}
