/** `duck-agent run`, with a real redis-server, a real agent and a real coordinator. */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ServerNotes } from "../../agent/servers/server-notes.js";
import { identifyProcess } from "../../common/process/processes.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { until } from "../support/until.js";

const CACHE = "cache: {type: redis, health_checks: [{type: basic, every: 200ms, commands: [[PING]]}]}";

test("a supervised server stays a node of its cluster until it is stopped, even if it, its agent or its keeper is killed", async (t) => {
  needProgram("redis-server");
  const folder = temporaryFolder(t);
  const { control, grpc } = await startCoordinatorProgram(t, coordinatorYaml(`clusters: {${CACHE}}`));
  const file = join(folder, "agent.yaml");
  writeFileSync(file, `agent: {id: a1, coordinators: ["${grpc}"], state_dir: ${folder}/agent}\n`);
  const port = await freePort();
  const notes = new ServerNotes(join(folder, "agent"));
  const start = (...args: readonly string[]): RunningProgram => {
    const program = runProgram("duck-agent", args);
    atEnd(t, () => program.kill());
    return program;
  };
  const startAgent = () => start("-c", file);
  const startKeeper = () =>
    start(
      ...["run", "-c", file, "--cluster", "cache", "--ports", String(port), "--drain", "5s"],
      ...["redis", "--", "--save", ""],
    );
  const pid = (): number => notes.read("redis")?.server?.pid ?? 0;
  atEnd(t, () => pid() > 1 && identifyProcess(pid()) !== null && process.kill(pid(), "SIGKILL"));
  const nodes = async () => (await control.listNodes({ cluster: "cache" })).nodes;
  const isNow = (state: NodeState) => async () =>
    (await nodes()).find((node) => node.state === state) ?? null;

  const agent = startAgent();
  const keeper = startKeeper();
  const node = await until(isNow(NodeState.HEALTHY), "it joins its cluster");
  assert.equal(node.addr, `127.0.0.1:${port}`);

  const first = pid();
  process.kill(first, "SIGKILL");
  const events = () => runDuckctl(["events"], { env: { DUCK_SERVER: grpc } });
  // If the server restarts before the next check, no event reports the exit.
  const isBack = (): boolean => pid() > 1 && pid() !== first;
  await until(
    async () => /its process has exited/.test((await events()).out) || isBack(),
    "it is seen to be dead",
  );
  await until(isNow(NodeState.HEALTHY), "it is there again");
  const second = pid();
  assert.notEqual(second, first);

  await Promise.all([agent.kill(), keeper.kill()]);
  startAgent();
  const newKeeper = startKeeper();
  await newKeeper.event(({ event }) => event === "server.found");
  await until(() => notes.read("redis")?.keeper.pid === newKeeper.pid, "its new keeper takes it over");
  assert.equal((await nodes()).length, 1);
  // The verdict on the first process's exit may have arrived after the second process started.
  await until(isNow(NodeState.HEALTHY), "it is healthy under its new keeper");
  assert.equal(pid(), second);

  newKeeper.signal("SIGTERM");
  await until(async () => (await nodes()).length === 0, "it leaves its cluster");
  assert.equal(await newKeeper.ended, 0, newKeeper.text());
  assert.equal(identifyProcess(second), null);
  assert.deepEqual(notes.all(), []);
});

longTest("a server that keeps crashing is down even if its cluster has no checks", async (t) => {
  needProgram("redis-server");
  const folder = temporaryFolder(t);
  const clusters = "clusters: {cache: {type: redis, pass_without_checks: true}}";
  const { control, grpc } = await startCoordinatorProgram(t, coordinatorYaml(clusters));
  const [file, broken] = [join(folder, "agent.yaml"), join(folder, "broken")];
  writeFileSync(file, `agent: {id: a1, coordinators: ["${grpc}"], state_dir: ${folder}}\n`);
  const killServer = (): void => {
    const pid = new ServerNotes(folder).read("sh")?.server?.pid ?? 0;
    if (pid > 1 && identifyProcess(pid) !== null) process.kill(pid, "SIGKILL");
  };
  atEnd(t, killServer);
  const agent = runProgram("duck-agent", ["-c", file]);
  const keeper = runProgram("duck-agent", [
    ...["run", "-c", file, "--cluster", "cache", "--ports", String(await freePort()), "--"],
    ...["sh", "-c", `test ! -e ${broken} && exec redis-server --bind {host} --port {port}`],
  ]);
  atEnd(t, () => Promise.all([agent.kill(), keeper.kill()]));
  const isNow = (state: NodeState) => async () =>
    (await control.listNodes({ cluster: "cache" })).nodes[0]?.state === state;
  await until(isNow(NodeState.HEALTHY), "it joins its cluster");

  writeFileSync(broken, "");
  killServer();
  await until(isNow(NodeState.DOWN), "it is seen to be dead");

  rmSync(broken);
  await until(isNow(NodeState.HEALTHY), "it is there again");
});

longTest("duck-agent run warns when no agent registers its server", async (t) => {
  needProgram("redis-server");
  const folder = temporaryFolder(t);
  const file = join(folder, "agent.yaml");
  writeFileSync(file, `agent: {id: a1, coordinators: ["127.0.0.1:1"], state_dir: ${folder}/agent}\n`);
  const keeper = runProgram("duck-agent", [
    ...["run", "-c", file, "--cluster", "cache", "--ports", String(await freePort()), "--drain", "0s"],
    ...["redis", "--", "--save", ""],
  ]);
  atEnd(t, () => keeper.kill());

  const warning = await keeper.event(({ event }) => event === "server.not_joined");

  assert.match(JSON.stringify(warning), /"cluster":"cache".*Check that an agent is running with /);
  keeper.signal("SIGTERM");
  assert.equal(await keeper.ended, 0, keeper.text());
});
