/** Roles from a check, with three coordinators and an agent for each node, through the loss of each of them. */
import { Resolver } from "node:dns/promises";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { askConsul } from "../support/consul-api.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import { startRoleNode } from "../support/role-node.js";
import type { RoleNode } from "../support/role-node.js";
import { until } from "../support/until.js";

const YAML = `
clusters:
  db:
    type: tcp
    policy: {damping: false}
    health_checks:
      - {type: http, port_attribute: api_port, roles: {primary: /primary, replica: /replica}, every: 300ms, timeout: 2s, fall: 2}
balancers:
  app:
    type: template
    deliver: agents
    clusters: [db]
    frontends: {writes: {bind: 5000, cluster: db, role: primary}}
    template: "writes={{ clusters.writes.active | map: 'port' | join }}"
`;

test("DNS, the Consul API and a template follow the primary through a new leader, a frozen node and a lost host", async (t) => {
  const [a, b] = [await startRoleNode(t, "primary"), await startRoleNode(t, "replica")];
  const tier = await startCoordinatorTier(t, { yaml: YAML });
  await tier.settled();
  const startAgent = async (id: string, keys: string) => {
    const file = join(tier.folder, `${id}.yaml`);
    const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
    await writeFile(
      file,
      `agent: {id: ${id}, coordinators: ${coordinators}, state_dir: ${id}, http: false, ${keys}}`,
    );
    const program = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => program.kill());
    await program.event(({ event }) => event === "stream.connected");
    return program;
  };
  const startHost = (id: string, { addr, apiPort }: RoleNode) =>
    startAgent(id, `dns: false, nodes: [{cluster: db, addr: "${addr}", api_port: ${apiPort}}]`);
  const [dns = 0, consul = 0] = await freePorts(2);
  const rendered = join(tier.folder, "app.conf");
  const [hostOfA] = await Promise.all([
    startHost("a", a),
    startHost("b", b),
    // `freePort` holds the UDP port on 127.0.0.1.
    startAgent(
      "app",
      `dns: "127.0.0.2:${dns}", dns_consul_domain: true, consul_api: {listen: ${consul}}, proxies: {app: {type: template, path: "${rendered}", reload: none}}`,
    ),
  ]);
  const resolver = new Resolver({ timeout: 10_000 });
  resolver.setServers([`127.0.0.2:${dns}`]);
  const inDns = async (role: string): Promise<string> => {
    const records = await resolver.resolveSrv(`${role}.db.service.consul`).catch(() => []);
    // The primary is listed as a backup for reads.
    const first = Math.min(...records.map(({ priority }) => priority));
    return records.flatMap(({ priority, port }) => (priority === first ? port : [])).join();
  };
  const inConsul = async (role: string): Promise<string> => {
    const { status, body } = await askConsul(consul, `health/service/db?tag=${role}&passing`);
    if (status !== 200) return `status ${status}`;
    return (JSON.parse(body) as { Service: { Port: number } }[]).map(({ Service }) => Service.Port).join();
  };
  const portOf = (node: RoleNode | null): string => node?.addr.split(":")[1] ?? "";
  const untilRouted = async (primary: RoleNode | null, replica: RoleNode | null): Promise<void> => {
    const [writes, reads] = [portOf(primary), portOf(replica)];
    // Only DNS falls back to the primary for reads.
    const expected = JSON.stringify([writes, writes, `writes=${writes}`, reads, reads || writes]);
    let seen = "";
    await until(
      async () => {
        const text = await readFile(rendered, "utf8").catch(() => "");
        const forWrites = [await inConsul("primary"), await inDns("primary"), text.trim()];
        seen = JSON.stringify([...forWrites, await inConsul("replica"), await inDns("replica")]);
        return seen === expected;
      },
      () => `the routes are ${expected}, not ${seen}`,
    );
  };
  await untilRouted(a, b);

  const leader = await tier.leader();
  a.role = "none";
  await leader.program().kill();
  b.role = "primary";
  await untilRouted(b, null);
  a.role = "replica";
  await leader.start();
  await untilRouted(b, a);

  b.role = "frozen";
  a.role = "primary";
  await untilRouted(a, null);
  b.role = "primary";
  await untilRouted(null, null);
  b.role = "replica";
  await untilRouted(a, b);

  await hostOfA.kill();
  a.role = "frozen";
  b.role = "primary";
  await untilRouted(b, null);
  a.role = "replica";
  await untilRouted(b, a);
});
