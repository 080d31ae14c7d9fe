/** Today's programs open what the programs of each feature level stored, and show what those programs showed. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { readStatus } from "../../agent/status.js";
import { COORDINATOR_MODULES } from "../../bin/src/coordinator-modules.js";
import { systemClock } from "../../common/async/clock.js";
import { systemRandom } from "../../common/async/random.js";
import { silentLogger } from "../../common/logging/logger.js";
import { startCoordinator } from "../../coordinator/main/coordinator.js";
import { configSource } from "../../coordinator/main/service.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { atEnd } from "../support/at-end.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import type { CliResult } from "../support/duckctl.js";
import { longTest, quickIf } from "../support/effort.js";
import { EtcdTier } from "../support/etcd-tier.js";
import { freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { shiftedClock } from "../support/shifted-clock.js";
import { assertSameAnswer } from "../support/stored/compare.js";
import { loadEtcd } from "../support/stored/etcd-dump.js";
import type { EtcdDump } from "../support/stored/etcd-dump.js";
import { FIXTURE_LEVELS, extendCertificates, shownAt, unpack } from "../support/stored/fixture.js";
import {
  HISTORY_LEVEL,
  LIVE_NODES,
  RECORDED_PORTS,
  SOURCE_LEVEL,
  connectionFlags,
  hostYaml,
  nodeAddr,
  serveNode,
  serverLines,
} from "../support/stored/scenario.js";
import type { Shown } from "../support/stored/scenario.js";
import { until } from "../support/until.js";

for (const level of FIXTURE_LEVELS) {
  const { raft, etcd } = shownAt(level);

  quickIf(level === FIXTURE_LEVELS.at(-2))(
    `an agent's state, TLS files and a data directory with only a log open (level ${level})`,
    async (t) => {
      const host = await prepareHost(t, level, await unpack(t, level, "raft"), raft);
      assert.equal(host.useData("data-log").hasSnapshot, false);
      const status = () => readStatus(join(host.folder, "agent"));

      await host.run("duck-agent").event(({ event }) => event === "agent.started");
      const { clusterId, nodes, sources = [] } = await status();
      assert.deepEqual({ clusterId, nodes }, raft.agent);
      assert.deepEqual(
        sources.map((source) => source.nodes),
        level >= SOURCE_LEVEL ? [1] : [],
      );

      const coordinator = host.run("duck-coordinator");
      await coordinator.event(({ event }) => event === "coordinator.started");
      await assertShows(host, raft);
      const raised = coordinator.events.filter(({ event }) => event === "tier.feature_level");
      assert.deepEqual(
        raised.map(({ before, feature_level, level_ }) => [before, feature_level, level_]),
        level < FEATURE_LEVEL ? [[level, FEATURE_LEVEL, FEATURE_LEVEL]] : [],
      );
      await until(async () => (await status()).streams[0]?.state === "connected", "the agent is connected");
    },
  );

  longTest(`a data directory with a snapshot opens (level ${level})`, async (t) => {
    const host = await prepareHost(t, level, await unpack(t, level, "raft"), raft);
    assert.equal(host.useData("data-stopped").hasSnapshot, true);
    for (const file of level >= HISTORY_LEVEL ? ["last-contact.json", "measurements.bin"] : [])
      assert.ok(existsSync(join(host.folder, "data", file)), file);

    await assertOpens(t, host, raft);

    if (level < HISTORY_LEVEL) return;
    // The node does not respond in this test, so its latency can only come from the file.
    const rows = async () =>
      (JSON.parse(await succeed(host, "uptime", "web", "-o", "json")) as { nodes: Record<string, unknown>[] })
        .nodes;
    await until(
      async () =>
        (await rows()).some(({ addr, latencyP50Ms }) => addr === nodeAddr("dead") && latencyP50Ms !== null),
      "the saved check latency is loaded",
    );
  });

  longTest(`a backup file is restored (level ${level})`, async (t) => {
    const host = await prepareHost(t, level, await unpack(t, level, "raft"), raft);

    const restore = host.run("duck-coordinator", "snapshot", "restore", "backup.snap");
    assert.equal(await restore.ended, 0, restore.text());

    // A restore deliberately drops join tokens.
    const query = "triggers runs --limit 1000";
    const { "tokens list": _tokens, [query]: recorded, ...answers } = raft.answers;
    await assertOpens(t, host, { ...raft, answers });

    // Both triggers on `nodes` run once with the restored lists.
    const expected = [{ event: "nodes" }, { event: "nodes" }, ...recorded];
    const runs = async () => JSON.parse(await succeed(host, ...query.split(" "), "-o", "json"));
    await until(async () => (await runs()).length >= expected.length, "the triggers have caught up");
    assertSameAnswer(query, await runs(), expected);
  });

  if (etcd === undefined) continue;
  longTest(`the contents of etcd open (level ${level})`, async (t) => {
    const store = await EtcdTier.start({ size: 1 });
    atEnd(t, () => store.close());
    const [endpoint = ""] = store.endpoints;
    const host = await prepareHost(t, level, await unpack(t, level, "etcd"), etcd, endpoint);
    host.useData("data-stopped");

    await loadEtcd(endpoint, JSON.parse(readFileSync(join(host.folder, "keys.json"), "utf8")) as EtcdDump);

    await assertOpens(t, host, etcd);
  });
}

type Host = {
  readonly folder: string;
  readonly clockShiftMs: number;
  /** Makes one of the recorded data directories the coordinator's. */
  readonly useData: (name: string) => { readonly hasSnapshot: boolean };
  readonly run: (name: "duck-agent" | "duck-coordinator", ...args: readonly string[]) => RunningProgram;
  readonly duckctl: (...args: readonly string[]) => Promise<CliResult>;
};

/** Runs the coordinator in this process, which is faster. The first test of each level covers the built program. */
async function assertOpens(t: TestContext, host: Host, shown: Shown): Promise<void> {
  // The stored paths start with /proc/self/cwd.
  const previousFolder = process.cwd();
  process.chdir(host.folder);
  atEnd(t, () => process.chdir(previousFolder));
  const source = configSource("clusterduck.yaml");
  const coordinator = await startCoordinator({
    modules: COORDINATOR_MODULES,
    file: await source.read(),
    source,
    clock: { ...systemClock, wallMs: () => Date.now() + host.clockShiftMs },
    random: systemRandom,
    logger: silentLogger,
    env: process.env,
    onFailure: assert.ifError,
  });
  atEnd(t, () => coordinator.stop());
  await assertShows(host, shown);
}

async function assertShows(host: Host, shown: Shown): Promise<void> {
  const ask = async (...args: readonly string[]): Promise<unknown> =>
    JSON.parse(await succeed(host, ...args, "-o", "json"));
  const rendered = join(host.folder, "haproxy.cfg");
  const servers = (): readonly string[] =>
    existsSync(rendered) ? serverLines(readFileSync(rendered, "utf8")) : [];

  // The default slow start ends as soon as the feature level has risen to 23.
  const expected = shown.servers.map((line) => line.replace(" slowstart 30000ms", ""));
  await until(
    () => isDeepStrictEqual(servers(), expected),
    () => `HAProxy has the same servers, not ${servers().join("\n")}`,
  );
  for (const [query, answer] of Object.entries(shown.answers))
    assertSameAnswer(query, await ask(...query.split(" ")), answer);
  const diff = await host.duckctl("config", "diff", join(host.folder, "applied.yaml"));
  assert.equal(diff.code, 0, diff.out + diff.err);
  const balancers = (await ask("balancers", "list")) as {
    proxies: { error: string; health: { problem: string } | null }[];
  }[];
  const problems = balancers.flatMap(({ proxies }) =>
    proxies.flatMap(({ error, health }) => [error, health?.problem ?? ""]),
  );
  assert.deepEqual(problems.filter(Boolean), []);
}

/** Recreates the recorded host: its services respond, and its clock continues from the end of the recording. */
async function prepareHost(
  t: TestContext,
  level: number,
  folder: string,
  shown: Shown,
  etcd: string | null = null,
): Promise<Host> {
  const [grpc = 0, raft = 0] = await freePorts(2);
  const ports = { grpc, raft };
  const clusters = readFileSync(join(folder, "clusters.yaml"), "utf8");
  writeFileSync(join(folder, "clusterduck.yaml"), clusters + hostYaml(level, ports, etcd));
  // The agent remembers its coordinator's port, which another program on this machine may have.
  const assignment = join(folder, "agent", "assignment.json");
  writeFileSync(
    assignment,
    readFileSync(assignment, "utf8").replaceAll(`:${RECORDED_PORTS.grpc}"`, `:${grpc}"`),
  );
  await extendCertificates(join(folder, "tls"));
  for (const name of LIVE_NODES) {
    const service = await serveNode(folder, name);
    atEnd(t, () => service.close().closeAllConnections());
  }
  const clockShiftMs = shown.atMs - Date.now();
  const env = { ...process.env, ...shiftedClock(join(folder, "clock"), clockShiftMs).env };
  return {
    folder,
    clockShiftMs,
    useData: (name) => {
      renameSync(join(folder, name), join(folder, "data"));
      return { hasSnapshot: readdirSync(join(folder, "data")).some((file) => file.endsWith(".snap")) };
    },
    run: (name, ...args) => {
      const program = runProgram(name, [...args, "-c", "clusterduck.yaml"], env, ["env", "-C", folder]);
      atEnd(t, () => program.kill());
      return program;
    },
    duckctl: (...args) => runDuckctl([...args, ...connectionFlags(folder, ports)]),
  };
}
