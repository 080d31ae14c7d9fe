/** Tests how the exit of a local server is detected while no check has a connection to it. */
import assert from "node:assert/strict";
import { spawn, type SpawnOptions } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { ExitPoller, POLLED_PROCESSES_MAX } from "../../agent/checks/schedule/processes/exit-poller.js";
import { parseStat } from "../../common/process/proc-pid.js";
import { ProcessWatcher } from "../../agent/checks/schedule/processes/process-watcher.js";
import { createSchedule } from "../../agent/checks/schedule/scheduler.js";
import { systemClock } from "../../common/async/clock.js";
import { repeatEvery } from "../../common/async/repeat.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { openFileOf, readProcess } from "../../common/process/processes.js";
import { longTest, quickIf } from "../support/effort.js";
import { fakeCheckConfig, fakeNode } from "../support/fake-service.js";
import { freePort } from "../support/free-port.js";
import { blockEventLoop } from "../support/stall.js";
import { until } from "../support/until.js";

/** An HTTP server that keeps connections alive only for the path /keep. */
const SERVER = `
  require("node:http").createServer({ keepAliveTimeout: 0 }, (request, response) => {
    if (request.url !== "/keep") response.setHeader("connection", "close");
    response.end();
  }).listen(Number(process.argv[1]), "127.0.0.1", () => console.log("ready"));
`;

function start(t: TestContext, [file = "", ...args]: readonly string[], options: SpawnOptions = {}) {
  const child = spawn(file, args, options);
  t.after(() => child.kill("SIGKILL"));
  let output = "";
  child.stdout?.on("data", (chunk: Buffer) => (output += chunk.toString()));
  return { pid: child.pid ?? NaN, kill: () => child.kill("SIGKILL"), output: () => output };
}

async function startServer(t: TestContext, port: number, prelude = "") {
  const server = start(t, [process.execPath, "-e", prelude + SERVER, String(port)]);
  await until(() => server.output() !== "", "the server listens");
  return server;
}

/** Checks the port once. The next regular run is an hour later. */
function startChecks(t: TestContext, addr: string, config: Parameters<typeof fakeCheckConfig>[0]) {
  const reports: ObservationReport[] = [];
  const schedule = createSchedule({
    clock: systemClock,
    random: () => 0,
    createCheck: createHealthCheck,
    execChecks: { pass: { command: ["true"], user: null, cwd: null, env: {} } },
    processWatcher: new ProcessWatcher({ scanGapMs: 20 }),
    hostLoadSource: null,
    onReports: (batch) => reports.push(...batch.filter(({ isDoubt }) => !isDoubt)),
  });
  t.after(() => schedule.close());
  const checks = [fakeCheckConfig({ everyMs: 3_600_000, timeoutMs: 30_000, ...config })];
  const node = fakeNode(addr, { clusterType: "tcp", checks });
  schedule.assign([node]);
  return { schedule, node, reports };
}

function isPolled(pid: number, observer = process.pid): boolean {
  const files = readdirSync(`/proc/${observer}/fd`).map((fd) => openFileOf(observer, Number(fd)));
  return files.some((file) => file.startsWith(`/proc/${pid}/statm`));
}

function identityOf(pid: number) {
  return { pid, startTicks: parseStat(readFileSync(`/proc/${pid}/stat`, "latin1")).startTicks };
}

for (const [type, host, isQuick] of [
  ["tcp", "127.0.0.1", true],
  ["tcp", "localhost", false],
  ["http", "127.0.0.1", false],
] as const) {
  quickIf(isQuick)(
    `an exit is reported before the next ${type} check of ${host}, also after a restart`,
    async (t) => {
      const port = await freePort();
      let server = await startServer(t, port);
      const { schedule, node, reports } = startChecks(t, `${host}:${port}`, { type });
      await until(() => isPolled(server.pid), "the server is polled");

      server.kill();
      await until(() => reports.at(-1)?.hasProcessExited === true, "the exit is reported");

      assert.equal(isPolled(server.pid), false);
      server = await startServer(t, port);
      schedule.probe(node, 1);
      await until(() => isPolled(server.pid), "the new server is polled");
    },
  );
}

longTest("polling stops when the check keeps a connection, or when the node is removed", async (t) => {
  const port = await freePort();
  const { pid } = await startServer(t, port);
  const http = startChecks(t, `127.0.0.1:${port}`, { type: "http", options: { url: "/keep" } });
  await until(
    () => isPolled(pid) || http.reports.length > 1,
    "the server is polled until keep-alive is proven",
  );

  http.schedule.probe(http.node, 60_000);
  await until(() => !isPolled(pid), "the connection replaces polling");

  const exec = startChecks(t, `127.0.0.1:${port}`, { type: "exec", options: { command: "pass" } });
  await until(() => isPolled(pid), "the server is polled");
  exec.schedule.assign([]);
  assert.equal(isPolled(pid), false);
});

longTest("an exit is ignored while a worker or a successor holds the socket", async (t) => {
  const port = await freePort();
  const listener = createServer().listen(port, "127.0.0.1");
  await once(listener, "listening");
  const { fd } = Reflect.get(listener, "_handle") as { fd: number };
  const inherit = (...command: string[]) => start(t, command, { stdio: ["pipe", "pipe", "ignore", fd] });
  const master = inherit("sleep", "600");
  const worker = inherit("sh", "-c", "trap 'sleep 60 & echo $!; exit' HUP; echo; read line");
  listener.close();
  const watcher = new ProcessWatcher({ scanGapMs: 20 });
  t.after(() => watcher.close());
  t.after(repeatEvery(systemClock, 20, () => watcher.poll()));
  const onExit = t.mock.fn();
  watcher.onExit(`127.0.0.1:${port}`, onExit);
  watcher.watch([`127.0.0.1:${port}`]);
  await until(() => isPolled(master.pid) && worker.output() !== "", "the oldest process is polled");
  assert.equal(isPolled(worker.pid), false);

  master.kill();
  await until(() => isPolled(worker.pid), "the worker is polled");
  process.kill(worker.pid, "SIGHUP");
  const successor = await until(() => Number(worker.output()) || null, "the successor starts");
  await until(() => isPolled(successor), "the successor is polled");

  assert.equal(onExit.mock.callCount(), 0);
  process.kill(successor, "SIGKILL");
  await until(() => onExit.mock.callCount() === 1, "the last exit is reported");
});

for (const when of ["during", "after"])
  longTest(
    `an exit during a scan of the processes is not lost if it is polled ${when} the scan`,
    async (t) => {
      const port = await freePort();
      const addr = `127.0.0.1:${port}`;
      const server = await startServer(t, port);
      const watcher = new ProcessWatcher({ scanGapMs: 0 });
      t.after(() => watcher.close());
      const onExit = t.mock.fn();
      watcher.onExit(addr, onExit);
      watcher.watch([addr]);
      await until(() => isPolled(server.pid), "the server is polled");

      watcher.rescan(addr);
      // The scan has listed the socket, but has not reached its process.
      await sleep(0);
      server.kill();
      blockEventLoop(100);
      if (when === "during") watcher.poll();
      await sleep(500);

      t.after(repeatEvery(systemClock, 20, () => watcher.poll()));
      await until(() => onExit.mock.callCount() === 1, "the exit is reported");
    },
  );

test("a zombie and a reused PID count as exits, but a suspended process does not", async (t) => {
  const parent = start(t, ["sh", "-c", "sleep 60 & echo $!; exec sleep 60"]);
  const pid = await until(() => Number(parent.output()) || null, "the child starts");
  process.kill(parent.pid, "SIGSTOP");
  const poller = new ExitPoller();
  t.after(repeatEvery(systemClock, 20, () => poller.poll()));
  const exits: string[] = [];
  t.after(poller.watch(identityOf(parent.pid), () => exits.push("suspended")));
  poller.watch({ pid: parent.pid, startTicks: 0 }, () => exits.push("reused"));
  poller.watch(identityOf(pid), () => exits.push("zombie"));

  process.kill(pid, "SIGKILL");
  await until(() => exits.includes("zombie"), "the exit is noticed");

  assert.equal(readProcess(pid)?.isZombie, true);
  assert.deepEqual(exits, ["reused", "zombie"]);
});

test("the number of polled processes is limited, and many are polled less often", () => {
  const poller = new ExitPoller();
  let exits = 0;

  for (let index = 0; index < 2 * POLLED_PROCESSES_MAX; index++)
    poller.watch({ pid: process.pid, startTicks: -index }, () => (exits += 1));
  poller.poll();

  assert.equal(exits, POLLED_PROCESSES_MAX);
  poller.watch({ pid: process.pid, startTicks: 0 }, () => (exits += 1));
  for (let skipped = 0; skipped < 7; skipped++) poller.poll();
  assert.equal(exits, POLLED_PROCESSES_MAX);
  poller.poll();
  assert.equal(exits, POLLED_PROCESSES_MAX + 1);
});

longTest("another user's exit prompts a check only if it closes the port, and is no evidence", async (t) => {
  if (process.getuid?.() !== 0) return t.skip("needs root");
  const port = await freePort();
  const server = await startServer(t, port, "process.setuid(61001);");
  const unrelated = start(t, ["sleep", "600"], { uid: 61_001 });
  const script = `
    const { ProcessWatcher } = await import("${new URL("../../agent/checks/schedule/processes/process-watcher.ts", import.meta.url).href}");
    process.setuid(61002);
    const watcher = new ProcessWatcher(), addr = "127.0.0.1:${port}";
    watcher.watch([addr]);
    setInterval(() => watcher.poll(), 20);
    watcher.onExit(addr, () => console.log(watcher.evidence(addr).state));
  `;
  const agent = start(t, [process.execPath, "--import", "tsx", "--input-type=module", "-e", script]);
  await until(() => isPolled(unrelated.pid, agent.pid), "the user's processes are polled");

  unrelated.kill();
  await until(() => !isPolled(unrelated.pid, agent.pid), "the unrelated exit is noticed");
  await sleep(50);
  assert.equal(agent.output(), "");
  server.kill();

  assert.equal(await until(() => agent.output() || null, "the exit is noticed"), "unknown\n");
});
