/**
 * A coordinator keeps three real Redis servers running on three agents, while servers and agents are killed at random.
 */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { ServerNotes } from "../../agent/servers/server-notes.js";
import { isRunning } from "../../common/process/processes.js";
import type { ProcessId } from "../../common/process/processes.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { atEnd } from "./at-end.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "./coordinator-program.js";
import { effort } from "./effort.js";
import { freePortRange } from "./free-port.js";
import { needProgram } from "./needs.js";
import { runProgram } from "./program.js";
import type { RunningProgram } from "./program.js";
import { until } from "./until.js";

const WANTED = 3;
/** Simulates a service manager's delay before it restarts an agent. */
const RESTART_MS = 500;
const SECONDS = effort("SECONDS", { usual: 30, all: 30 });

/** Returns the time that the pool needed to be complete again after each kill. Milliseconds. */
export async function runPoolChaos(t: TestContext): Promise<readonly number[]> {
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
  const endMs = performance.now() + SECONDS * 1_000;
  while (performance.now() < endMs) {
    await delay(Math.random() * 1_000);
    const agent = agents[Math.floor(Math.random() * agents.length)];
    const server = running()[Math.floor(Math.random() * WANTED)];
    assert.ok(agent !== undefined && server !== undefined, `${running().length} servers run`);
    const what = Math.random();
    const startedMs = performance.now();
    if (what < 0.7) process.kill(server.pid, "SIGKILL");
    const isBack = what > 0.4 ? restart(agent) : undefined;
    // A killed process still exists until it gets CPU time to exit.
    await until(async () => (what >= 0.7 || !isRunning(server)) && isComplete(), "the pool is whole again");
    tookMs.push(performance.now() - startedMs);
    await isBack;
  }

  const yaml = `clusters: {cache: {type: redis, health_checks: [${check}]}}`;
  await control.applyConfig({ yaml });
  await until(() => running().length === 0, "nothing is left when the pool is given up");
  await until(() => !hasProcessIn(folder), "nor one that no agent has noted");
  return tookMs;
}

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
