import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { createGrpcClient } from "../../../common/grpc/client.js";
import { createSelfSigned } from "../../../common/tls/issue.js";
import { AgentJoinService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { until } from "../until.js";
import type { Recorder } from "./recorder.js";
import {
  HISTORY_LEVEL,
  LIVE_NODES,
  QUERIES,
  RECORDED_PORTS,
  RESTART_LEVEL,
  SHARED_TOKEN_LEVEL,
  clustersYaml,
  connectionFlags,
  hostYaml,
  nodeAddr,
  serveNode,
  serverLines,
} from "./scenario.js";
import type { Shown } from "./scenario.js";

/** Longer than the delay before an incident is reported. */
const QUIET_MS = 12_000;
const SHARED_TOKEN = "made-up-".repeat(6);

/**
 * Operates a coordinator and an agent as a user would, and keeps what they stored.
 * @param etcd An endpoint, or null for the built-in log.
 */
export async function recordTier(recorder: Recorder, level: number, etcd: string | null): Promise<Shown> {
  const { folder } = recorder;
  const duckctl = (line: string, ...more: readonly string[]): Promise<string> =>
    recorder.run("duckctl", ...line.split(" "), ...more, ...connectionFlags(folder, RECORDED_PORTS));
  const ask = async (query: string): Promise<unknown> => JSON.parse(await duckctl(`${query} -o json`));
  const count = async (state: string): Promise<number> =>
    ((await ask("nodes list")) as { state: string }[]).filter((node) => node.state === state).length;

  const services = await Promise.all(LIVE_NODES.map((name) => serveNode(folder, name)));
  const dead = await serveNode(folder, "dead");
  await recorder.run("duckctl", ..."tls init --dir tls --cluster prod --name c1 --host 127.0.0.1".split(" "));
  if (level >= SHARED_TOKEN_LEVEL) recorder.write("tls/agent-token", SHARED_TOKEN);
  recorder.write("clusters.yaml", clustersYaml(level, "roundrobin"));
  recorder.write("applied.yaml", clustersYaml(level, "leastconn"));
  recorder.write(
    "clusterduck.yaml",
    clustersYaml(level, "roundrobin") + hostYaml(level, RECORDED_PORTS, etcd),
  );
  recorder.write(
    "targets.json",
    JSON.stringify([{ targets: [nodeAddr("declared")], labels: { clusterduck_rack: "r1" } }]),
  );
  await recorder.start("duck-coordinator");
  await until(async () => (await duckctl("clusters list")).includes("web"), "the configuration is loaded");
  await recorder.start("duck-agent");

  await duckctl("config apply applied.yaml");
  await duckctl(`nodes add web ${nodeAddr("added")} weight=10 backup=true share=0.5`, "rack=Zürich 1");
  await duckctl(`nodes add web ${nodeAddr("broken")}`);
  if (etcd === null) await duckctl("tokens create c9");
  if ((QUERIES["access list"] ?? 0) <= level)
    await duckctl("access create deploy --role operator --cluster web");
  await until(async () => (await count("healthy")) === LIVE_NODES.length + 1, "all nodes are healthy");
  if (level >= SHARED_TOKEN_LEVEL) await joinWithSharedToken(folder);
  if (level >= RESTART_LEVEL)
    await duckctl("clusters restart web --command deploy --drain-timeout 0s --reason v2");
  dead.close().closeAllConnections();
  await until(async () => (await count("down")) === 1, "a node is down");
  await duckctl(`nodes maintenance web ${nodeAddr("heavy")} --for 2h --yes --reason`, "new kernel");
  // A restore has no data after the snapshot's last entry, so the compared period ends before the next command.
  const uptimeQuery = `uptime web --since 1h --until ${new Date().toISOString()}`;
  await duckctl(`nodes disable web ${nodeAddr("broken")} --yes --reason broken`);
  await delay(QUIET_MS);

  const answers: Record<string, unknown> = {};
  for (const [query, since] of Object.entries(QUERIES)) if (since <= level) answers[query] = await ask(query);
  if (level >= HISTORY_LEVEL) answers[uptimeQuery] = await ask(uptimeQuery);
  const { clusterId, nodes } = JSON.parse(
    await recorder.run("duck-agent", "status", "--json", "-c", "clusterduck.yaml"),
  ) as Shown["agent"];
  const servers = serverLines(readFileSync(join(folder, "haproxy.cfg"), "utf8"));
  if (etcd === null) recorder.keep("data", "data-log");
  await duckctl("snapshot save backup.snap");
  await recorder.stop();
  for (const service of services) service.close().closeAllConnections();

  recorder.keep("data", "data-stopped");
  for (const path of ["agent", "tls", "backup.snap", "clusters.yaml", "applied.yaml"]) recorder.keep(path);
  return { atMs: Date.now(), answers, servers, agent: { clusterId, nodes } };
}

/** Registers a certificate without starting an agent, which would be reported as lost when the fixture is opened. */
async function joinWithSharedToken(folder: string): Promise<void> {
  const { cert } = await createSelfSigned(
    { role: "agent", name: "pod", cluster: "prod" },
    { wallMs: Date.now() },
  );
  const authority = readFileSync(join(folder, "tls/ca.crt"), "utf8");
  const client = createGrpcClient(AgentJoinService, `127.0.0.1:${RECORDED_PORTS.grpc}`, { authority });
  await client.call
    .joinAgent({ agentId: "pod", certificate: cert, sharedTokens: [SHARED_TOKEN] })
    .finally(() => client.close());
}
