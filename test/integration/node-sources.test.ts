/** An agent's node sources, from a fake Docker API or a file to `duckctl`. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { parse } from "yaml";
import { readStatus } from "../../agent/status.js";
import { connectGrpc } from "../../agent/stream/stream.js";
import type { ConnectStream } from "../../agent/stream/stream.js";
import { parseConfigText } from "../../common/config/load.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { recordedContainer, startFakeDocker } from "../support/fake-docker.js";
import { ManualState, startAgent, startCoordinator } from "../support/fleet-harness.js";
import { startSourceTier } from "../support/source-tier.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";

const example = (name: string): string =>
  readFileSync(new URL(`../../examples/containers/${name}`, import.meta.url), "utf8");

test("a crashed container is down, and no restart of the daemon or the agent removes it", async (t) => {
  const { tier, nodesAre, statusHas } = await startSourceTier(t, "clusters: {web: {type: http}}");
  const daemon = await startFakeDocker(t);
  const config = `agent: {id: a1, dns: false, http: false, sources: [{type: docker, socket: ${daemon.socket}}]}`;
  const stateDir = join(tier.folder, "agent-a1");
  const others = [
    recordedContainer("two-ports", "b"),
    recordedContainer("any", "c", { "clusterduck.cluster": "wbe" }),
  ];
  daemon.set(recordedContainer("random", "a"), ...others);
  let stop = startTestAgent(t, tier, config);
  await nodesAre("127.0.0.1:32768 healthy");
  await statusHas(/Container "b" is not a node: it publishes several ports[^]*clusterduck\.port=80/);
  await statusHas(/\(container "c"\), but there is no cluster "wbe"/);
  assert.doesNotMatch((await tier.duckctl("status")).out, /other hosts/);

  daemon.set(recordedContainer("killed-random", "a"));
  await nodesAre("127.0.0.1:32768 down");

  await daemon.stop();
  await statusHas(/Cannot read source docker:.*Its last list is kept \(1 node\)/);
  assert.match(
    (await readStatus(stateDir)).sourceProblems?.[0]?.message ?? "",
    /^Cannot read source docker:/,
  );

  // Docker has forgotten the random port, so only the agent's saved list has it.
  await stop();
  daemon.set(recordedContainer("killed-random", "a"), recordedContainer("any", "d"));
  stop = startTestAgent(t, tier, config);
  await statusHas(/Its last list is kept \(1 node\)/);
  await daemon.start();
  await nodesAre("127.0.0.1:32768 down", "127.0.0.1:8001 healthy");

  await stop();
  await daemon.stop();
  rmSync(join(stateDir, "sources.json"));
  startTestAgent(t, tier, config.replace("id: a1", "id: a1, nodes: [{cluster: web, addr: '127.0.0.1:9'}]"));
  await statusHas(/Nodes that it listed earlier are kept/);
  await nodesAre("127.0.0.1:32768", "127.0.0.1:8001", "127.0.0.1:9");

  daemon.set();
  await daemon.start();
  await nodesAre("127.0.0.1:9");
});

/** Starts an agent and counts its streams. Heartbeats are rare, so that a stalled machine causes no reconnect. */
async function startCountedAgent(t: TestContext, { isCoordinatorOld = false } = {}) {
  const { address, heard } = await startCoordinator(t, {
    state: new ManualState(),
    tuning: { heartbeatsMissed: 600, heartbeatMinMs: 60_000, heartbeatMaxMs: 60_000 },
  });
  const streams = { count: 0 };
  const connect: ConnectStream = async function* (...call) {
    streams.count += 1;
    for await (const response of connectGrpc(null)(...call)) {
      if (isCoordinatorOld && response.message.case === "welcome")
        response.message.value.acceptsDeclarations = false;
      yield response;
    }
  };
  const agent = await startAgent(t, { coordinators: [address], connect });
  const declares = (addrs: string) =>
    until(
      () =>
        heard.declared
          .at(-1)
          ?.nodes.map(({ addr }) => addr)
          .join() === addrs,
      `the agent declares ${addrs}`,
    );
  await declares("");
  return { agent, streams, declares };
}

const NODE = { cluster: "web", addr: "127.0.0.1:1", attributes: {}, isDisabled: false, isSpare: false };

test("reloaded nodes and sources, and a changed file, are declared on the open stream", async (t) => {
  const { agent, streams, declares } = await startCountedAgent(t);
  const streamsBefore = streams.count;
  const path = join(await temporaryFolder(t), "targets.json");
  const write = (port: number): void =>
    writeFileSync(path, JSON.stringify([{ targets: [`127.0.0.1:${port}`] }]));
  const problem = (pattern: RegExp) =>
    until(
      async () => pattern.test(JSON.stringify((await readStatus(agent.config.stateDir)).sourceProblems)),
      `${pattern}`,
    );

  assert.ok(agent.running.reconfigure({ ...agent.config, nodes: [NODE] }));
  await declares("127.0.0.1:1");
  write(2);
  assert.ok(
    agent.running.reconfigure({ ...agent.config, sources: [{ type: "file", path, cluster: "web" }] }),
  );
  await declares("127.0.0.1:2");
  writeFileSync(path, '[{"targets": [');
  await problem(/not valid JSON\. Its last list is kept \(1 node\)/);
  rmSync(path);
  await problem(/does not exist\. Its last list is kept \(1 node\)/);
  await declares("127.0.0.1:2");
  write(3);
  await declares("127.0.0.1:3");
  await problem(/^\[\]$/);
  assert.ok(agent.running.reconfigure(agent.config));
  await declares("");

  assert.equal(streams.count, streamsBefore);
});

test("an older coordinator gets changed nodes in the hello of a new stream", async (t) => {
  const { agent, streams, declares } = await startCountedAgent(t, { isCoordinatorOld: true });
  const streamsBefore = streams.count;

  agent.running.reconfigure({ ...agent.config, nodes: [NODE] });

  await declares("127.0.0.1:1");
  assert.ok(streams.count > streamsBefore);
});

longTest(
  "neither a crash nor a bridge network reopens the stream, but another new address does",
  async (t) => {
    const interfaces: Record<string, { address: string }[]> = { docker0: [{ address: "172.17.0.1" }] };
    const mocked = t.mock.method(os, "networkInterfaces", () => interfaces);
    syncBuiltinESMExports();
    atEnd(t, () => {
      mocked.mock.restore();
      syncBuiltinESMExports();
    });
    const { agent, streams, declares } = await startCountedAgent(t, { isCoordinatorOld: true });
    const daemon = await startFakeDocker(t);
    daemon.set(recordedContainer("random", "a"));
    const sources = [{ type: "docker", socket: daemon.socket, host: "127.0.0.1" }] as const;
    agent.running.reconfigure({ ...agent.config, sources });
    await declares("127.0.0.1:32768");
    const streamsBefore = streams.count;
    const stored = join(agent.config.stateDir, "assignment.json");

    daemon.set(recordedContainer("killed-random", "a"));
    delete interfaces["docker0"];
    interfaces["br-0123456789ab"] = [{ address: "172.18.0.1" }];
    await until(
      () => existsSync(stored) && readFileSync(stored, "utf8").includes("172.18.0.1"),
      "the agent has seen the bridge",
    );
    assert.equal(streams.count, streamsBefore);

    interfaces["br-lan"] = [{ address: "192.0.2.1" }];
    await until(() => streams.count > streamsBefore, "the agent sends a new hello");
  },
);

test("the labels of the Compose example make nodes of the example's cluster", async (t) => {
  const { agent, replicated } = parseConfigText(example("clusterduck.yaml"), "clusterduck.yaml", {});
  const { services } = parse(example("compose.yml")) as {
    services: { web: { labels: Record<string, string> } };
  };
  const daemon = await startFakeDocker(t);
  daemon.set(recordedContainer("random", "shop-web-1", services.web.labels));
  const { address, heard } = await startCoordinator(t, { state: new ManualState() });
  const sources = agent.sources.map((source) => ({ ...source, socket: daemon.socket }));
  await startAgent(t, { coordinators: [address], config: { sources } });

  const node = await until(() => heard.declared.at(-1)?.nodes[0] ?? null, "the node is declared");

  assert.deepEqual([node.cluster], Object.keys(replicated.clusters));
  assert.deepEqual([node.addr, node.attributes["weight"]], ["127.0.0.1:32768", 10]);
});

test("invalid sources are refused with their place", () => {
  const load = (sources: string) => () => parseConfigText(`agent: {sources: [${sources}]}`, "a.yaml", {});

  assert.throws(load("{type: k8s}"), /sources\[0\]\.type[^]*allowed: docker, file/);
  assert.throws(
    load("{type: docker}, {type: docker}"),
    /sources\[1\]: repeats source docker:\/var\/run\/docker\.sock/,
  );
  assert.throws(load("{type: docker, socket: 'tcp://a:2375'}"), /socket: .*is a URL/);
  assert.throws(load("{type: docker, host: 'a:80'}"), /host: .*is not a valid host/);
});
