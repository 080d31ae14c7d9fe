/** Untrusted text and files from services and checks cannot cause harm. Uses the built programs over TLS. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";

import { identifyProcess } from "../../common/process/processes.js";
import type { TriggerEvent } from "../../common/extension/api.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { startFakeServer } from "../support/fake-server.js";
import { startInstallation } from "../support/installation.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";

const KEEP_EVENT = "[{type: shell, commands: ['cat > FOLDER/draft && mv FOLDER/draft FOLDER/event']}]";

function written(folder: string, name: string): Promise<string> {
  const file = join(folder, name);
  return until(() => existsSync(file) && readFileSync(file, "utf8"), `${name} is written`);
}

test("an error with a NUL and an escape sequence still runs its trigger, and duckctl prints no control characters", async (t) => {
  const redis = await startFakeServer((socket) =>
    socket.on("data", (commands) =>
      socket.write(
        "-ERR evil\0\x1b]52;c;cm0=\x07\u009b2J\r\n".repeat(String(commands).split("*").length - 1),
      ),
    ),
  );
  atEnd(t, () => redis.stop());
  const checks = "[{type: basic, every: 200ms, timeout: 20s, commands: [[PING]]}]";
  const { tier, startDuckctl } = await startInstallation(
    t,
    `clusters: {cache: {type: redis, nodes: ["${redis.addr}"], health_checks: ${checks}, triggers: [{on: state, do: ${KEEP_EVENT}}]}}`,
  );

  assert.match(await written(tier.folder, "event"), /evil/);
  for (const words of ["events", `explain cache ${redis.addr}`, `nodes get cache ${redis.addr}`]) {
    const out = await text((await startDuckctl(...words.split(" "))).stdout);
    assert.match(out, /evil/, words);
    assert.doesNotMatch(out.replaceAll("\n", ""), /\p{Cc}/u, words);
  }
});

test("a trigger runs with more nodes than fit in the environment, and gets all of them on standard input", async (t) => {
  const host = Array.from({ length: 4 }, () => "a".repeat(55)).join(".");
  const nodes = Array.from({ length: 700 }, (_, at) => `${host}.invalid:${at + 1_000}`);

  const { tier } = await startInstallation(
    t,
    `clusters: {web: {type: tcp, pass_without_checks: true, nodes: ${JSON.stringify(nodes)}, triggers: [{on: active, do: ${KEEP_EVENT}}]}}`,
  );

  const { allAddrs } = JSON.parse(await written(tier.folder, "event")) as TriggerEvent;
  assert.deepEqual(allAddrs, nodes);
});

test("an exec check leaves no child in the background", async (t) => {
  const check = "{type: exec, command: forks, every: 1s, timeout: 20s}";
  const { tier, startAgent } = await startInstallation(
    t,
    `clusters: {web: {type: tcp, health_checks: [${check}]}}`,
  );
  const script = "[ -e child ] && exit; sleep 100 > /dev/null 2>&1 & echo $! > draft; mv draft child";

  await startAgent("a1", {
    nodes: [{ cluster: "web", addr: "127.0.0.1:1" }],
    exec_checks: { forks: { command: ["/bin/sh", "-c", script], cwd: "." } },
  });

  const pid = Number(await written(tier.folder, "child"));
  await until(() => identifyProcess(pid) === null, "the child has ended");
});

test("a planted pid file or symlink cannot make a program affect other processes or files", async (t) => {
  needProgram("haproxy");
  const balancer =
    '{type: haproxy, name: edge, mode: file, bind: "127.0.0.1:1", path: FOLDER/edge.cfg, reload: {command: "true"}}';
  const { tier, coordinator } = await startInstallation(
    t,
    `clusters: {web: {type: tcp, pass_without_checks: true, nodes: ["10.0.0.1:80"], balancers: [${balancer}]}}`,
  );
  const at = (name: string): string => join(tier.folder, name);
  const holds = (addr: string) =>
    until(async () => (await written(tier.folder, "edge.cfg")).includes(addr), `the file has ${addr}`);
  await holds("10.0.0.1:80");
  await succeed(tier, "wait", "balancers", "--timeout", "1m");

  await t.test("writing the temporary file does not follow a symlink", async () => {
    writeFileSync(at("precious"), "untouched");
    symlinkSync(at("precious"), at(".edge.cfg.clusterduck-new"));
    await succeed(tier, "nodes", "add", "web", "10.0.0.2:80");
    await holds("10.0.0.2:80");
    assert.equal(readFileSync(at("precious"), "utf8"), "untouched");
  });
  await t.test("stop does not signal a process that did not write the pid file", async () => {
    writeFileSync(at("agent.pid"), `${coordinator.pid}\n`);
    writeFileSync(at("agent.yaml"), "agent: {id: a1, state_dir: a1, pid_file: agent.pid}");
    const stop = runProgram("duck-agent", ["stop", "-c", at("agent.yaml")]);
    await stop.ended;
    assert.notEqual(identifyProcess(coordinator.pid), null);
    assert.match(stop.text(), /no running process/);
  });
});
