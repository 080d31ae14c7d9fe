import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import type { CliIo } from "../../cli/io.js";
import type { CloudEvent } from "../../common/events/cloud-event.js";
import { runDuckctl, startTestTier, testLogger } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const logger = testLogger();
let tier: TestTier;

before(async () => {
  tier = await startTestTier({
    logger,
    yaml: `
clusters:
  web: {type: tcp, pass_without_checks: true, nodes: ["10.0.0.1:80"]}
  cache: {type: tcp, pass_without_checks: true, nodes: []}
`,
  });
});

after(() => tier.stop());

/** Starts a long-running command and collects its output. */
function running(args: readonly string[], io: Partial<CliIo> = {}) {
  const interrupt = new AbortController();
  const seen = { out: "", err: "" };
  const done = runDuckctl(args, {
    env: { DUCK_SERVER: tier.coordinator.grpcAddress },
    out: (text) => void (seen.out += text),
    err: (text) => void (seen.err += text),
    signal: interrupt.signal,
    ...io,
  });
  const lines = (): readonly string[] => seen.out.split("\n").slice(0, -1);
  return { seen, lines, interrupt: () => interrupt.abort(), code: async () => (await done).code };
}

const keyOf = (line: string): string => (JSON.parse(line) as CloudEvent).id;

test("events --follow prints past events, then new ones, one JSON object per line, until Ctrl-C", async () => {
  const follow = running(["events", "--follow", "-o", "json"]);
  await until(() => follow.lines().length > 0, "the past");

  await tier.duckctl("nodes", "add", "web", "10.0.0.2:80");
  await until(() => follow.seen.out.includes("10.0.0.2:80"), "the new node");
  follow.interrupt();

  assert.equal(await follow.code(), 130);
  const keys = follow.lines().map(keyOf);
  assert.equal(new Set(keys).size, keys.length);
});

test("events --follow continues across a coordinator restart without gaps or duplicates", async () => {
  const follow = running(["events", "--follow", "-o", "json", "--cluster", "web"]);
  await until(() => follow.lines().length > 0, "the past");

  await tier.restart();
  await tier.duckctl("nodes", "add", "web", "10.0.0.3:80");
  await until(() => follow.seen.out.includes("10.0.0.3:80"), "the event after the restart");
  await tier.duckctl("nodes", "remove", "web", "10.0.0.3:80");
  const all = JSON.parse((await tier.duckctl("events", "--cluster", "web", "-o", "json")).out) as unknown[];
  await until(() => follow.lines().length >= all.length, "the last event");
  follow.interrupt();

  assert.equal(await follow.code(), 130);
  assert.deepEqual(
    follow.lines().map((line) => JSON.parse(line) as unknown),
    all,
  );
});

test("events --since resumes after the last event that was seen", async () => {
  const all = JSON.parse((await tier.duckctl("events", "-o", "json")).out) as CloudEvent[];
  const last = all.at(-1)?.id ?? "";
  await tier.duckctl("nodes", "disable", "web/10.0.0.1:80");

  const since = JSON.parse((await tier.duckctl("events", "--since", last, "-o", "json")).out) as {
    type: string;
  }[];
  await tier.duckctl("nodes", "enable", "web/10.0.0.1:80");

  assert.deepEqual(
    since.map((event) => event.type),
    ["overlay", "active"],
  );
});

test("events -o json repeats the CloudEvent's values in flat fields", async () => {
  const events = JSON.parse((await tier.duckctl("events", "-o", "json")).out) as (CloudEvent &
    Record<string, unknown>)[];

  assert.ok(events.some(({ data }) => data.addr !== undefined));
  for (const { id, time, data, index, ordinal, term, at, cluster, addr, message } of events) {
    assert.deepEqual([index, ordinal], id.split(".").map(Number));
    assert.deepEqual([at, cluster, addr, message], [time, data.cluster ?? "", data.addr ?? "", data.message]);
    assert.ok(typeof term === "number" && term >= 1, `term of ${id}`);
  }
});

test("events of every type are printed in the same columns", async () => {
  const { out } = await tier.duckctl("events", "--type", "config,nodes,overlay,active");

  const lines = out.trimEnd().split("\n");
  assert.ok(lines.length >= 4);
  for (const line of lines) {
    assert.match(line, /^\d{4}-\d\d-\d\dT[\d:.]{12}Z {2} *\d+ {2}[a-z.]+ +(-|web|cache|web\/[\d.:]+) +\S/);
    // The column widths are 24 (time), 6 (index), 18 (type) and 32 (subject), each followed by two spaces.
    for (const at of [24, 32, 52, 86]) assert.equal(line.slice(at, at + 2), "  ", line);
  }
});

test("status --watch prints again on each event, also after a restart, and exits with 130 on Ctrl-C", async () => {
  const watch = running(["status", "--watch", "-o", "json"]);
  await until(() => watch.lines().length > 0, "the first status");

  await tier.duckctl("nodes", "add", "cache", "10.0.0.9:80");
  await until(() => watch.lines().some((line) => /"name":"cache"[^}]*"nodes":1/.test(line)), "the new node");
  await tier.restart();
  await tier.duckctl("nodes", "remove", "cache", "10.0.0.9:80");
  const isGone = (): boolean => /"name":"cache"[^}]*"nodes":0/.test(watch.lines().at(-1) ?? "");
  await until(isGone, "the status after the restart");
  watch.interrupt();

  assert.equal(await watch.code(), 130);
});

test("--follow and --watch fail immediately if no coordinator is reachable", async () => {
  const env = { DUCK_SERVER: "127.0.0.1:1" };

  assert.equal((await runDuckctl(["events", "--follow"], { env })).code, 4);
  assert.equal((await runDuckctl(["status", "--watch"], { env })).code, 4);
});

test("nodes list --watch prints the nodes, then one row for each change, also after a restart", async () => {
  await tier.duckctl("nodes", "add", "cache", "10.0.1.1:80");
  await tier.duckctl("wait", "nodes", "cache");
  const table = running(["get", "nodes", "cache", "-w"]);
  const json = running(["nodes", "list", "cache/10.0.1.1:80", "--watch", "-o", "json"]);
  const rows = (count: number) =>
    until(() => table.lines().length > count && json.lines().length >= count, `${count} rows`);
  await rows(1);

  await tier.restart();
  await tier.duckctl("nodes", "disable", "cache", "10.0.1.1:80");
  await rows(2);
  await tier.duckctl("nodes", "delete", "cache", "10.0.1.1:80");
  await rows(3);
  table.interrupt();
  json.interrupt();

  assert.deepEqual([await table.code(), await json.code()], [130, 130]);
  assert.match(
    table.seen.out,
    /^CLUSTER +ADDR +STATE .*\ncache +10.0.1.1:80 +healthy +in .*\ncache +10.0.1.1:80 +healthy +out \(disabled\) .*\ncache +10.0.1.1:80 +removed\n$/,
  );
  const changes = json.lines().map((line) => JSON.parse(line) as { rotation: string; isRemoved: boolean });
  assert.deepEqual(
    changes.map(({ rotation, isRemoved }) => [rotation, isRemoved]),
    [
      ["in", false],
      ["out", false],
      ["out", true],
    ],
  );
});

test("coordinators log exits after the recent lines, and with --follow also prints new ones", async (t) => {
  const recent = await tier.duckctl("coordinators", "log", "-o", "json");
  assert.equal(recent.code, 0);
  assert.match(recent.out, /"level":"info"/);
  const follow = running(["coordinators", "log", "--follow", "-o", "json"]);
  t.after(follow.interrupt);
  await until(() => follow.seen.out.startsWith(recent.out), "the recent lines");

  logger.info("config.postponed", { message: "a new line" });

  await until(() => follow.seen.out.includes("a new line"), "the new line");
  follow.interrupt();
  assert.equal(await follow.code(), 130);
});

test("completion offers the coordinator's cluster names", async () => {
  // Completion has a short timeout, which a busy host can exceed.
  const { out } = await tier.eventually(
    ["__complete", "--", "nodes", "list", "ca"],
    (result) => result.out !== "",
  );

  assert.match(out, /^cache\t.*\n$/);
});
