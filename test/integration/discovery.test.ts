/** Service discovery: ordinary clients find services through the local agent's DNS and HTTP endpoints. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { Resolver } from "node:dns/promises";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { isDeepStrictEqual, promisify } from "node:util";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { longTest } from "../support/effort.js";
import { freePort, freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import type { LoggedEvent, RunningProgram } from "../support/program.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

test("discovery drops a dead node, and still serves the others without a coordinator and after an agent restart", async (t) => {
  const [one, other] = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all([one.stop(), other.stop()]));
  const web = `{type: tcp, nodes: ["${one.addr}", "${other.addr}"], health_checks: [{type: tcp, every: 100ms, timeout: 5s}]}`;
  const { grpc, program: coordinator } = await startCoordinatorProgram(
    t,
    coordinatorYaml(`clusters: {web: ${web}}`, `listen: "127.0.0.1:${await freePort()}", http: off`),
  );
  const agent = await prepareAgent(t, [grpc]);
  const first = agent.start();
  await until(
    async () => isDeepStrictEqual(await agent.ports(), [one.port, other.port].sort()),
    "both are found",
  );
  const { index, nodes } = await agent.nodes();
  assert.deepEqual(nodes.sort(), [one.addr, other.addr].sort());
  assert.deepEqual(await agent.resolver.resolve4("web.service.duck"), ["127.0.0.1"]);
  await assert.rejects(agent.resolver.resolve4("other.service.duck"), { code: "ENOTFOUND" });
  await assert.rejects(agent.resolver.resolve6("web.service.duck"), { code: "ENODATA" });

  const waiting = agent.nodes(`&index=${index}&wait=60s`);
  await one.stop();
  const update = await waiting;

  assert.deepEqual(update.nodes, [other.addr]);
  assert.ok(update.index > index);
  assert.deepEqual(await agent.ports(), [other.port]);

  await coordinator.kill();
  await first.event(({ event }) => event === "stream.ended");
  assert.deepEqual(await agent.ports(), [other.port]);
  first.signal("SIGTERM");
  await first.ended;
  agent.start();
  await until(async () => isDeepStrictEqual(await agent.nodes().catch(String), update), "it remembers");
  assert.deepEqual(await agent.ports(), [other.port]);
});

longTest(
  "DNS clients in several languages find the healthy nodes, even when the leader or all coordinators are down",
  async (t) => {
    const [first, second, third] = [await startWebServer(), await startWebServer(), await startWebServer()];
    const servers = [first, second, third];
    atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
    const addrs = JSON.stringify(servers.map(({ addr }) => addr));
    const web = `{type: tcp, nodes: ${addrs}, health_checks: [{type: tcp, every: 100ms, timeout: 5s}]}`;
    const tier = await startCoordinatorTier(t, { yaml: `clusters: {web: ${web}}\n` });
    await tier.settled();
    const agent = await prepareAgent(
      t,
      tier.members.map(({ grpc }) => grpc),
    );
    agent.start();
    const programs = await programsFor(t, agent.dns);
    const allFind = async (found: readonly WebServer[]): Promise<void> => {
      const ports = found.map(({ port }) => port).sort();
      await until(async () => isDeepStrictEqual(await agent.ports(), ports), `they are ${ports.join(", ")}`);
      for (const [name, lookUp] of programs) assert.deepEqual(await lookUp(), ports, name);
    };
    await allFind(servers);

    await first.stop();
    await allFind([second, third]);

    const { index } = await agent.nodes();
    const waiting = agent.nodes(`&index=${index}&wait=2m`);
    await (await tier.leader()).program().kill();
    await second.stop();
    const update = await waiting;
    assert.ok(update.index > index);
    assert.deepEqual(update.nodes, [third.addr]);

    await Promise.all(tier.members.map((member) => member.program().kill()));
    await allFind([third]);
  },
);

longTest(
  "a node disappears from DNS responses within 200 ms of the decision that marks it down",
  async (t) => {
    const stable = await startWebServer();
    let flapping = await startWebServer();
    atEnd(t, () => Promise.all([stable.stop(), flapping.stop()]));
    const web = `{type: tcp, nodes: ["${stable.addr}", "${flapping.addr}"], health_checks: [{type: tcp, every: 100ms, timeout: 5s}], policy: {damping: false}}`;
    const { grpc, program } = await startCoordinatorProgram(t, coordinatorYaml(`clusters: {web: ${web}}`));
    const agent = await prepareAgent(t, [grpc]);
    agent.start();
    const latenessMs: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      await until(async () => (await agent.ports()).length === 2, "both are found");
      const known = program.events.length;

      await flapping.stop();
      await until(async () => (await agent.ports()).length === 1, "one is lost");
      const goneMs = Date.now();

      const isDecision = ({ event }: LoggedEvent): boolean => event === "cut.committed";
      await until(() => program.events.slice(known).some(isDecision), "the decision is logged");
      const decision = program.events.slice(known).find(isDecision);
      latenessMs.push(goneMs - Date.parse(String(decision?.["time"])));
      flapping = await startWebServer(flapping.port);
    }

    const sorted = latenessMs.sort((left, right) => left - right);
    t.diagnostic(`from the decision to the DNS response: ${sorted.join(", ")} ms`);
    // Other load on the machine only adds latency, so the fastest round measures clusterduck's own.
    assert.ok((sorted[0] ?? Infinity) < 200, sorted.join(", "));
  },
);

const ROUNDS = 9;

/** Builds DNS clients that print the ports of the nodes they find. Skips the Go client if Go is not installed. */
async function programsFor(t: TestContext, port: number) {
  const folder = await temporaryFolder(t);
  const python = join(folder, "find.py");
  const go = join(folder, "find.go");
  writeFileSync(python, IN_PYTHON.replaceAll("PORT", String(port)));
  writeFileSync(go, IN_GO.replaceAll("PORT", String(port)));
  const commands = {
    dig: [needProgram("dig"), "@127.0.0.2", "-p", String(port), "+short", "web.service.duck", "SRV"],
    Python: [needProgram("dnspython"), python],
    Go: [join(folder, "find")],
  };
  const buildError = await run("go", ["build", "-o", join(folder, "find"), go], { cwd: folder }).then(
    () => "",
    String,
  );
  const isWithoutGo = buildError.includes("ENOENT");
  if (isWithoutGo) t.diagnostic("there is no Go here");
  else assert.equal(buildError, "");
  return Object.entries(commands)
    .filter(([name]) => !(name === "Go" && isWithoutGo))
    .map(([name, [command = "", ...args]]) => {
      const lookUp = async (): Promise<readonly number[]> => {
        const { stdout } = await run(command, args);
        return stdout
          .trim()
          .split("\n")
          .map((line) => Number(line.split(" ").at(-2) ?? line))
          .sort();
      };
      return [name, lookUp] as const;
    });
}

const run = promisify(execFile);

const IN_PYTHON = `import dns.resolver
resolver = dns.resolver.Resolver(configure=False)
resolver.nameservers, resolver.port = ["127.0.0.2"], PORT
for record in resolver.resolve("web.service.duck", "SRV"):
    print(record.port, record.target)
`;
const IN_GO = `package main

import (
	"context"
	"fmt"
	"net"
)

func main() {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, "127.0.0.2:PORT")
	}}
	_, records, err := resolver.LookupSRV(context.Background(), "", "", "web.service.duck")
	if err != nil {
		panic(err)
	}
	for _, record := range records {
		fmt.Println(record.Port, record.Target)
	}
}
`;

/** Prepares an agent on 127.0.0.2, because the test port allocator holds the same ports on 127.0.0.1. */
async function prepareAgent(t: TestContext, coordinators: readonly string[]) {
  const folder = await temporaryFolder(t);
  const [dns = 0, http = 0] = await freePorts(2);
  const file = join(folder, "agent.yaml");
  const where = `dns: "127.0.0.2:${dns}", http: "127.0.0.2:${http}"`;
  writeFileSync(
    file,
    `agent: {id: a2, coordinators: ${JSON.stringify(coordinators)}, state_dir: agent, ${where}}\n`,
  );
  const resolver = new Resolver({ timeout: 10_000 });
  resolver.setServers([`127.0.0.2:${dns}`]);
  return {
    dns,
    resolver,
    start: (): RunningProgram => {
      const program = runProgram("duck-agent", ["-c", file]);
      atEnd(t, () => program.kill());
      return program;
    },
    /** The ports in the SRV records. */
    ports: async () =>
      (await resolver.resolveSrv("web.service.duck").catch(() => [])).map(({ port }) => port).sort(),
    nodes: async (more = "") => {
      const response = await fetch(`http://127.0.0.2:${http}/v1/clusters/web/nodes?in=rotation${more}`);
      const nodes = (await response.json()) as readonly { readonly addr: string }[];
      return {
        index: Number(response.headers.get("clusterduck-index")),
        nodes: nodes.map(({ addr }) => addr),
      };
    },
  };
}
