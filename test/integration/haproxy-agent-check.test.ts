/**
 * HAProxy's agent check: it removes dead servers without coordinators, and the coordinators' decision takes precedence.
 */
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { serveAgentCheck } from "../../agent/proxies/agent-check.js";
import type { LocalVerdict } from "../../agent/proxies/local-verdict.js";
import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { longTest } from "../support/effort.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePort, freePorts } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { startHaproxyFixture } from "../support/haproxy-fixture.js";
import { nodeSlice } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";

const signal = new AbortController().signal;

longTest(
  "without any coordinator, a dead server leaves HAProxy's rotation and returns when it recovers",
  async (t) => {
    needProgram("haproxy");
    const dir = await temporaryFolder(t, "duck-ac-");
    const [one = 0, other = 0, front = 0, grpc = 0, agentCheck = 0] = await freePorts(5);
    const path = join(dir, "haproxy.cfg");
    const masterSocket = join(dir, "m.sock");
    const coordinatorFile = join(dir, "coordinator.yaml");
    await writeFile(
      coordinatorFile,
      `
clusters:
  web:
    type: http
    nodes: ["127.0.0.1:${one}", "127.0.0.1:${other}"]
    health_checks: [{ type: http, url: /health, interval: 200ms, timeout: 500ms }]
    balancers:
      - type: haproxy
        mode: file
        path: haproxy.cfg
        bind: 127.0.0.1:${front}
        slow_start: 0s
        agent_check: ${agentCheck}
        reload: { master: m.sock }
coordinator: { id: c1, data_dir: data, listen: "127.0.0.1:${grpc}", http: false }
`,
    );
    const agentFile = join(dir, "agent.yaml");
    await writeFile(
      agentFile,
      `agent: { id: a1, coordinators: ["127.0.0.1:${grpc}"], state_dir: agent, agent_check: ${agentCheck} }\n`,
    );
    const dying = await startWeb(t, one);
    await startWeb(t, other);
    const startCoordinator = () => {
      const program = runProgram("duck-coordinator", ["-c", coordinatorFile]);
      atEnd(t, () => program.kill());
      return program;
    };
    const coordinator = startCoordinator();
    const agent = runProgram("duck-agent", ["-c", agentFile]);
    atEnd(t, () => agent.kill());
    await until(() => existsSync(path), "the file is there");
    const haproxy = await startHaproxy({ files: [path], masterSocket });
    atEnd(t, () => haproxy.stop());
    const server = `127.0.0.1:${one}`;
    const becomes = (state: string) =>
      until(async () => (await statusOf(masterSocket, server)) === state, `${server} is "${state}"`);
    await until(async () => (await agentStatusOf(masterSocket, server)) === "L7OK", "the agent is asked");

    await coordinator.kill();
    await dying.kill();
    const diedMs = performance.now();
    await becomes("DOWN (agent)");
    const tookMs = performance.now() - diedMs;
    t.diagnostic(`HAProxy knew after ${tookMs.toFixed(0)} ms`);

    assert.equal(await statusOf(masterSocket, `127.0.0.1:${other}`), "no check");
    const again = await startWeb(t, one);
    await becomes("no check");

    // Losing the agent does not take the server down.
    await agent.kill();
    await until(async () => (await agentStatusOf(masterSocket, server)) === "L4CON", "the agent is missed");
    assert.equal(await statusOf(masterSocket, server), "no check");

    // With a coordinator running again, a dead server is put into maintenance, which an agent check cannot end.
    const restartedAgent = runProgram("duck-agent", ["-c", agentFile]);
    atEnd(t, () => restartedAgent.kill());
    startCoordinator();
    await restartedAgent.event((line) => line.event === "stream.connected");
    await again.kill();
    await becomes("MAINT");
    await startWeb(t, one);
    await becomes("no check");
  },
);

test("an agent check result is not drift, and the coordinators' decision overrides a stopped agent's last \"down\"", async (t) => {
  let verdict: LocalVerdict = { kind: "up" };
  const queries = new Set<string>();
  const agent = await serveAgentCheck({ host: "127.0.0.1", port: await freePort() }, (key) => {
    queries.add(key);
    return verdict;
  });
  atEnd(t, () => agent.close());
  const { applier, front, webs, masterSocket } = await startHaproxyFixture(t, { webs: 1 });
  const [addr = ""] = webs.map((web) => web.addr);
  const bundleWith = (place: "in" | "out" | "draining") =>
    front([nodeSlice(addr, { place, attributes: { agent_inter: "50ms" } })], { agentCheckPort: agent.port });
  const status = () => statusOf(masterSocket, addr);
  const becomes = (wanted: string) => until(async () => (await status()) === wanted, `it is ${wanted}`);
  const first = await applier.apply(bundleWith("in"), signal);
  await until(() => queries.size > 0, "HAProxy asks");

  verdict = { kind: "down", reason: "tcp: refused" };
  await becomes("DOWN (agent)");
  const observed = await applier.observe();
  const again = await applier.apply(bundleWith("in"), signal);
  assert.deepEqual([first.error, [...queries]], ["", [`web/${addr}`]]);
  assert.deepEqual([observed.error, observed.observedGeneration], ["", first.wantedGeneration]);
  assert.deepEqual([again.error, again.method], ["", "unchanged"]);

  // The agent's "up" clears its own "down", but not the maintenance state that the coordinators set.
  await applier.apply(bundleWith("out"), signal);
  verdict = { kind: "up" };
  await until(async () => (await agentStatusOf(masterSocket, addr)) === "L7OK", "the agent says up");
  assert.equal(await status(), "MAINT");

  // The last response of an agent that has stopped is overridden.
  await applier.apply(bundleWith("in"), signal);
  verdict = { kind: "down", reason: "tcp: refused" };
  await becomes("DOWN (agent)");
  await agent.close();
  await until(async () => (await agentStatusOf(masterSocket, addr)) === "L4CON", "the agent has gone");
  const missed = await applier.observe();
  const back = await applier.apply(bundleWith("in"), signal);
  assert.match(missed.error, /not applied: set server .* agent up/);
  assert.deepEqual([back.error, back.method], ["", "runtime"]);
  assert.equal(await status(), "no check");
});

type Web = { readonly kill: () => Promise<void> };

/** Starts the web server in its own process, so that the agent can see it exit. */
async function startWeb(t: TestContext, port: number): Promise<Web> {
  const program = fileURLToPath(new URL("../../examples/first-run/web-server.mjs", import.meta.url));
  const child = fork(program, [String(port)], { execArgv: [] });
  const kill = async (): Promise<void> => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exit = once(child, "exit");
    child.kill("SIGKILL");
    await exit;
  };
  atEnd(t, kill);
  await once(child, "message");
  return { kill };
}

const statusOf = (masterSocket: string, server: string) => statOf(masterSocket, server, "status");
/** HAProxy's status code for the last agent check. */
const agentStatusOf = async (masterSocket: string, server: string) =>
  (await statOf(masterSocket, server, "agent_status")).replace("* ", "");

async function statOf(masterSocket: string, server: string, column: string): Promise<string> {
  // The master socket does not respond during a reload.
  const text = await queryHaproxy(masterSocket, "@1 show stat web 4 -1").catch(() => "");
  const lines = text.split("\n").map((line) => line.split(","));
  const at = lines[0]?.indexOf(column) ?? -1;
  return lines.find(([, name]) => name === server)?.[at] ?? "";
}
