import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { atEnd } from "../../test/support/at-end.js";
import { quickIf } from "../../test/support/effort.js";
import { freePort } from "../../test/support/free-port.js";
import { needProgram } from "../../test/support/needs.js";
import { until } from "../../test/support/until.js";
import { findRedisProcess, guessRedisProcess } from "./find-process.js";
import { parseInfo } from "./info-text.js";

const skip =
  spawnSync("unshare", ["--pid", "--net", "--fork", "true"]).status !== 0 && "needs root, for namespaces";
const NOBODY = 65_534;

type Container = {
  port: number;
  host?: string;
  hasOwnNetwork?: boolean;
  program?: "valkey-server";
  flags?: string;
};

/** Starts a renamed server as PID 1, and keeps one connection to it open. */
async function startContainer(t: TestContext, options: Container) {
  const { port, host = "127.0.0.1", hasOwnNetwork = false, program = "redis-server", flags = "" } = options;
  needProgram("redis-server");
  if (hasOwnNetwork) needProgram("ip");
  const cwd = mkdtempSync(join(tmpdir(), "duck-find-"));
  atEnd(t, () => rmSync(cwd, { recursive: true }));
  symlinkSync(needProgram(program), join(cwd, "store"));
  const script = `${hasOwnNetwork ? "ip link set lo up;" : ""} exec ./store --bind ${host} --port ${port} ${flags}`;
  const namespaces = ["--pid", "--kill-child", ...(hasOwnNetwork ? ["--net"] : [])];
  const server = spawn("unshare", [...namespaces, "sh", "-c", script], { cwd });
  atEnd(t, () => void server.kill("SIGKILL"));
  let [log, replies] = ["", ""];
  server.stdout.on("data", (chunk) => (log += chunk));
  await until(
    () => log.includes("Ready to accept"),
    () => log,
  );
  const pid = Number(readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, "utf8"));
  const client = spawn("nsenter", [`--net=/proc/${pid}/ns/net`, "redis-cli", "-h", host, "-p", String(port)]);
  atEnd(t, () => void client.kill("SIGKILL"));
  client.stdout.on("data", (chunk) => (replies += chunk));
  client.stdin.write("CLIENT INFO\nINFO server\nPING\n");
  await until(() => replies.includes("PONG"), "the server responds");
  return { pid, fields: parseInfo(replies), clientInfo: async () => replies.split("\n")[0] };
}

const denied = () => Promise.reject(new Error("NOPERM"));

const LAYOUTS = [
  { name: "different ports", isSamePort: false },
  {
    name: "different ports and no process titles",
    isSamePort: false,
    flags: "--set-proc-title no",
    users: [0],
  },
  { name: "one port in separate networks", hasOwnNetwork: true },
  { name: "one port on different addresses", otherHost: "127.0.0.2" },
  { name: "Valkey on one port", hasOwnNetwork: true, program: "valkey-server" as const },
];

for (const { name, isSamePort = true, otherHost = "127.0.0.1", users = [0, NOBODY], ...both } of LAYOUTS)
  for (const user of users)
    // conda-forge's Node 20, on which CI runs the quick tests, disables seteuid.
    quickIf(user === 0)(`user ${user} tells two containers with ${name} apart`, { skip }, async (t) => {
      const port = await freePort();
      const first = await startContainer(t, { ...both, port });
      const second = await startContainer(t, {
        ...both,
        host: otherHost,
        port: isSamePort ? port : await freePort(),
      });
      const found = [];
      if (user !== 0) process.seteuid?.(user);
      try {
        for (const { fields, clientInfo } of [first, second])
          found.push(await findRedisProcess(fields, isSamePort ? clientInfo : denied));
      } finally {
        if (user !== 0) process.seteuid?.(0);
      }
      if (isSamePort) assert.equal((await findRedisProcess(first.fields, denied))?.hasExited?.(), undefined);

      process.kill(first.pid, "SIGKILL");
      const [killed] = found;
      await until(() => killed?.hasExited?.() === true, "the first server has exited");

      assert.deepEqual(
        found.map((each) => each?.hasExited?.()),
        [true, false],
      );
      assert.equal(await findRedisProcess(new Map([...second.fields, ["tcp_port", "1"]])), null);
    });

test("a server is found although its uptime is not the age of its process", { skip }, async (t) => {
  const { fields, clientInfo } = await startContainer(t, { port: await freePort() });
  for (const uptime of ["-60", "86400"]) {
    const shifted = new Map([...fields, ["uptime_in_seconds", uptime]]);

    assert.equal((await findRedisProcess(shifted, clientInfo))?.hasExited?.(), false);
    assert.deepEqual(Object.keys((await findRedisProcess(shifted, denied)) ?? {}), ["activity"]);
  }
});

test("a stopped server is found by its port, unless it listens in another network", { skip }, async (t) => {
  const port = await freePort();
  await startContainer(t, { port, hasOwnNetwork: true });
  assert.equal(await guessRedisProcess(port), null);

  const { pid } = await startContainer(t, { port });
  process.kill(pid, "SIGSTOP");
  const guess = await guessRedisProcess(port);

  await until(() => guess?.activity() === "stopped", "the server is seen stopped");
  assert.deepEqual(Object.keys(guess), ["activity"]);
});
