/** The built duck-agent joins the coordinators with one command and a token, and stays registered. */
import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { join } from "node:path";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { parse } from "yaml";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { ServiceClient } from "../../common/grpc/service.js";
import { signJoinToken } from "../../common/auth/join-token.js";
import { createSelfSigned, issueCertificate, createAuthority } from "../../common/tls/issue.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { atEnd } from "../support/at-end.js";
import { temporaryFolder } from "../support/coordinator-program.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import type { CliResult } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { followHint, problemAppears, problemClears } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { DAY_MS, createTlsTier } from "../support/tls.js";
import type { TestTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

const AGENTS_ADD = ["agents", "add", "-o", "name"];

type Tier = {
  readonly tls: TestTlsTier;
  readonly grpc: string;
  /** The current coordinator process. `restartAt` replaces it. */
  readonly program: () => RunningProgram;
  readonly restartAt: (shiftMs: number) => Promise<void>;
  readonly duckctl: (...args: readonly string[]) => Promise<CliResult>;
};

async function startTier(t: TestContext, workers = 0): Promise<Tier> {
  const tls = await createTlsTier();
  atEnd(t, () => tls.remove());
  const longLived = { lifetimeMs: 300 * DAY_MS };
  const files = await tls.issue("member", "c1", longLived);
  const admin = await tls.issue("client", "admin", longLived);
  const grpc = `127.0.0.1:${await freePort()}`;
  const file = join(temporaryFolder(t), "clusterduck.yaml");
  writeFileSync(
    file,
    `clusters: {web: {type: tcp, pass_without_checks: true}}
coordinator: {id: c1, data_dir: data, listen: "${grpc}", http: off, stream_workers: ${workers}, tls: ${JSON.stringify(files)}}\n`,
  );
  const launch = async (shift = {}): Promise<RunningProgram> => {
    const started = runProgram("duck-coordinator", ["-c", file], { ...process.env, ...shift });
    atEnd(t, () => started.kill());
    await started.event(({ event }) => event === "coordinator.started");
    return started;
  };
  let program = await launch();
  const env = { DUCK_SERVER: grpc, DUCK_CACERT: admin.ca, DUCK_CERT: admin.cert, DUCK_KEY: admin.key };
  return {
    tls,
    grpc,
    program: () => program,
    restartAt: async (shiftMs) => {
      await program.kill();
      program = await launch(startingAt(shiftMs));
    },
    duckctl: (...args) => runDuckctl(args, { env }),
  };
}

/** Simulates a new host, which has only a folder. */
function newHost(t: TestContext) {
  const folder = temporaryFolder(t);
  const file = join(folder, "agent.yaml");
  // An agent that runs as root has a default state folder. This one needs it configured.
  writeFileSync(file, "# kept\nagent: {state_dir: state}\n");
  const run = (words: readonly string[], env = {}): RunningProgram => {
    const program = runProgram("duck-agent", [...words, "-c", file], { ...process.env, ...env });
    atEnd(t, () => program.kill());
    return program;
  };
  return {
    file,
    pair: join(folder, "state", "tls", "agent.pem"),
    config: () =>
      (parse(readFileSync(file, "utf8")) as { agent: { tls: TlsConfig; coordinators: string[] } }).agent,
    join: async (grpc: string, token: string, ...more: readonly string[]) => {
      const program = run(["join", grpc, "--token", token, "--no-start", ...more]);
      return { code: await program.ended, err: program.text() };
    },
    start: async (env = {}) => {
      const agent = run([], env);
      await agent.event(({ event }) => event === "stream.connected");
      return agent;
    },
    run,
  };
}

test("one command gives a host its certificate and configuration, and registers its service as a node", async (t) => {
  const tier = await startTier(t);
  const token = (await succeed(tier, ...AGENTS_ADD)).trim();
  const host = newHost(t);

  const { code, err } = await host.join(tier.grpc, token, "--id", "web-1", "--node", "web/127.0.0.1:9");
  assert.equal(code, 0, err);
  await host.start();

  await until(
    async () => (await tier.duckctl("nodes", "list", "-o", "name")).out === "web/127.0.0.1:9\n",
    "the node of the new host",
  );
  const listed = await succeed(tier, "agents", "list");
  assert.match(listed, /^AGENT +STATE +SINCE +HOST +NODES +VERSION +CERT-EXPIRES/);
  assert.match(listed, /^web-1 +connected .* 89d /m);
  assert.match(readFileSync(host.file, "utf8"), /^# kept\n/);
  assert.equal(statSync(host.pair).mode & 0o777, 0o600);
  assert.equal(statSync(join(host.pair, "..", "..")).mode & 0o007, 0, "others stay out of its state");
  const audit = await succeed(tier, "audit", "list");
  assert.match(audit, /agent "web-1" at 127\.0\.0\.1\S* +join as agent web-1 with token/);
  assert.match(audit, /make a join token for up to 1 agent named "\*"/);

  // Repeating the command changes nothing and does not need a valid token.
  assert.deepEqual(await host.join(tier.grpc, token, "--id", "web-1"), {
    code: 0,
    err: `Start the agent: duck-agent -d -c ${host.file}\n`,
  });
  const other = await newHost(t).join(tier.grpc, token, "--id", "web-2");
  assert.equal(other.code, 7);
  assert.match(other.err, /has no uses left \(it was valid for 1 agent\): .*duckctl agents add/);
});

longTest("a running agent takes the new name after its host joins again, and keeps its nodes", async (t) => {
  const tier = await startTier(t);
  const token = (await succeed(tier, ...AGENTS_ADD, "--uses", "2")).trim();
  const host = newHost(t);
  await host.join(tier.grpc, token, "--id", "web-1", "--node", "web/127.0.0.1:9");
  const agent = await host.start();
  const isListed = async (line: RegExp) => line.test(await succeed(tier, "agents", "list"));
  await until(() => isListed(/^web-1 +connected +\S+ +\S+ +1 /m), "it has its node");

  await host.join(tier.grpc, token, "--id", "shop-1");
  agent.signal("SIGHUP");

  await until(() => isListed(/^shop-1 +connected /m), "it has its new name");
  await succeed(tier, "agents", "remove", "web-1", "--connected");
  await until(() => isListed(/^shop-1 +connected +\S+ +\S+ +1 /m), "the node is its own");
});

longTest(
  "a server that impersonates a coordinator cannot send escape sequences to the terminal",
  async (t) => {
    const { cert, key } = await createAuthority({ cluster: "test", wallMs: Date.now() });
    const refusal = { "grpc-status": "3", "grpc-message": "%1B]52;c;aGk=%07" };
    const impostor = createSecureServer({ cert, key }).on("stream", (stream) =>
      stream.respond({ "content-type": "application/grpc", ...refusal }, { endStream: true }),
    );
    const port = await freePort();
    impostor.listen(port, "127.0.0.1");
    atEnd(t, () => impostor.close());
    const token = signJoinToken(
      { id: "1", coordinatorId: "", clusterId: "", authority: "", expiresAtMs: 0 },
      "",
    );

    const { err } = await newHost(t).join(`127.0.0.1:${port}`, token);

    assert.ok(err.includes("]52;c;") && !err.includes("\u001b"), JSON.stringify(err));
  },
);

longTest("a server that impersonates a coordinator does not receive the token", async (t) => {
  const impostor = await startTier(t);
  const token = signJoinToken(
    {
      id: "1",
      coordinatorId: "",
      clusterId: "",
      authority: "0".repeat(64),
      expiresAtMs: Date.now() + DAY_MS,
    },
    "secret",
  );

  const { code, err } = await newHost(t).join(impostor.grpc, token);

  assert.notEqual(code, 0);
  assert.match(err, /its certificate authority \(CA\) is not the one in the join token/);
  // Had the token been sent, the impostor's audit log would show a refused join.
  assert.doesNotMatch(await succeed(impostor, "audit", "list"), /join/);
});

longTest(
  "a join token only yields an agent certificate, for an allowed name that is not in use",
  async (t) => {
    const tier = await startTier(t);
    const token = (await succeed(tier, "agents", "add", "web-*", "--uses", "3", "-o", "name")).trim();
    const anonymous = clientOf(t, tier, null);
    const agent = (name: string): TlsIdentity => ({ role: "agent", name, cluster: "test" });
    const requestJoin = async (agentId: string, identity: TlsIdentity, shown = token) => {
      const { cert } = await createSelfSigned(identity, { wallMs: Date.now() });
      return anonymous.joinAgent({ token: shown, agentId, certificate: cert });
    };

    const { cert: certificate } = await createSelfSigned(agent("web-1"), { wallMs: Date.now() });
    await anonymous.joinAgent({ token, agentId: "web-1", certificate });
    await assert.rejects(requestJoin("web-1", agent("web-1")), { code: "NOT_ADMITTED", message: /already/ });
    await assert.rejects(requestJoin("db-1", agent("db-1")), {
      code: "NOT_ADMITTED",
      message: /named "web-\*"/,
    });
    for (const identity of [
      agent("web-1"),
      { role: "member", name: "web-2", cluster: "test" },
      { role: "client", name: "web-2", cluster: "test" },
      { role: "agent", name: "web-2", cluster: "other" },
    ] as const)
      await assert.rejects(requestJoin("web-2", identity), {
        code: "INVALID_ARGUMENT",
        message: /expected one self-signed certificate/,
      });
    // Host names in the certificate would make the agent authoritative for the nodes on those hosts.
    const own = await createAuthority({ cluster: "test", wallMs: Date.now() });
    const wide = await issueCertificate(own, {
      identity: agent("web-2"),
      hosts: ["10.0.0.7"],
      wallMs: Date.now(),
    });
    await assert.rejects(anonymous.joinAgent({ token, agentId: "web-2", certificate: wide.cert }), {
      code: "INVALID_ARGUMENT",
    });

    const forged = `${token.slice(0, -4)}AAAA`;
    await assert.rejects(requestJoin("web-3", agent("web-3"), forged), {
      code: "NOT_ADMITTED",
      message: /not issued by/,
    });
    const forCoordinator = await tier.duckctl("tokens", "revoke", token);
    assert.equal(forCoordinator.code, 0, forCoordinator.err);
    await assert.rejects(requestJoin("web-3", agent("web-3")), {
      code: "NOT_ADMITTED",
      message: /was revoked/,
    });
    // A revoked token cannot add log entries by repeating a join, or put chosen names into the audit log.
    await anonymous.joinAgent({ token, agentId: "web-1", certificate });
    const auditLog = await succeed(tier, "audit", "list");
    assert.equal(auditLog.match(/join as agent web-1/g)?.length, 1);
    assert.doesNotMatch(auditLog, /agent "(db-1|web-3)" at/);
    await assert.rejects(anonymous.renewAgent({}), { code: "PERMISSION_DENIED" });
    const signed = clientOf(t, tier, await tier.tls.issue("agent", "a1"));
    await assert.rejects(signed.renewAgent({ certificate: wide.cert }), { code: "INVALID_ARGUMENT" });
    assert.match(
      await succeed(tier, "audit", "list"),
      /unknown at 127\.0\.0\.1\S* +refused +join as an agent/,
    );
  },
);

longTest("a joined agent has only the agent role, and is refused after an operator removes it", (t) =>
  joinAndRemove(t, 0),
);
longTest(
  "a joined agent has only the agent role and is refused after removal, also when connected through a stream worker",
  (t) => joinAndRemove(t, 1),
);

async function joinAndRemove(t: TestContext, workers: number): Promise<void> {
  const tier = await startTier(t, workers);
  const host = newHost(t);
  const token = (await succeed(tier, ...AGENTS_ADD)).trim();
  assert.equal((await host.join(tier.grpc, token, "--id", "web-1")).code, 0);
  const { ca, cert, key } = host.config().tls;
  const asOperator = await runDuckctl([
    "status",
    "--cacert",
    ca,
    "--cert",
    cert,
    "--key",
    key,
    "-s",
    tier.grpc,
  ]);
  assert.equal(asOperator.code, 7, asOperator.out);
  assert.match(
    asOperator.err,
    /is for agent "web-1", but ControlService requires a certificate for a client/,
  );
  const agent = await host.start();
  await until(async () => (await tier.duckctl("agents", "list")).out.includes("connected"), "the agent");

  assert.equal((await tier.duckctl("agents", "remove", "web-1")).code, 6);
  await succeed(tier, "agents", "remove", "web-1", "--connected");

  const refused = await agent.event(
    ({ event, error }) =>
      event === "stream.ended" && /is unknown: the agent has not joined/.test(JSON.stringify(error)),
  );
  assert.match(JSON.stringify(refused), /duckctl agents add web-1/);
  assert.equal((await tier.duckctl("agents", "list", "-o", "name")).out, "");
  // The name is free again, and can be used with a new key.
  const next = (await succeed(tier, ...AGENTS_ADD)).trim();
  const before = readFileSync(host.pair, "utf8");
  assert.equal((await host.join(tier.grpc, next, "--id", "web-1")).code, 0);
  assert.notEqual(readFileSync(host.pair, "utf8"), before);
}

longTest(
  "a certificate is renewed halfway through its lifetime without interruption, and an expired one is refused",
  async (t) => {
    const tier = await startTier(t);
    const host = newHost(t);
    const token = (await succeed(tier, ...AGENTS_ADD)).trim();
    assert.equal((await host.join(tier.grpc, token, "--id", "web-1")).code, 0);
    const first = readFileSync(host.pair, "utf8");
    await tier.restartAt(50 * DAY_MS);

    const agent = await host.start(startingAt(50 * DAY_MS));
    await agent.event(({ event }) => event === "tls.reloaded");

    assert.notEqual(readFileSync(host.pair, "utf8"), first);
    const connections = () => tier.program().events.filter(({ event }) => event === "agent.connected").length;
    await until(() => connections() === 2, "a stream with the new certificate");
    assert.ok(!tier.program().events.some(({ event }) => event === "agent.lost"));
    await agent.kill();

    await tier.restartAt(200 * DAY_MS);
    const late = host.run([], startingAt(200 * DAY_MS));
    const ended = await late.event(({ event }) => event === "stream.ended");
    assert.match(JSON.stringify(ended), /expired at .*duckctl agents add web-1/);
  },
);

longTest("a joined agent's expiring or expired certificate is replaced as the hint says", async (t) => {
  const tier = await startTier(t);
  const host = newHost(t);
  const token = (await succeed(tier, ...AGENTS_ADD)).trim();
  assert.equal((await host.join(tier.grpc, token, "--id", "web-1")).code, 0);
  await tier.restartAt(70 * DAY_MS);
  // The agent does not renew, because its clock is behind.
  let agent = await host.start();

  const { hint } = await problemAppears(tier, /web-1: .* expires in/);
  assert.match(hint, /log shows why .* If it shows no failure, the clock .* Fix that, and restart the agent/);
  assert.doesNotMatch(agent.text(), /renewal_failed/);
  await agent.kill();
  // Now the renewal is due, but the coordinator is down.
  await tier.program().kill();
  agent = host.run([], startingAt(70 * DAY_MS));
  assert.match(
    JSON.stringify(await agent.event(({ event }) => event === "tls.renewal_failed")),
    /ECONNREFUSED|refused/,
  );
  await tier.restartAt(70 * DAY_MS);
  await problemAppears(tier, /web-1: .* expires in/);
  await agent.kill();
  agent = await host.start(startingAt(70 * DAY_MS));
  await problemClears(tier);

  await tier.restartAt(160 * DAY_MS - 600_000);
  await problemAppears(tier, /web-1: .* expires in/);
  await agent.kill();
  await problemAppears(tier, /web-1: .*disconnected/);
  const lateMs = 160 * DAY_MS + 600_000;
  await tier.restartAt(lateMs);
  const after = async (printed: string): Promise<void> => {
    const [, args = ""] = /duck-agent (join .*)/.exec(printed) ?? [];
    const joining = host.run([...args.split(" "), "--no-start"], startingAt(lateMs));
    assert.equal(await joining.ended, 0, joining.text());
    await host.start(startingAt(lateMs));
  };
  await followHint(tier, /web-1: .* expired/, { after });
  await problemClears(tier);
});

longTest("a flood of unauthenticated connections does not prevent a host from joining", async (t) => {
  const tier = await startTier(t);
  const token = (await succeed(tier, ...AGENTS_ADD)).trim();
  const [, port] = tier.grpc.split(":");
  let isOver = false;
  let closedCount = 0;
  const sockets = new Set<TLSSocket>();
  const flood = (): void => {
    const to = {
      host: "127.0.0.1",
      port: Number(port),
      localAddress: "127.0.0.2",
      rejectUnauthorized: false,
    };
    const socket = connect({ ...to, ALPNProtocols: ["h2"] }).on("error", () => undefined);
    sockets.add(socket.resume());
    socket.once("close", () => {
      sockets.delete(socket);
      closedCount++;
      if (!isOver) flood();
    });
  };
  atEnd(t, () => {
    isOver = true;
    for (const socket of sockets) socket.destroy();
  });
  for (let each = 0; each < 30; each++) flood();
  await until(() => closedCount > 30, "that they are cut off");

  const { code, err } = await newHost(t).join(tier.grpc, token, "--id", "web-1");

  assert.equal(code, 0, err);
});

longTest("an agent that joins through a follower connects to all coordinators", async (t) => {
  const tls = await createTlsTier();
  atEnd(t, () => tls.remove());
  const tier = await startCoordinatorTier(t, { tls, yaml: "clusters: {web: {type: tcp}}" });
  await tier.settled();
  const leader = await tier.leader();
  const follower = tier.members.find(({ id }) => id !== leader.id);
  assert.ok(follower !== undefined);
  const token = (await succeed(tier, ...AGENTS_ADD)).trim();
  const host = newHost(t);

  const { code, err } = await host.join(follower.grpc, token, "--id", "web-1");
  assert.equal(code, 0, err);
  const agent = await host.start();

  const known = () => agent.events.filter(({ event }) => event === "stream.connected").map(({ id }) => id);
  await until(
    () => new Set(known()).size === 3,
    () => `streams to all, not to ${known().join()} alone`,
  );
  const { coordinators } = host.config();
  assert.deepEqual([...coordinators].sort(), tier.members.map(({ grpc }) => grpc).sort());
});

/** Returns the environment for a program whose clock is shifted from the moment it starts. */
function startingAt(shiftMs: number): Readonly<Record<string, string>> {
  const code = `const Real = Date; globalThis.Date = class Date extends Real {
  constructor(...args) { if (args.length === 0) super(Real.now() + ${shiftMs}); else super(...args); }
  static now() { return Real.now() + ${shiftMs}; }
};`;
  return { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(code)}` };
}

function clientOf(
  t: TestContext,
  { grpc, tls }: Pick<Tier, "grpc" | "tls">,
  files: TlsConfig | null,
): ServiceClient<typeof AgentJoinService> {
  const call = async (): Promise<ServiceClient<typeof AgentJoinService>> => {
    const source = files === null ? null : await tls.open(files, "agent");
    // An unauthenticated connection is closed after a few calls, so each call opens its own.
    const client = createGrpcClient(
      AgentJoinService,
      grpc,
      source === null ? { authority: tls.ca } : { tls: source },
    );
    atEnd(t, () => {
      client.close();
      source?.close();
    });
    return client.call;
  };
  return {
    getTier: async (request) => (await call()).getTier(request),
    joinAgent: async (request) => (await call()).joinAgent(request),
    renewAgent: async (request) => (await call()).renewAgent(request),
  };
}
