/** Real clients of Consul discover nodes through an agent, with the configurations in examples/consul. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { startWebService } from "../bench/support/faulty-service.js";
import type { FaultyService } from "../bench/support/faulty-service.js";
import { messageOf } from "../../common/errors.js";
import { findProgram } from "../../scripts/programs/find.mjs";
import { atEnd } from "../support/at-end.js";
import { CLIENT_TAGS, CONSUL_CLIENTS } from "../support/consul-clients.js";
import type { ConsulClient, ConsulEndpoint } from "../support/consul-clients.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { until } from "../support/until.js";

/** The installed clients, by name. */
type Clients = ReadonlyMap<string, ConsulClient>;

/** After repeated errors, Traefik's watches wait 5, 20, 45 and then 80 s before they retry. */
const CLIENT_LIMIT_MS = 120_000;

test("unchanged Consul clients follow the nodes of a cluster through an agent that needs a token", async (t) => {
  const all = await Promise.all([startServer(t), startServer(t), startServer(t)]);
  const [first, second, third] = all;
  // The long timeout keeps a stall of the machine from failing a node.
  const settings =
    "type: http, health_checks: [{type: http, every: 200ms, timeout: 30s}], policy: {damping: false}";
  const tier = await startCoordinatorTier(t, {
    size: 1,
    yaml: `clusters:
  web: {${settings}, nodes: ${JSON.stringify(addressesOf(all))}, tags: ${JSON.stringify(CLIENT_TAGS)}}
  untagged: {${settings}, nodes: ${JSON.stringify(addressesOf([third]))}}`,
  });
  await tier.settled();
  const endpoint = { port: await freePort(), token: "token-of-the-clients" };
  const agentFile = join(tier.folder, "agent.yaml");
  await writeFile(
    agentFile,
    `agent: {id: a1, coordinators: ${JSON.stringify(tier.members.map(({ grpc }) => grpc))}, state_dir: agent,
      dns: false, http: false, consul_api: {listen: ${endpoint.port}, token: ${endpoint.token}}}`,
  );
  const agent = await startAgent(t, agentFile);
  const url = `http://127.0.0.1:${endpoint.port}/v1/catalog/services`;
  assert.equal((await fetch(url)).status, 403);
  const untilLeaderKnown = (isKnown: boolean): Promise<unknown> =>
    until(
      async () => {
        const { ok, headers } = await fetch(url, { headers: { "X-Consul-Token": endpoint.token } });
        return ok && headers.get("X-Consul-KnownLeader") === String(isKnown);
      },
      `the agent lists the services ${isKnown ? "with" : "without"} a leader`,
    );
  await untilLeaderKnown(true);

  const clients = await startClients(t, endpoint);
  await expectNodes(t, "finds the nodes", clients, all);

  await first.injectFault("kill");
  await expectNodes(t, "loses a killed node", clients, [second, third]);

  await first.recover("kill");
  await expectNodes(t, "gets the restarted node back", clients, all);

  await Promise.all(tier.members.map((member) => member.program().kill()));
  await untilLeaderKnown(false);
  await expectNodes(t, "keeps the nodes while all coordinators are down", clients, all);

  agent.signal("SIGTERM");
  assert.equal(await agent.ended, 0);
  await startAgent(t, agentFile);
  // Running clients could pass with what they have cached, so new ones must find the nodes too.
  await t.test("after the agent has restarted without coordinators", async (restarted) => {
    await expectNodes(restarted, "keeps the nodes", clients, all);
    await expectNodes(
      restarted,
      "finds the nodes when it starts",
      await startClients(restarted, endpoint),
      all,
    );
  });

  await Promise.all(tier.members.map((member) => member.start()));
  await second.injectFault("kill");
  await expectNodes(t, "follows changes again when the coordinators are back", clients, [first, third]);
});

/** Runs one subtest per client, which waits until the client uses exactly these servers. */
async function expectNodes(
  t: TestContext,
  title: string,
  clients: Clients,
  servers: readonly FaultyService[],
): Promise<void> {
  const wanted = addressesOf(servers);
  for (const { name, program } of CONSUL_CLIENTS) {
    await t.test(`${name} ${title}`, async () => {
      if (program !== null) needProgram(program);
      const client = clients.get(name);
      assert.ok(client);
      let seen: readonly string[] = [];
      await until(
        async () => {
          seen = await client.healthy().catch((thrown: unknown) => [messageOf(thrown)]);
          return isDeepStrictEqual([...seen].sort(), wanted);
        },
        () => `${name} uses ${wanted.join(", ")} instead of ${seen.join(", ")}\n${client.output()}`,
        CLIENT_LIMIT_MS,
      );
    });
  }
}

async function startClients(t: TestContext, endpoint: ConsulEndpoint): Promise<Clients> {
  const clients = new Map<string, ConsulClient>();
  for (const { name, program, start } of CONSUL_CLIENTS)
    if (program === null || findProgram(program) !== null) clients.set(name, await start(t, endpoint));
  return clients;
}

async function startServer(t: TestContext): Promise<FaultyService> {
  const server = await startWebService();
  atEnd(t, server.stop);
  return server;
}

async function startAgent(t: TestContext, file: string): Promise<RunningProgram> {
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, agent.kill);
  await agent.event(({ event }) => event === "agent.started");
  return agent;
}

function addressesOf(servers: readonly FaultyService[]): readonly string[] {
  return servers.map(({ port }) => `127.0.0.1:${port}`).sort();
}
