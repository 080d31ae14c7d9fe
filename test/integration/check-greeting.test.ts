/** A `tcp` check does not harm a server that speaks first, and does not wait for one that does not. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { promisify } from "node:util";
import type { HealthCheck } from "../../agent/checks/check.js";
import { createTcpCheck } from "../../agent/checks/tcp.js";
import { systemClock, type Clock } from "../../common/async/clock.js";
import { nextTurn } from "../../common/async/next-turn.js";
import type { JsonObject } from "../../common/config/json.js";
import { formatAddress, parseAddress } from "../../common/model/address.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { makeCheck, runOnce, summary } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { startExim } from "../support/exim.js";
import { startFakeServer } from "../support/fake-server.js";
import { freePort } from "../support/free-port.js";
import { listenForTest } from "../support/listening.js";
import { needNonLoopbackAddress, needProgram } from "../support/needs.js";
import { replaceSystemFile } from "../support/system-files.js";
import { until } from "../support/until.js";
import { VirtualClock } from "../support/virtual-clock.js";

const execute = promisify(execFile);

function check(
  t: TestContext,
  addr: string,
  options: JsonObject = {},
  clock: Clock = systemClock,
): HealthCheck {
  const settings = { type: "tcp", address: parseAddress(addr), options, timeoutMs: 1_000 } as const;
  return makeCheck(t, (context) => createTcpCheck(context, clock), settings);
}

async function serve(t: TestContext, onConnection: (socket: Socket) => void) {
  const server = await startFakeServer((socket) => onConnection(socket.resume()));
  atEnd(t, () => server.stop());
  return server;
}

const becomes = (checker: HealthCheck, expected: string) =>
  until(async () => summary(await runOnce(checker)) === expected, `the check is ${expected}`);

longTest("MariaDB never blocks the host of a tcp check, and its refusals are reported", async (t) => {
  needProgram("mariadb");
  const host = needNonLoopbackAddress();
  // The server counts errors only of hosts that have a name.
  replaceSystemFile(t, "/etc/hosts", `127.0.0.1 localhost\n${host} db.test\n`);
  const folder = await temporaryFolder(t);
  const port = await freePort();
  const common = [
    "--no-defaults",
    `--datadir=${join(folder, "data")}`,
    "--user=root",
    "--innodb-log-file-size=4M",
  ];
  await execute("mariadb-install-db", [...common, "--skip-test-db"]);
  const socket = `--socket=${join(folder, "socket")}`;
  const settings = [`--port=${port}`, "--max-connect-errors=5", "--plugin-load-add=auth_ed25519"];
  const server = spawn("mariadbd", [...common, socket, ...settings], { stdio: "ignore" });
  atEnd(t, () => void server.kill("SIGKILL"));
  const sql = (text: string, ...login: string[]) =>
    execute("mariadb", ["--no-defaults", ...(login.length > 0 ? login : [socket]), "-Ne", text]);
  const logIn = () => sql("select 1", `-h${host}`, `-P${port}`, "-uapp", "-ppw");
  await until(() => sql("select 1").then(Boolean, () => false), "MariaDB has started");
  const addr = `${host}:${port}`;

  const plain = check(t, addr);
  await until(
    async () => "warnings" in (await runOnce(plain)),
    "a host without an account passes with a warning",
  );
  await sql("create user app identified by 'pw', open; flush hosts");
  for (const options of [{}, { expect: "MariaDB" }, { mysql_user: "open" }, { mysql_user: "app" }]) {
    // New checks, as after reloads, probes and runs on request.
    for (let run = 0; run < 8; run++) {
      const checker = check(t, addr, options);
      assert.equal(summary(await runOnce(checker)), "passed");
      checker.close();
    }
    await logIn();
  }

  // MariaDB logs each denied login. The advice appears, and following it leaves no denial.
  const denials = () => sql("show global status like 'Access_denied_errors'").then(({ stdout }) => stdout);
  const warns = async (checker: HealthCheck) => /set mysql_user/.test(JSON.stringify(await runOnce(checker)));
  await until(() => warns(plain), "a denied login advises mysql_user");
  await until(() => warns(check(t, addr, { mysql_user: "app" })), "so does an account with a password");
  await sql("select sleep(0.5)");
  const before = await denials();
  const advised = check(t, addr, { mysql_user: "open" });
  for (let run = 0; run < 5; run++) assert.equal(await warns(advised), false);
  assert.equal(await denials(), before);

  server.kill("SIGSTOP");
  const hung = await Promise.all(Array.from({ length: 10 }, () => runOnce(plain)));
  await systemClock.sleep(1_500);
  server.kill("SIGCONT");
  assert.deepEqual(new Set(hung.map(summary)), new Set(["passed"]));
  await sql("select 1");
  await logIn();

  const rude = check(t, addr, { send: "hello\\r\\n" });
  await until(
    async () => (await runOnce(rude)) && summary(await runOnce(plain)) === "inconclusive/auth",
    "the host is blocked",
  );
  await assert.rejects(logIn(), /is blocked/);
  await sql("flush hosts");
  await becomes(plain, "passed");
});

longTest("Exim gets a QUIT from every check", async (t) => {
  const exim = await startExim(t, {});
  const count = (text: string): number => exim.log().split(text).length - 1;
  const checker = check(t, `127.0.0.1:${exim.port}`, { expect: "220 " });

  for (let run = 0; run < 3; run++) assert.equal(summary(await runOnce(checker)), "passed");
  await runOnce(check(t, `127.0.0.1:${exim.port}`));

  await until(() => count("closed by QUIT") === 4, exim.log);
});

test("a MySQL server that delays its denials holds few connections of a check, and its exit is noticed", async (t) => {
  const clock = new VirtualClock();
  let logins = 0;
  const server = await serve(t, (socket) => socket.once("data", () => logins++).write("\x07\0\0\0\n8.4.0\0"));
  const checker = check(t, server.addr, {}, clock);
  let observation = await runOnce(checker);
  await until(() => logins === 1, "the check has logged in");

  for (let second = 0; second < 120; second++) {
    const running = runOnce(checker);
    // The run may wait for the clock, once it has connected.
    while ((await Promise.race([running, nextTurn().then(() => null)])) === null) await clock.advance(1);
    observation = await running;
    assert.equal(summary(observation), "passed");
    await clock.advance(1_000);
  }

  assert.ok(server.accepted() > 1 && server.accepted() < 12, `${server.accepted()} logins in two minutes`);
  assert.match(JSON.stringify(observation), /set mysql_user/);
  await server.stop();
  await becomes(checker, "failed/refused");
});

test("a MySQL server that requires TLS passes without advice that could not be followed", async (t) => {
  let logins = 0;
  const server = await serve(t, (socket) => {
    socket.write("\x07\0\0\0\n8.4.0\0");
    socket.once("data", () => socket.write(Buffer.from("\x0b\0\0\x02\xff\x57\x0cinsecure", "latin1")));
    socket.once("end", () => logins++);
  });
  const checker = check(t, server.addr, { mysql_user: "watcher" });
  await runOnce(checker);
  await until(() => logins === 1, "the check has read the refusal");

  const observation = await runOnce(checker);

  assert.equal(summary(observation), "passed");
  assert.equal("warnings" in observation, false);
});

test("a server that sends something else is left, even if it never ends its line or closes", async (t) => {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    const timer = setInterval(() => socket.write("."), 5);
    socket.on("close", () => clearInterval(timer));
  });
  const { address, sockets, connections } = await listenForTest(t, server);

  assert.equal(summary(await runOnce(check(t, formatAddress(address)))), "passed");

  await until(() => connections() === 1 && sockets.size === 0, "the connection is closed");
});

test("mail and FTP servers get their protocol's goodbye, after the whole greeting", async (t) => {
  for (const [parts, goodbye] of [
    [["220-Welcome\r\n", "to us\r\n22", "0 ready\r\n"], "QUIT\r\n"],
    [["+OK ready\r\n"], "QUIT\r\n"],
    [["* OK [CAPABILITY IMAP4rev1] ready\r\n"], "a LOGOUT\r\n"],
    [["RFB 003.008\n"], ""],
  ] as const) {
    const heard: string[] = [];
    const server = await serve(t, (socket) => {
      let text = "";
      for (const part of parts) socket.write(part);
      socket.on("data", (chunk) => (text += chunk.toString())).on("close", () => heard.push(text));
    });

    assert.equal(summary(await runOnce(check(t, server.addr))), "passed");

    await until(() => heard.length === 1, "the connection is closed");
    assert.deepEqual(heard, [goodbye]);
  }
});

test("a greeting that is an error decides the check, until the server recovers", async (t) => {
  const mysqlError = Buffer.from("\x17\0\0\0\xff\x10\x04Too many connections", "latin1");
  for (const [error, expected] of [
    [mysqlError, "degraded/connectionLimit"],
    [Buffer.from("\x12\0\0\0\xff\x69\x04Host is blocked", "latin1"), "inconclusive/auth"],
    ["421 Service not available\r\n", "failed/notServing"],
    ["* BYE shutting down\r\n", "failed/notServing"],
    ["Not allowed at this time\r\n", "inconclusive/auth"],
  ] as const) {
    let isBroken = true;
    const server = await serve(t, (socket) => (isBroken ? socket.end(error) : socket.write("220 ok\r\n")));
    const checker = check(t, server.addr);

    await becomes(checker, expected);
    assert.equal(summary(await runOnce(check(t, server.addr))), expected, "on a new check's first run");
    isBroken = false;
    await becomes(checker, "passed");
  }
});

test("a server that waits for the client passes without a wait, gets no bytes, and keeps no connection", async (t) => {
  for (const onEnd of ["", "421 where is your request?\r\n"]) {
    let bytes = 0;
    const server = await serve(t, (socket) =>
      socket.on("data", (chunk) => (bytes += chunk.length)).on("end", () => socket.write(onEnd)),
    );
    // This clock stands still, so a run that waited for it would never end.
    const checker = check(t, server.addr, {}, new VirtualClock());

    for (let run = 1; run <= 12; run++) {
      assert.equal(summary(await runOnce(checker)), "passed");
      await until(() => server.accepted() === run && server.sockets.size === 0, "the connection is closed");
    }

    assert.equal(bytes, 0);
  }
});

test("a server that starts to greet at the address of a silent one is recognized", async (t) => {
  let greeting = "";
  let hasQuit = false;
  const server = await serve(t, (socket) => socket.on("data", () => (hasQuit = true)).write(greeting));
  const checker = check(t, server.addr);
  await runOnce(checker);
  await until(() => server.accepted() === 1 && server.sockets.size === 0, "the connection is closed");

  greeting = "220 ready\r\n";

  await until(async () => (await runOnce(checker)) && hasQuit, "the server gets a QUIT");
});

test("OpenSSH gets fewer connections than its penalty of 1 s for each forgives", async (t) => {
  const clock = new VirtualClock();
  const server = await serve(t, (socket) => socket.write("SSH-2.0-OpenSSH_10.0p2 Debian-7\r\n"));
  const checker = check(t, server.addr, { expect: "SSH-2.0" }, clock);

  for (let run = 0; run < 200; run++) {
    assert.equal(summary(await runOnce(checker)), "passed");
    await clock.advance(100);
  }

  assert.ok(server.accepted() > 2 && server.accepted() < 10, `${server.accepted()} connections in 20 s`);
  await server.stop();
  await clock.advance(5_000);
  assert.equal(summary(await runOnce(checker)), "failed/refused");
});
