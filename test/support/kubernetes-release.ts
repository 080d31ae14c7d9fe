/** The processes of release "cache", with the names of its pods: three coordinators, and three Redis servers with agents. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import type { AccountSettings } from "../../modules/kubernetes/service-account.js";
import { atEnd } from "./at-end.js";
import { DATA_PARENT } from "./data-parent.js";
import { runDuckctl } from "./duckctl.js";
import { freePort, freePorts } from "./free-port.js";
import { runProgram } from "./program.js";
import { startRedis } from "./redis-server.js";

/** The address of the test's network namespace. An EndpointSlice cannot hold a loopback address. */
export const POD_IP = "198.19.0.1";

export async function startRelease(t: TestContext, account: AccountSettings) {
  const root = mkdtempSync(join(DATA_PARENT, "duck-release-"));
  atEnd(t, () => rmSync(root, { recursive: true, force: true, maxRetries: 20 }));
  const newFolder = (): string => mkdtempSync(join(root, "pod-"));
  const addresses = async () => (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const [grpc, raft, http] = [await addresses(), await addresses(), await addresses()];
  const launch = async (name: "duck-agent" | "duck-coordinator", yaml: string) => {
    const file = join(newFolder(), "clusterduck.yaml");
    writeFileSync(file, yaml);
    let program = runProgram(name, ["-c", file]);
    atEnd(t, () => program.kill());
    return {
      run: (command: string) => runProgram(name, [command, "-c", file]).ended,
      start: () => void (program = runProgram(name, ["-c", file])),
      stop: () => (program.signal("SIGTERM"), program.ended),
    };
  };
  const startCoordinator = async (ordinal: number) => ({
    duckctl: (...args: readonly string[]) => runDuckctl(args, { env: { DUCK_SERVER: grpc[ordinal] } }),
    metrics: async () => (await fetch(`http://${http[ordinal]}/metrics`)).text(),
    ...(await launch(
      "duck-coordinator",
      `clusters:
  cache: {type: redis, failover: auto, agents: ["cache-redis-*"], health_checks: [{type: info, require_role: primary, every: 500ms}]}
coordinator:
  id: cache-coordinator-${ordinal}
  data_dir: data
  listen: ${grpc[ordinal]}
  http: ${http[ordinal]}
  kubernetes:
    server: ${account.server}
    namespace: ${account.namespace}
    ca_file: ${account.caFile}
    token_file: ${account.tokenFile}
    stateful_set: cache-coordinator
    clusters:
      cache: {stateful_set: cache-redis, primary_service: cache-primary, replica_service: cache-replicas}
transports:
  - {type: raft, address: "${raft[ordinal]}", bootstrap: ${JSON.stringify(raft)}, heartbeat_interval: 300ms, election_timeout: 3s}
`,
    )),
  });
  const startPod = async (ordinal: number, replicaof: readonly string[]) => {
    const [port, dir] = [await freePort(), newFolder()];
    const config = { bind: `127.0.0.1 ${POD_IP}`, "protected-mode": "no", appendonly: "yes" };
    let redis = await startRedis({ port, dir, config: { ...config, replicaof } });
    atEnd(t, () => redis.stop());
    const addr = `${POD_IP}:${port}`;
    const agent = await launch(
      "duck-agent",
      `agent: {id: cache-redis-${ordinal}, state_dir: agent, coordinators: ${JSON.stringify(grpc)}, dns: false, http: false, nodes: [{cluster: cache, addr: "${addr}"}]}`,
    );
    return {
      addr,
      connect: () => {
        const client = new Redis(port, POD_IP, { retryStrategy: () => null }).on("error", () => undefined);
        atEnd(t, () => client.disconnect());
        return client;
      },
      preStop: () => agent.run("pre-stop"),
      stop: () => redis.kill("SIGTERM").then(agent.stop),
      /** Starts fenced, as in the chart. */
      start: async () => {
        agent.start();
        redis = await startRedis({ port, dir, config: { ...config, replicaof: "127.0.0.1 0" } });
      },
    };
  };
  const coordinators = await Promise.all([0, 1, 2].map(startCoordinator));
  const first = await startPod(0, []);
  await first.connect().set("key", "value");
  const replicas = await Promise.all(
    [1, 2].map((ordinal) => startPod(ordinal, [first.addr.replace(":", " ")])),
  );
  return { coordinators, pods: [first, ...replicas] };
}
