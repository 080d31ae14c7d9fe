/** The programs under test: three coordinators with TLS and one agent. The fuzzer impersonates one coordinator. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { SecureContextOptions } from "node:tls";
import { readFileSync } from "node:fs";
import type { TlsRole } from "../../common/tls/identity.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier, TierProcess } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { freeDnsPort, freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { createTlsTier } from "../support/tls.js";
import { startWebServer } from "../support/web-server.js";
import { startFuzzedServices } from "./services.js";
import { watchedEnvironment } from "./resource-usage.js";

export type FuzzTarget = {
  readonly tier: CoordinatorTier;
  /** The id of the stopped coordinator that the fuzzer impersonates. */
  readonly impersonatedId: string;
  /** The two running coordinators. */
  readonly members: readonly TierProcess[];
  readonly programs: ReadonlyMap<string, RunningProgram>;
  /** The process ids of `programs` and of the coordinators' workers, by name. */
  readonly pids: ReadonlyMap<string, number>;
  /** The folder with the sockets on which the programs report their resource usage. */
  readonly watchFolder: string;
  readonly clusterId: string;
  /** The Redis Sentinel port of the first coordinator. */
  readonly sentinelPort: number;
  /** The agent's service discovery ports. */
  readonly discovery: { readonly dns: number; readonly http: number; readonly agentCheck: number };
  /** An admin token for the HTTP API. */
  readonly token: string;
  /** The address of a healthy node that is not behind a corrupting proxy. */
  readonly healthyAddr: string;
  readonly certificate: (role: TlsRole, name: string) => Promise<SecureContextOptions>;
};

export async function startFuzzTarget(t: Pick<TestContext, "after">, seed: number): Promise<FuzzTarget> {
  const authority = await createTlsTier();
  atEnd(t, () => authority.remove());
  const services = createAuthority();
  atEnd(t, () => services.remove());
  const healthyServer = await startWebServer();
  atEnd(t, () => healthyServer.stop());
  const clusters = await startFuzzedServices(t, seed, services.issue(["IP:127.0.0.1"]));
  const watchFolder = await temporaryFolder(t, "duck-fuzz-");
  const sentinels = await freePorts(3);
  const [edge = 0, http = 0, agentCheck = 0] = await freePorts(3);
  const dns = await freeDnsPort();
  const tier = await startCoordinatorTier(t, {
    tls: authority,
    // Long timeouts, so that the CPU load of the fuzzer does not cause a leader election.
    raft: () => "heartbeat_interval: 500ms, election_timeout: 5s",
    env: () => watchedEnvironment(watchFolder),
    coordinator: (id) => `, stream_workers: 1, sentinel: "127.0.0.1:${sentinels[Number(id.slice(1)) - 1]}"`,
    yaml: `
clusters:
  well: {type: http, nodes: ["${healthyServer.addr}"], health_checks: [{type: http, url: /health, every: 500ms, timeout: 10s}]}
  web: {type: http, nodes: ["127.0.0.1:7001", "127.0.0.1:7002"], agents: "*", balancers: [{type: envoy, name: edge, bind: "127.0.0.1:${edge}"}, {type: haproxy, name: inner, deliver: agents}]}
${clusters}
`,
  });
  await tier.settled();
  const files = await authority.issue("agent", "a1");
  const agentFile = join(tier.folder, "agent.yaml");
  const coordinators = tier.members.map(({ grpc }) => grpc);
  writeFileSync(
    agentFile,
    `agent: {id: a1, coordinators: ${JSON.stringify(coordinators)}, state_dir: agent, agent_check: "127.0.0.1:${agentCheck}", dns: "127.0.0.1:${dns}", http: "127.0.0.1:${http}", tls: ${JSON.stringify(files)}}\n`,
  );
  const agent = runProgram("duck-agent", ["-c", agentFile], watchedEnvironment(watchFolder));
  atEnd(t, () => agent.kill());
  const { id: leader } = await tier.leader();
  const impersonatedId = tier.members.find(({ id }) => id !== leader)?.id ?? "";
  await tier.of(impersonatedId).program().kill();
  const members = tier.members.filter(({ id }) => id !== impersonatedId);
  await succeed(tier, "wait", "nodes", "well", "--timeout", "1m");
  const { token } = JSON.parse(
    await succeed(tier, "access", "create", "fuzz", "--role", "admin", "-o", "json"),
  ) as { readonly token: string };
  const { clusterId } = JSON.parse(await succeed(tier, "status", "-o", "json")) as {
    readonly clusterId: string;
  };
  const programs = new Map([["agent", agent], ...members.map(({ id, program }) => [id, program()] as const)]);
  const pids = new Map([...programs].map(([name, { pid }]) => [name, pid]));
  for (const { id, program } of members) {
    const started = await program().event(({ event }) => event === "worker.started");
    pids.set(`${id}'s worker`, Number(started["pid"]));
  }
  return {
    tier,
    impersonatedId,
    members,
    programs,
    pids,
    watchFolder,
    clusterId,
    token,
    healthyAddr: healthyServer.addr,
    sentinelPort: sentinels[0] ?? 0,
    discovery: { dns, http, agentCheck },
    certificate: async (role, name) => {
      const { ca, cert, key } = await authority.issue(role, name);
      return { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
    },
  };
}
