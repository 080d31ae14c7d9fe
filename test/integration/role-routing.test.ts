/** Discovery, status, triggers and real load balancers follow the roles that an HTTP check reports. */
import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { readFile, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { followHint, problemAppears, problemClears } from "../support/follow-hint.js";
import { freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startProblemTier } from "../support/problem-tier.js";
import { runProgram } from "../support/program.js";
import { startRoleNode } from "../support/role-node.js";
import type { RoleNode } from "../support/role-node.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

function clusterKeys(nodes: readonly RoleNode[], fall: number): string {
  const list = nodes.map(({ addr, apiPort }) => `{addr: "${addr}", api_port: ${apiPort}}`).join(", ");
  const roles = "port_attribute: api_port, roles: {primary: /primary, replica: /replica}";
  return `type: tcp, nodes: [${list}], health_checks: [{type: http, ${roles}, every: 200ms, timeout: 10s, fall: ${fall}}]`;
}

test("DNS, the agent's API, status and triggers follow a switchover, a split brain and a dead primary", async (t) => {
  const [a, b] = [await startRoleNode(t, "primary"), await startRoleNode(t, "replica")];
  const folder = await temporaryFolder(t);
  const log = join(folder, "primaries");
  const triggers = `[{on: [primary], do: [{type: shell, commands: ['echo $NODE >> ${log}']}]}]`;
  const yaml = coordinatorYaml(`clusters: {db: {${clusterKeys([a, b], 3)}, triggers: ${triggers}}}`);
  const { grpc } = await startCoordinatorProgram(t, yaml);
  const [dns = 0, http = 0] = await freePorts(2);
  const file = join(folder, "agent.yaml");
  // `freePort` holds the UDP port on 127.0.0.1.
  const listeners = `dns: "127.0.0.2:${dns}", http: "127.0.0.2:${http}"`;
  await writeFile(file, `agent: {id: a2, coordinators: "${grpc}", state_dir: agent, ${listeners}}`);
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  await agent.event(({ event }) => event === "stream.connected");
  const resolver = new Resolver({ timeout: 10_000 });
  resolver.setServers([`127.0.0.2:${dns}`]);
  const duckctl = (...args: string[]) => runDuckctl(args, { env: { DUCK_SERVER: grpc } });
  const untilRouted = (role: string, ...nodes: RoleNode[]) =>
    until(
      async () => {
        const records = await resolver.resolveSrv(`${role}.db.service.duck`).catch(() => []);
        const listed = await fetch(`http://127.0.0.2:${http}/v1/clusters/db/nodes?role=${role}`)
          .then((response) =>
            response.ok ? (response.json() as Promise<{ addr: string; backup: boolean }[]>) : null,
          )
          .catch(() => null);
        // The primary is listed as a backup for reads.
        const first = Math.min(...records.map(({ priority }) => priority));
        const expected = nodes.map(({ addr }) => addr);
        return (
          isDeepStrictEqual(
            records.filter(({ priority }) => priority === first).map(({ port }) => `127.0.0.1:${port}`),
            expected,
          ) &&
          isDeepStrictEqual(
            listed?.filter(({ backup }) => !backup).map(({ addr }) => addr),
            expected,
          )
        );
      },
      `${role} is ${nodes.map(({ addr }) => addr).join() || "empty"}`,
    );
  const untilStatus = (pattern: RegExp) =>
    until(async () => pattern.test((await duckctl("status", "-o", "json")).out), String(pattern));

  await untilRouted("primary", a);
  await untilRouted("replica", b);
  assert.match((await duckctl("nodes", "list", "db")).out, new RegExp(`${b.addr} .*replica`));
  assert.match((await duckctl("nodes", "promote", "db", b.addr)).err, /gets its roles from a health check/);

  a.role = "replica";
  await untilRouted("primary");
  await untilStatus(/No primary is available/);
  b.role = "primary";
  await untilRouted("primary", b);
  await problemClears({ duckctl }, /^cluster db/);
  const { cuts } = JSON.parse((await duckctl("explain", "db", b.addr, "-o", "json")).out);
  assert.equal(cuts[0].transitions[0].role, "primary");

  a.role = "primary";
  await untilRouted("primary");
  await untilStatus(/Split brain: 2 nodes report the primary role/);
  assert.match((await duckctl("nodes", "list", "db", "-o", "json")).out, /split brain, gets no writes/);

  await b.stop();
  await untilRouted("primary", a);
  await problemClears({ duckctl }, /Split brain/);
  const fired = await until(async () => {
    const lines = (await readFile(log, "utf8").catch(() => "")).trim().split("\n");
    return lines.length >= 3 && lines;
  }, "three runs of the trigger");
  assert.deepEqual(fired, [a.addr, b.addr, a.addr]);
});

longTest("the hint for a primary that has an override restores its writes", async (t) => {
  const [a, b] = [await startRoleNode(t, "primary"), await startRoleNode(t, "replica")];
  const tier = await startProblemTier(t, `clusters: {db: {${clusterKeys([a, b], 3)}}}`);
  await succeed(tier, "wait", "nodes", "db", "--timeout", "1m");

  await succeed(tier, "nodes", "disable", "db", a.addr, "--yes");

  await followHint(tier, /No primary is available: .* has an override/);
  await problemClears(tier);

  await succeed(tier, "nodes", "disable", "db", a.addr, "--yes");
  assert.match((await problemAppears(tier, /has an override/)).hint, /^Switch over to a replica/);
  [a.role, b.role] = ["replica", "primary"];
  await problemClears(tier);
});

for (const kind of ["haproxy", "nginx", "envoy"] as const) {
  longTest(`${kind}: clients leave a demoted primary without waiting for fall`, async (t) => {
    const [a, b] = [await startRoleNode(t, "primary"), await startRoleNode(t, "replica")];
    const [writes = 0, reads = 0] = await freePorts(2);
    needProgram(kind);
    const { balancer, file, start } = SERVED_PROXIES[kind];
    const frontends = `db: {bind: "127.0.0.1:${writes}", role: primary}, reads: {bind: "127.0.0.1:${reads}", cluster: db, role: replica}`;
    const tier = await startTestTier({
      withAgent: true,
      yaml: `clusters: {db: {${clusterKeys([a, b], 1_000)}}}
balancers: {edge: {${balancer}, ${file && `${file}, `}clusters: [db], frontends: {${frontends}}}}`,
    });
    atEnd(t, () => tier.stop());
    await succeed(tier, "wait", "nodes", "db", "--timeout", "1m");
    if (kind !== "envoy") await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
    const proxy = await start(tier);
    atEnd(t, () => proxy.stop());
    await succeed(tier, "wait", "balancers", "--timeout", "1m");
    const established = await connectTo(t, writes, a);
    await connectTo(t, reads, b);

    a.role = "none";
    await until(() => established.closed, "the connection to the demoted primary is closed");
    b.role = "primary";

    await connectTo(t, writes, b);
    a.role = "replica";
    await connectTo(t, reads, a);
  });
}

/** Resolves to a connection through the load balancer, once that routes to the node. */
function connectTo(t: TestContext, port: number, node: RoleNode): Promise<Socket> {
  return until(async () => {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    atEnd(t, () => void socket.destroy());
    const greeting = await new Promise((resolve) => socket.on("data", resolve).on("close", resolve));
    if (String(greeting) === node.addr) return socket;
    socket.destroy();
    return null;
  }, `port ${port} routes to ${node.addr}`);
}
