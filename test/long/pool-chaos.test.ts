/**
 * A coordinator keeps three real Redis servers running on three agents, while servers and agents are killed at random.
 */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { ServerNotes } from "../../agent/servers/server-notes.js";
import { isRunning } from "../../common/process/processes.js";
import type { ProcessId } from "../../common/process/processes.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { effort } from "../support/effort.js";
import { freePortRange } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { until } from "../support/until.js";

const WANTED = 3;
/** Simulates a service manager's delay before it restarts an agent. */
const RESTART_MS = 500;
const BACK_WITHIN_MS = 3_000;
const SECONDS = effort("SECONDS", { usual: 30, all: 30 });

test(`a pool is complete again within ${BACK_WITHIN_MS} ms after a server or an agent is killed`, async (t) => {
  needProgram("redis-server");
  const check = "{type: basic, every: 200ms, commands: [[PING]]}";
  const pool = `min_active_nodes: ${WANTED}, pool: {start: redis, max_per_agent: 2}`;
  const folder = temporaryFolder(t);
  const { control, grpc } = await startCoordinatorProgram(
    t,
    coordinatorYaml(`clusters: {cache: {type: redis, health_checks: [${check}], ${pool}}}`),
  );
  const firstPorts = await Promise.all(Array.from({ length: 3 }, () => freePortRange(2)));
  const agents = firstPorts.map((port, at) => {
    const id = `a${at + 1}`;
    const home = join(folder, id);
    mkdirSync(home);
    const file = join(home, "agent.yaml");
    const commands = `{redis: {command: [redis, --save, ""], ports: ${port}-${port + 1}}}`;
    writeFileSync(
      file,
      `agent: {id: ${id}, coordinators: ["${grpc}"], state_dir: ${home}, commands: ${commands}}\n`,
    );
    return { file, notes: new ServerNotes(home), program: null as RunningProgram | null };
  });
  /** Resolves when it is connected. */
  const start = async (agent: (typeof agents)[number]): Promise<void> => {
    agent.program = runProgram("duck-agent", ["-c", agent.file]);
    await agent.program.event(({ event }) => event === "stream.connected");
  };
  const restart = async (agent: (typeof agents)[number]): Promise<void> => {
    await agent.program?.kill();
    await delay(RESTART_MS);
    await start(agent);
  };
  /** Every server that an agent has ever recorded, so that orphans are counted too. */
  const seen = new Map<string, ProcessId>();
  const running = (): readonly ProcessId[] => {
    for (const { server } of agents.flatMap(({ notes }) => notes.all()))
      if (server !== null) seen.set(`${server.pid} ${server.start}`, server);
    return [...seen.values()].filter(isRunning);
  };
  const isComplete = async (): Promise<boolean> => {
    const { nodes } = await control.listNodes({ cluster: "cache" });
    const servers = running();
    assert.ok(servers.length <= WANTED, `${servers.length} servers run`);
    return (
      servers.length === WANTED && nodes.filter(({ state }) => state === NodeState.HEALTHY).length === WANTED
    );
  };
  atEnd(t, () => {
    for (const { pid } of running()) process.kill(pid, "SIGKILL");
  });
  atEnd(t, () => Promise.all(agents.map(async ({ program }) => program?.kill())));

  await Promise.all(agents.map(start));
  await until(isComplete, "the pool is whole");
  assert.ok(hasProcessIn(folder));
  const tookMs: number[] = [];
  let byClockMs = 0;
  const endMs = performance.now() + SECONDS * 1_000;
  while (performance.now() < endMs) {
    await delay(Math.random() * 1_000);
    const agent = agents[Math.floor(Math.random() * agents.length)];
    const server = running()[Math.floor(Math.random() * WANTED)];
    assert.ok(agent !== undefined && server !== undefined, `${running().length} servers run`);
    const what = Math.random();
    const [startedMs, waitedBeforeMs] = [performance.now(), cpuWaitMs()];
    if (what < 0.7) process.kill(server.pid, "SIGKILL");
    const isBack = what > 0.4 ? restart(agent) : undefined;
    // A killed process still exists until it gets CPU time to exit.
    await until(async () => (what >= 0.7 || !isRunning(server)) && isComplete(), "the pool is whole again");
    const elapsedMs = performance.now() - startedMs;
    byClockMs = Math.max(byClockMs, elapsedMs);
    tookMs.push(elapsedMs - (cpuWaitMs() - waitedBeforeMs));
    await isBack;
  }
  const longestMs = Math.round(Math.max(...tookMs));
  t.diagnostic(
    `${tookMs.length} kills, whole again within ${longestMs} ms; with waits for a processor, ${Math.round(byClockMs)}`,
  );
  assert.ok(longestMs <= BACK_WITHIN_MS, `it took up to ${longestMs} ms`);

  const yaml = `clusters: {cache: {type: redis, health_checks: [${check}]}}`;
  await control.applyConfig({ yaml });
  await until(() => running().length === 0, "nothing is left when the pool is given up");
  await until(() => !hasProcessIn(folder), "nor one that no agent has noted");
});

/** Whether any process has its working directory below the folder, as the servers of a pool do. */
function hasProcessIn(folder: string): boolean {
  return readdirSync("/proc").some((pid) => {
    try {
      return readlinkSync(`/proc/${pid}/cwd`).startsWith(folder);
    } catch {
      return false;
    }
  });
}

/**
 * The total time that processes on this machine have waited for a CPU since boot. It is excluded from the measurement.
 */
function cpuWaitMs(): number {
  const total = /^some .*total=(\d+)/.exec(readFileSync("/proc/pressure/cpu", "utf8"))?.[1];
  return Number(total ?? 0) / 1_000;
}
