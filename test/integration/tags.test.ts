/** Tags and attributes on their way from every source of nodes to an agent's DNS and Consul API. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { isDeepStrictEqual, promisify } from "node:util";

import { ServerNotes } from "../../agent/servers/server-notes.js";
import { isRunning } from "../../common/process/processes.js";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freeDnsPort, freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";

const RULE = "traefik.http.routers.web.rule=Host(`a.example`, `b`) || Host(`c`)";

longTest(
  "tags reach DNS and the Consul API without secrets, change in place, and survive without coordinators",
  async (t) => {
    needProgram("dig");
    const yamlWith = (tag: string): string => `clusters:
  web:
    type: tcp
    pass_without_checks: true
    tags: ["${RULE}"]
    nodes:
      - {addr: "127.0.0.11:1", tags: [${tag}], rack: 07, db_password: hunter2, url: "postgres://u:hunter2@db"}
      - {addr: "127.0.0.12:1", tags: [${tag}], disabled: true}
    balancers: [{name: edge, type: haproxy, mode: file, path: haproxy.cfg, bind: 8080, reload: none, program: "true"}]
  cache: {type: redis, health_checks: [{type: basic, password: hunter2}]}`;
    const coordinator = await startCoordinatorProgram(t, coordinatorYaml(yamlWith("1.10")));
    const cli = { duckctl: (...args: readonly string[]) => runDuckctl(["-s", coordinator.grpc, ...args]) };
    const agent = await prepareAgent(
      t,
      coordinator.grpc,
      'nodes: [{cluster: web, addr: "127.0.0.13:1", tags: [declared]}]',
    );
    const first = agent.start();
    await succeed(cli, "nodes", "add", "web", "127.0.0.14:1", "--tag", "0123", "--tag", "a=b, c");
    const token = (await succeed(cli, "access", "create", "test", "--role", "operator")).trim();
    const response = await fetch(`http://${coordinator.http}/api/v1/nodes`, {
      method: "POST",
      headers: { "content-type": "application/json", authorization: `Bearer ${token}` },
      body: JSON.stringify({ cluster: "web", addr: "127.0.0.15:1", tags: ["rest"] }),
    });
    assert.ok(response.ok, await response.text());
    const refused = await cli.duckctl("nodes", "add", "web", "127.0.0.16:1", "--tag", "Primary");
    assert.deepEqual([refused.code, /The tag "Primary" is reserved/.test(refused.err)], [2, true]);
    const tagsWith = (tag: string) =>
      [[tag], [tag], ["declared"], ["0123", "a=b, c"], ["rest"]].map((tags) => [RULE, ...tags]);

    await agent.untilTags(tagsWith("1.10"));
    assert.equal(await agent.dig("1.10.web.service.consul"), "127.0.0.11");
    assert.equal(await agent.dig("_web._rest.service.dc1.consul", "SRV"), "0 1 1 127-0-0-15.addr.consul.");
    assert.equal(await agent.dig("declared.web.service.duck"), "127.0.0.13");
    for (const verb of ["get", "show"])
      assert.match(await succeed(cli, "nodes", verb, "web", "127.0.0.14:1"), /Tag: +a=b, c$/m);
    assert.match(await succeed(cli, "config", "show"), /1\.10/);
    const asGuest = await (await fetch(`http://${coordinator.http}/api/v1/nodes`)).text();
    assert.deepEqual([/"tags": ?\[\]/.test(asGuest), asGuest.includes("traefik")], [true, false]);

    const snapshot = async () => ({
      nodes: (await coordinator.control.listNodes({})).nodes.map(({ state, since, rotationSince }) => [
        state,
        since,
        rotationSince,
      ]),
      rendered: await succeed(cli, "balancers", "config", "edge"),
    });
    const before = await snapshot();
    writeFileSync(coordinator.file, coordinatorYaml(yamlWith("v2")));
    coordinator.program.signal("SIGHUP");
    await agent.untilTags(tagsWith("v2"));
    assert.deepEqual(await snapshot(), before);

    await coordinator.program.kill();
    first.signal("SIGTERM");
    await first.ended;
    const saved = readFileSync(join(agent.stateDir, "services.json"), "utf8");
    assert.match(saved, /"attributes":\{"rack":"07"\}/);
    assert.doesNotMatch(saved, /hunter2/);
    agent.start();
    await agent.untilTags(tagsWith("v2"));
    assert.equal(await agent.dig("v2.web.service.consul"), "127.0.0.11");
  },
);

longTest("servers of a pool and of duck-agent run have the tags of their command and of --tag", async (t) => {
  const web = "web: {type: tcp, min_active_nodes: 2, pool: {start: web}, health_checks: [{type: tcp}]}";
  const { grpc } = await startCoordinatorProgram(t, coordinatorYaml(`clusters: {${web}}`));
  const script = "require('net').createServer((s) => s.on('error', () => {})).listen(process.argv[1])";
  const command = JSON.stringify([process.execPath, "-e", script, "{port}"]);
  const [pooled, manual] = [await freePort(), await freePort()].sort();
  const agent = await prepareAgent(
    t,
    grpc,
    `commands: {web: {command: ${command}, ports: ${pooled}, tags: [v1]}}`,
  );
  atEnd(t, () => {
    for (const { server } of new ServerNotes(agent.stateDir).all())
      if (server !== null && isRunning(server)) process.kill(server.pid, "SIGKILL");
  });

  agent.start();
  await agent.untilTags([["v1"]]);
  agent.start("run", "--cluster", "web", "--ports", String(manual), "--tag", RULE, "web");

  await agent.untilTags([["v1"], ["v1", RULE]]);
});

async function prepareAgent(t: TestContext, coordinator: string, settings: string) {
  const folder = temporaryFolder(t);
  const [dns, api] = [await freeDnsPort(), await freePort()];
  const file = join(folder, "agent.yaml");
  const listeners = `dns: ${dns}, dns_consul_domain: true, http: false, consul_api: ${api}`;
  writeFileSync(
    file,
    `agent: {id: a2, coordinators: ["${coordinator}"], state_dir: agent, ${listeners}, ${settings}}\n`,
  );
  let found: unknown;
  const readTags = async () => {
    const response = await fetch(`http://127.0.0.1:${api}/v1/catalog/service/web`);
    const rows = (await response.json()) as {
      ServiceAddress: string;
      ServicePort: number;
      ServiceTags: string[];
    }[];
    const addrOf = (row: (typeof rows)[number]): string => `${row.ServiceAddress}:${row.ServicePort}`;
    return rows.sort((a, b) => (addrOf(a) < addrOf(b) ? -1 : 1)).map((row) => row.ServiceTags);
  };
  return {
    stateDir: join(folder, "agent"),
    start: (command = "run", ...args: readonly string[]) => {
      const program = runProgram("duck-agent", [command, "-c", file, ...args]);
      atEnd(t, () => program.kill());
      return program;
    },
    /** Waits until the nodes of `web`, in the order of their addresses, have these tags. */
    untilTags: (expected: readonly (readonly string[])[]) =>
      until(
        async () => isDeepStrictEqual((found = await readTags().catch(String)), expected),
        () => `the tags are ${JSON.stringify(expected)}, not ${JSON.stringify(found)}`,
      ),
    dig: async (name: string, type = "A") => {
      const args = ["@127.0.0.1", "-p", String(dns), "+short", "+time=30", name, type];
      return (await promisify(execFile)("dig", args)).stdout.trim();
    },
  };
}
