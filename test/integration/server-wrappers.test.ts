/** Supervised servers behind wrapper scripts and npm, and servers that daemonize: real npm, Redis and nginx. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { SupervisedServer } from "../../agent/servers/supervised-server.js";
import { canConnect } from "../../agent/servers/server-connections.js";
import { ServerNotes } from "../../agent/servers/server-notes.js";
import { systemClock } from "../../common/async/clock.js";
import { signalProcesses } from "../../common/process/process-group.js";
import { identifyProcess, isRunning, listProcesses } from "../../common/process/processes.js";
import { silentLogger } from "../../common/logging/logger.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { needCommand, needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { logOf, SAVING_SERVER } from "../support/saving-server.js";
import { until } from "../support/until.js";

const LINUX = { skip: process.platform !== "linux" && "it needs /proc" };
const SERVER = `${process.execPath} server.cjs`;
const REDIS_DAEMON = "redis-server --bind 127.0.0.1 --port $PORT --daemonize yes --pidfile pid";
const SAVED = "SIGTERM\nsaved\n";

const WRAPPERS = [
  ["a script without exec", `${SERVER}; echo exited`, SAVED],
  [
    "a script that forwards SIGTERM",
    `trap 'kill $!; wait; echo trap >> log; exit' TERM; ${SERVER} & wait`,
    `${SAVED}trap\n`,
  ],
  [
    "a script that prepares the stop",
    `trap 'sleep 0.1 && echo prepared >> log; kill $!; wait; exit' TERM; ${SERVER} & wait`,
    `prepared\n${SAVED}`,
  ],
  [
    "a script whose trap waits for a foreground command",
    `trap 'echo trap >> log; kill $!; wait' TERM; ${SERVER} & sleep 600; true`,
    `trap\n${SAVED}`,
  ],
  [
    "a script whose trap waits for the server",
    `exec bash -c "trap 'sleep 0.1 && echo trap >> log' TERM; ${SERVER}; true"`,
    `${SAVED}trap\n`,
  ],
  [
    "a script whose trap only exits",
    `trap 'echo trap >> log; exit' TERM; ${SERVER} & wait`,
    `trap\n${SAVED}`,
  ],
  [
    "a Perl script that prepares the stop",
    `exec perl -e '$pid = fork or exec "${SERVER}"; $SIG{TERM} = sub { system "echo prepared >> log"; kill TERM => $pid }; wait'`,
    `prepared\n${SAVED}`,
  ],
  ["a restart loop", `while :; do ${SERVER}; done`, SAVED],
  ["a pipe to a log program", `${SERVER} | cat`, SAVED],
  ["a script that exits", `sleep 600 & ${SERVER} &`, SAVED],
  ["setsid in a script that stays", `setsid env -i PORT=$PORT ${SERVER}; sleep 600`, SAVED],
  ["npm start", "exec npm start", SAVED],
  ["npm with a script that uses exec", "exec npm run direct", SAVED],
] as const;

for (const [title, script, expected] of WRAPPERS) {
  longTest(`a server behind ${title} gets one SIGTERM and time to save`, LINUX, async (t) => {
    if (script.includes("perl")) needCommand("perl");
    const { folder, note, serving, stop } = await supervise(t, script);
    await serving();
    const sessions = listProcesses()
      .filter(({ pid }) => pid === note()?.server?.pid || pid === note()?.listener?.pid)
      .map(({ session }) => session);

    assert.equal(await stop(), "stopped");

    assert.equal(logOf(folder), expected);
    assert.deepEqual(
      listProcesses().filter(({ session }) => sessions.includes(session)),
      [],
    );
  });
}

for (const shell of ["sh", "bash"]) {
  longTest(`a ${shell} script can translate SIGTERM into another signal`, LINUX, async (t) => {
    const script = `trap "kill -QUIT \\$!; wait" TERM; STOP_SIGNAL=SIGQUIT ${SERVER} & wait`;
    const { folder, serving, stop } = await supervise(t, `exec ${shell} -c '${script}'`);
    await serving();

    assert.equal(await stop(), "stopped");

    assert.equal(logOf(folder), "SIGQUIT\nsaved\n");
  });
}

longTest("a script can stop its daemon with redis-cli", LINUX, async (t) => {
  needProgram("redis-server");
  const { folder, serving, stop } = await supervise(
    t,
    `trap 'redis-cli -p $PORT shutdown save' TERM; ${REDIS_DAEMON} --save ''; sleep 600 & wait`,
  );
  await serving();

  assert.equal(await stop(), "stopped");

  assert.ok(existsSync(join(folder, "dump.rdb")));
});

longTest("a server gets SIGTERM in time if its script neither stops it nor exits", LINUX, async (t) => {
  const { folder, serving, stop } = await supervise(t, `trap : TERM; ${SERVER} & wait; wait`, 6_000);
  await serving();

  assert.equal(await stop(), "stopped");

  assert.equal(logOf(folder), SAVED);
});

longTest(
  "a daemon that has overwritten its environment is supervised before it listens",
  LINUX,
  async (t) => {
    const { folder, note, stop } = await supervise(t, `touch wait; setsid -f env -i PORT=$PORT ${SERVER}`);
    await until(() => note()?.server?.pid === pidIn(folder), "the daemon is followed");

    assert.equal(await stop(), "stopped");

    assert.equal(logOf(folder), SAVED);
  },
);

test("a daemon that has not opened its port yet is supervised and stopped", LINUX, async (t) => {
  const { folder, note, stop } = await supervise(t, `touch wait; setsid ${SERVER} &`);
  await until(() => note()?.server?.pid === pidIn(folder), "the daemon is followed");

  assert.equal(await stop(), "stopped");

  assert.equal(logOf(folder), SAVED);
});

test("Redis with --daemonize yes is supervised, and saves when it is stopped", LINUX, async (t) => {
  needProgram("redis-server");
  const { folder, note, serving, stop } = await supervise(t, `exec ${REDIS_DAEMON} --save '3600 1'`);
  await serving();
  const pid = await until(() => pidIn(folder) || null, "Redis has written its pid file");
  assert.equal(note()?.server?.pid, pid);

  assert.equal(await stop(), "stopped");

  assert.equal(identifyProcess(pid), null);
  assert.ok(existsSync(join(folder, "dump.rdb")));
});

longTest(
  "nginx as a daemon is restarted without its old workers when its master is killed",
  LINUX,
  async (t) => {
    needProgram("nginx");
    const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
      (name) => `${name}_temp_path tmp;`,
    );
    const config = `pid pid; events {} http { access_log off; ${paths.join(" ")} server { listen 127.0.0.1:$PORT; } }`;
    const script = `echo "${config}" > nginx.conf; exec nginx -p "$PWD" -c nginx.conf -e error.log`;
    const { folder, addr, note, serving, stop } = await supervise(t, script);
    await serving();
    const master = await until(
      () => (note()?.server?.pid === pidIn(folder) ? pidIn(folder) : null),
      "the master",
    );
    const worker = await until(
      () => listProcesses().find(({ parent }) => parent === master) ?? null,
      "a worker",
    );

    process.kill(master, "SIGKILL");

    await until(() => pidIn(folder) !== master && note()?.server?.pid === pidIn(folder), "a new master");
    assert.equal(identifyProcess(worker.pid), null);
    assert.equal(await stop(), "stopped");
    assert.equal(await canConnect(addr), false);
  },
);

longTest("a server whose wrapper is killed can save before it is restarted", LINUX, async (t) => {
  const { folder, note, serving } = await supervise(t, `${SERVER}; echo exited`);
  await serving();
  const first = pidIn(folder);

  process.kill(note()?.server?.pid ?? assert.fail("no wrapper"), "SIGKILL");

  await until(() => pidIn(folder) !== first, "the restart");
  assert.equal(logOf(folder), SAVED);
});

test("another daemon that has taken the port is not signalled", LINUX, async (t) => {
  const { folder, port, note, serving, stop } = await supervise(t, "exec sleep 600");
  await until(() => note()?.server != null, "the command is running");
  const env = { ...process.env, PORT: String(port) };
  spawnSync("setsid", ["-f", process.execPath, "server.cjs"], { cwd: folder, env, stdio: "ignore" });
  const pid = await until(() => pidIn(folder) || null, "the other daemon is running");
  const other = identifyProcess(pid) ?? assert.fail("the other daemon has exited");
  atEnd(t, () => signalProcesses([other], "SIGKILL"));
  await serving();

  await stop();

  assert.equal(logOf(folder), "");
  assert.ok(isRunning(other));
});

longTest(
  "a server with the same name and state directory, as in a container, is not signalled",
  LINUX,
  async (t) => {
    const first = await supervise(t, `exec ${SERVER}`);
    await first.serving();
    rmSync(join(first.folder, "servers"), { recursive: true });
    const second = await supervise(t, `exec ${SERVER}`, undefined, first.folder);
    await second.serving();

    await second.stop();

    assert.deepEqual([logOf(first.folder), logOf(second.folder)], ["", SAVED]);
  },
);

longTest("duck-agent run reports a server that it had to kill, and names the flag", LINUX, async (t) => {
  const folder = await serverFolder(t);
  rmSync(join(folder, "finish"));
  const keeper = runProgram("duck-agent", [
    ...(await runArguments(folder, "200ms")),
    `cd ${folder}; ${SERVER}; true`,
  ]);
  atEnd(t, () => keeper.kill());
  await keeper.event(({ event }) => event === "server.serving");

  keeper.signal("SIGTERM");

  assert.equal(await keeper.ended, 1);
  assert.match(keeper.text(), /was killed: it did not exit within 200ms of SIGTERM\s.*--stop-timeout/);
  const last = keeper.events.at(-1);
  assert.equal(last?.event, "server.killed");
  assert.match(String(last["processes"]), new RegExp(`pid ${pidIn(folder)}\\)`));
  assert.equal(identifyProcess(pidIn(folder)), null);
});

longTest("as PID 1, duck-agent run warns about zombies and does not wait for them", async (t) => {
  const unshare = ["--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];
  if (spawnSync("unshare", [...unshare, "true"]).status !== 0) return t.skip("it needs PID namespaces");
  const folder = await serverFolder(t);
  const args = [...(await runArguments(folder, "1m")), `cd ${folder}; (sleep 600 &); ${SERVER}; true`];
  const keeper = runProgram("duck-agent", args, process.env, ["unshare", ...unshare]);
  atEnd(t, () => keeper.kill());
  await keeper.event(({ event }) => event === "daemon.no_init");
  await keeper.event(({ event }) => event === "server.serving");

  process.kill(listProcesses().find(({ parent }) => parent === keeper.pid)?.pid ?? assert.fail("no PID 1"));

  await keeper.event(({ event }) => event === "server.stopped");
  assert.equal(logOf(folder), SAVED);
});

/** The arguments of `duck-agent run`, up to the script for `sh -c`. */
async function runArguments(folder: string, stopTimeout: string): Promise<readonly string[]> {
  const file = join(folder, "agent.yaml");
  writeFileSync(file, `agent: {id: a1, coordinators: ["127.0.0.1:1"], state_dir: ${folder}/agent}\n`);
  const flags = `--cluster web --ports ${await freePort()} --drain 0s --stop-timeout ${stopTimeout}`;
  return ["run", "-c", file, ...flags.split(" "), "--", "sh", "-c"];
}

async function serverFolder(t: TestContext): Promise<string> {
  const folder = await temporaryFolder(t);
  writeFileSync(join(folder, "server.cjs"), SAVING_SERVER);
  writeFileSync(join(folder, "finish"), "");
  writeFileSync(
    join(folder, "package.json"),
    JSON.stringify({ scripts: { start: SERVER, direct: `exec ${SERVER}` } }),
  );
  return folder;
}

/** 0 until the server has written its pid file. */
function pidIn(folder: string): number {
  try {
    return Number(readFileSync(join(folder, "pid"), "utf8"));
  } catch {
    return 0;
  }
}

async function supervise(t: TestContext, script: string, stopMs = 60_000, stateDir?: string) {
  const [folder, port] = [await serverFolder(t), await freePort()];
  const notes = new ServerNotes(stateDir ?? folder);
  notes.makeFolder();
  const server = await SupervisedServer.open({
    name: "web",
    cluster: "web",
    host: "127.0.0.1",
    command: {
      command: ["sh", "-c", script],
      cwd: folder,
      env: { npm_config_update_notifier: "false" },
      user: null,
    },
    ports: { first: port, last: port },
    timeouts: () => ({ drain: { ms: 0, setting: "drain" }, stop: { ms: stopMs, setting: "stop_timeout" } }),
    notes,
    output: "ignore",
    isRegistered: async () => false,
    clock: systemClock,
    logger: silentLogger,
  });
  const stopping = new AbortController();
  const stopped = server.run(stopping.signal).then(() => server.stop(stopping.signal));
  const stop = () => {
    stopping.abort();
    return stopped;
  };
  atEnd(t, stop);
  const note = () => notes.read("web");
  const serving = () => until(() => note()?.phase === "serving", "the server is registered");
  return { folder, port, addr: server.addr, note, serving, stop };
}
