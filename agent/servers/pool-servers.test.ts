import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../common/clock.js";
import type { Clock } from "../../common/clock.js";
import type { AgentConfig } from "../../common/config/model.js";
import { identify } from "../../common/daemon/processes.js";
import { silentLogger } from "../../common/logger.js";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { freePort } from "../../test/support/free-port.js";
import { until } from "../../test/support/until.js";
import { PoolServers } from "./pool-servers.js";
import { ServerNotes } from "./server-notes.js";

/** Nobody's clients are waited for. */
const clock: Clock = { ...systemClock, sleep: (_, signal) => systemClock.sleep(1, signal) };

test("a server whose agent was killed before it had noted it is found by the next one, and stopped when it is not wanted", async (t) => {
  const stateDir = await temporaryFolder(t);
  const notes = new ServerNotes(stateDir);
  const cwd = notes.dataDir("cache-pool-7");
  mkdirSync(cwd, { recursive: true });
  const server = spawn("sleep", ["60"], { cwd, detached: true, stdio: "ignore" });
  atEnd(t, () => server.kill("SIGKILL"));
  const ended = once(server, "exit");
  const keeper = identify(process.pid);
  assert.ok(keeper !== null);
  const order = { id: "7", cluster: "cache", command: "redis", isSpare: false, isReplaced: false };
  const place = { name: "cache-pool-7", cluster: "cache", addr: "127.0.0.1:1" };
  notes.write({ ...place, keeper, server: null, phase: "starting", order });

  const pool = new PoolServers({
    ...{ stateDir, clock, logger: silentLogger },
    config: () => ({ commands: {}, coordinators: ["127.0.0.1:1"] }) as unknown as AgentConfig,
    isRegistered: () => false,
    onWord: () => undefined,
  });
  pool.start();
  assert.equal(notes.read("cache-pool-7")?.server?.pid, server.pid);
  pool.take({ index: 8, servers: [] });

  assert.deepEqual(await ended, [null, "SIGTERM"]);
  await pool.close();
  assert.deepEqual(notes.all(), []);
});

test("an agent whose host was renamed does not start, rather than stop the servers that it ran", async (t) => {
  const stateDir = await temporaryFolder(t);
  const port = await freePort();
  const sleep = {
    command: ["sleep", "60"],
    cwd: null,
    env: {},
    user: null,
    ports: { first: port, last: port },
  };
  const poolOf = (id: string) =>
    new PoolServers({
      ...{ stateDir, clock, logger: silentLogger },
      config: () => ({ id, commands: { sleep }, coordinators: ["127.0.0.1:1"] }) as unknown as AgentConfig,
      isRegistered: () => false,
      onWord: () => undefined,
    });
  const [before, after] = [poolOf("old"), poolOf("new")];
  atEnd(t, () => after.close());
  const order = { id: "7", cluster: "cache", command: "sleep", isSpare: false, isReplaced: false };
  before.take({ index: 7, servers: [order] });
  const { pid } = await until(() => new ServerNotes(stateDir).all()[0]?.server ?? null, "it runs");
  atEnd(t, () => process.kill(pid, "SIGKILL"));
  await before.close();

  assert.throws(() => after.start(), /Cannot start as agent "new": .* belongs to agent "old"/);
});

test("a pool's server gets its command's environment, and not the agent's", async (t) => {
  const [stateDir, port] = [await temporaryFolder(t), await freePort()];
  process.env["DUCK_JOIN_TOKEN"] = "hunter2";
  atEnd(t, () => delete process.env["DUCK_JOIN_TOKEN"]);
  const command = ["sh", "-c", 'echo "$OWN,$DUCK_JOIN_TOKEN" > draft; mv draft seen'];
  const tell = {
    command,
    cwd: stateDir,
    env: { OWN: "own" },
    user: null,
    ports: { first: port, last: port },
  };
  const pool = new PoolServers({
    ...{ stateDir, clock, logger: silentLogger },
    config: () => ({ commands: { tell }, coordinators: ["127.0.0.1:1"] }) as unknown as AgentConfig,
    isRegistered: () => false,
    onWord: () => undefined,
  });
  atEnd(t, () => pool.close());

  pool.take({
    index: 8,
    servers: [{ id: "7", cluster: "cache", command: "tell", isSpare: false, isReplaced: false }],
  });

  await until(() => existsSync(join(stateDir, "seen")), "the server");
  assert.equal(readFileSync(join(stateDir, "seen"), "utf8"), "own,\n");
});
