import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import type { AgentCommandConfig } from "../../common/config/schema/agent-commands.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import { signalGroups } from "../../common/process/process-group.js";
import { identifyProcess } from "../../common/process/processes.js";
import { silentLogger } from "../../common/logging/logger.js";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { longTest } from "../../test/support/effort.js";
import { freePort } from "../../test/support/free-port.js";
import { recordingLogger } from "../../test/support/recording-logger.js";
import { logOf, SAVING_SERVER } from "../../test/support/saving-server.js";
import { until } from "../../test/support/until.js";
import { PoolServers } from "./pool-servers.js";
import { ServerNotes } from "../../agent/servers/server-notes.js";

/** Shortens every sleep to 1 ms, so that no test waits for a drain. */
const clock: Clock = { ...systemClock, sleep: (_, signal) => systemClock.sleep(1, signal) };

test("the next agent adopts a server whose PID was never recorded, and stops it if it has no order", async (t) => {
  const stateDir = await temporaryFolder(t);
  const notes = new ServerNotes(stateDir);
  const cwd = notes.dataDir("cache-pool-7");
  mkdirSync(cwd, { recursive: true });
  const server = spawn("sleep", ["60"], { cwd, detached: true, stdio: "ignore" });
  atEnd(t, () => server.kill("SIGKILL"));
  const ended = once(server, "exit");
  const keeper = identifyProcess(process.pid);
  assert.ok(keeper !== null);
  const order = { id: "7", cluster: "cache", command: "redis", isSpare: false, isReplaced: false };
  const place = { name: "cache-pool-7", cluster: "cache", addr: "127.0.0.1:1" };
  notes.write({ ...place, keeper, server: null, phase: "starting", order });

  const pool = new PoolServers({
    stateDir,
    clock,
    logger: silentLogger,
    config: () => ({ commands: {}, coordinators: ["127.0.0.1:1"] }) as unknown as AgentConfig,
    isRegistered: () => false,
    onReportChange: () => undefined,
  });
  pool.start();
  assert.equal(notes.read("cache-pool-7")?.server?.pid, server.pid);
  pool.applyOrders({ index: 8, servers: [] });

  assert.deepEqual(await ended, [null, "SIGTERM"]);
  await pool.close();
  assert.deepEqual(notes.all(), []);
});

test("an agent with a changed ID refuses to start instead of stopping the previous ID's servers", async (t) => {
  const { stateDir, pool, poolOf } = await startOne(t, { command: ["sleep", "60"] });
  const { pid } = await until(() => new ServerNotes(stateDir).all()[0]?.server ?? null, "it runs");
  atEnd(t, () => process.kill(pid, "SIGKILL"));
  await pool.close();

  assert.throws(() => poolOf("new").start(), /Cannot start as agent "new": .* belongs to agent "old"/);
});

test("a pool's server gets its command's environment, and not the agent's", async (t) => {
  const cwd = await temporaryFolder(t);
  process.env["DUCK_JOIN_TOKEN"] = "hunter2";
  atEnd(t, () => delete process.env["DUCK_JOIN_TOKEN"]);
  const command = ["sh", "-c", 'echo "$OWN,$DUCK_JOIN_TOKEN" > draft; mv draft seen'];

  await startOne(t, { command, cwd, env: { OWN: "own" } });

  await until(() => existsSync(join(cwd, "seen")), "the server");
  assert.equal(readFileSync(join(cwd, "seen"), "utf8"), "own,\n");
});

test(
  "a server of another user can write into its folder",
  { skip: process.getuid?.() !== 0 && "only root can switch users" },
  async (t) => {
    const { stateDir } = await startOne(t, { command: ["touch", "{dir}/seen"], user: "nobody" });

    await until(
      () => existsSync(join(new ServerNotes(stateDir).dataDir("cache-pool-7"), "seen")),
      "its file",
    );
  },
);

test("a new pool server that keeps exiting is reported with its exit code", async (t) => {
  const { pool } = await startOne(t, { command: ["sh", "-c", "exit 3"] });

  const error = await until(() => pool.reports()?.get("7")?.error || null, "the start has failed");

  assert.match(error, /exited 5 times without listening on .*; last cause: exit code 3/);
});

longTest("the next agent finishes a slow stop without signalling the server again", async (t) => {
  const cwd = await temporaryFolder(t);
  writeFileSync(join(cwd, "server.cjs"), SAVING_SERVER);
  const command = ["sh", "-c", `${process.execPath} server.cjs; sleep 60`];
  const { stateDir, pool, poolOf } = await startOne(t, { command, cwd, drainMs: 0, stopTimeoutMs: 60_000 });
  const notes = new ServerNotes(stateDir);
  const wrapper = await until(
    () => (notes.all()[0]?.phase === "serving" && notes.all()[0]?.server) || null,
    "it serves",
  );
  atEnd(t, () => signalGroups([wrapper.pid], "SIGKILL"));
  pool.applyOrders({ index: 8, servers: [] });
  await until(() => logOf(cwd) === "SIGTERM\n", "it is saving");

  await pool.close();
  assert.equal(notes.all()[0]?.phase, "leaving");
  poolOf("old").start();
  writeFileSync(join(cwd, "finish"), "");

  await until(() => notes.all().length === 0, "the stop is finished");
  assert.equal(logOf(cwd), "SIGTERM\nsaved\n");
  assert.equal(identifyProcess(wrapper.pid), null);
});

test("a failure to clean up after a server is logged", async (t) => {
  const { logger, linesOf } = recordingLogger();
  t.mock.method(ServerNotes.prototype, "retire", () => Promise.reject(new Error("read-only file system")));
  const pool = new PoolServers({
    stateDir: await temporaryFolder(t),
    clock,
    logger,
    config: () => ({ commands: {}, coordinators: ["127.0.0.1:1"] }) as unknown as AgentConfig,
    isRegistered: () => false,
    onReportChange: () => undefined,
  });
  atEnd(t, () => pool.close());

  pool.applyOrders({
    index: 7,
    servers: [{ id: "7", cluster: "cache", command: "missing", isSpare: false, isReplaced: false }],
  });

  const line = await until(() => linesOf("server.not_forgotten")[0] ?? null, "the warning");
  assert.match(JSON.stringify(line), /cache-pool-7.*read-only file system/);
});

/** Agent "old" with an order for one server. `poolOf` creates another agent with the same state directory. */
async function startOne(t: TestContext, overrides: Partial<AgentCommandConfig>) {
  const [stateDir, port] = [await temporaryFolder(t), await freePort()];
  const serve = { cwd: null, env: {}, user: null, ports: { first: port, last: port }, ...overrides };
  const poolOf = (id: string): PoolServers => {
    const created = new PoolServers({
      stateDir,
      clock,
      logger: silentLogger,
      config: () => ({ id, commands: { serve }, coordinators: ["127.0.0.1:1"] }) as unknown as AgentConfig,
      isRegistered: () => false,
      onReportChange: () => undefined,
    });
    atEnd(t, () => created.close());
    return created;
  };
  const pool = poolOf("old");
  const order = { id: "7", cluster: "cache", command: "serve", isSpare: false, isReplaced: false };
  pool.applyOrders({ index: 7, servers: [order] });
  return { stateDir, pool, poolOf };
}
