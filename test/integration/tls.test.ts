/**
 * The built programs over mutual TLS: on loopback and other addresses, with invalid certificates, and across renewals.
 */
import assert from "node:assert/strict";
import { request as httpsRequest } from "node:https";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import { after, before, test } from "node:test";
import type { TestContext } from "node:test";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { localAddresses } from "../../common/net/host-identity.js";
import { VERSION } from "../../common/version.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import type { CliResult } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { atEnd } from "../support/at-end.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { DAY_MS, createTlsTier } from "../support/tls.js";
import type { TestTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

let tier: TestTlsTier;
let foreign: TestTlsTier;
let admin: TlsConfig;
before(async () => {
  [tier, foreign] = await Promise.all([createTlsTier(), createTlsTier()]);
  admin = await tier.issue("client", "admin");
});
after(() => {
  tier.remove();
  foreign.remove();
});

const section = ({ ca, cert, key }: TlsConfig): string => JSON.stringify({ ca, cert, key });

function folder(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), "duck-tls-run-"));
  atEnd(t, () => rmSync(path, { recursive: true, force: true, maxRetries: 20 }));
  return path;
}

type RunningTier = {
  readonly program: RunningProgram;
  readonly grpc: string;
  readonly http: string;
  readonly duckctl: (files: TlsConfig | null, ...args: string[]) => Promise<CliResult>;
};

async function startCoordinator(
  t: TestContext,
  files: TlsConfig,
  listen = 'listen: "127.0.0.1:0", http: "127.0.0.1:0"',
): Promise<RunningTier> {
  const home = folder(t);
  const file = join(home, "clusterduck.yaml");
  writeFileSync(
    file,
    `clusters: {web: {type: http, nodes: ["127.0.0.1:1"], health_checks: [{type: tcp, every: 200ms}]}}
coordinator: {id: c1, data_dir: data, ${listen}, tls: ${section(files)}}\n`,
  );
  const program = runProgram("duck-coordinator", ["-c", file]);
  atEnd(t, () => program.kill());
  const started = await program.event((line) => line.event === "coordinator.started");
  const grpc = String(started["grpc"]);
  return {
    program,
    grpc,
    http: String(started["http"]),
    duckctl: (tls, ...args) =>
      runDuckctl(args, {
        env: {
          HOME: home,
          DUCK_SERVER: grpc,
          ...(tls === null ? {} : { DUCK_CACERT: tls.ca, DUCK_CERT: tls.cert, DUCK_KEY: tls.key }),
        },
      }),
  };
}

function startAgent(t: TestContext, coordinator: string, files: TlsConfig | null, id = "a1"): RunningProgram {
  const home = folder(t);
  const file = join(home, "agent.yaml");
  const tls = files === null ? "" : `, tls: ${section(files)}`;
  writeFileSync(file, `agent: {id: ${id}, coordinators: ["${coordinator}"], state_dir: state${tls}}\n`);
  const program = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => program.kill());
  return program;
}

const isConnected = (line: { event: string }): boolean => line.event === "stream.connected";

test("coordinator, agent and duckctl work together over mutual TLS, each in its role", async (t) => {
  const member = await tier.issue("member", "c1");
  const { grpc, duckctl } = await startCoordinator(t, member);
  const files = await tier.issue("agent", "a1");

  await startAgent(t, grpc, files).event(isConnected);

  const agents = await until(async () => {
    const listed = await duckctl(admin, "agents", "list", "-o", "name");
    return (listed.code !== 0 || listed.out !== "") && listed;
  }, "the agent is recorded");
  assert.deepEqual([agents.code, agents.out], [0, "a1\n"], agents.err);
  const added = await duckctl(admin, "nodes", "add", "web", "127.0.0.1:2");
  assert.equal(added.code, 0, added.err);

  const denied = await duckctl(files, "status");
  assert.equal(denied.code, 7);
  assert.match(
    denied.err,
    /does not allow this request with the certificate ".*agent-a1.*": it is for agent "a1", but ControlService requires a certificate for a client/,
  );
  assert.match(denied.err, /try: .*duckctl tls issue client NAME/);
  // A local user who can open the coordinator's Unix socket needs no certificate.
  const plain = await duckctl(null, "status");
  assert.equal(plain.code, 0, plain.err);

  // The coordinator's own certificate can read the status, but cannot act as an operator.
  const ownStatus = await duckctl(member, "status");
  assert.notEqual(ownStatus.code, 7, ownStatus.err);
  assert.match(ownStatus.out, /c1/);
  for (const words of [
    ["nodes", "add", "web", "127.0.0.1:9"],
    ["coordinators", "list"],
  ]) {
    const { code, err } = await duckctl(member, ...words);
    assert.equal(code, 7, err);
    assert.match(err, /it is for member "c1", but ControlService requires a certificate for a client/);
  }
});

longTest("an agent can only use the ID in its certificate", async (t) => {
  const { grpc } = await startCoordinator(t, await tier.issue("member", "c1"));

  // The agent refuses to start with another agent's certificate.
  const files = await tier.issue("agent", "a2");
  const agent = startAgent(t, grpc, files);
  assert.equal(await agent.ended, 2);
  assert.match(agent.text(), /is for agent "a2", but must be for agent "a1"/);
  assert.match(agent.text(), /Set id: a2, or issue a certificate: duckctl tls issue agent a1/);

  // A client that skips this check is refused at its hello.
  const tls = await tier.open(files, "agent");
  const client = createGrpcClient(AgentService, grpc, { tls });
  atEnd(t, () => {
    client.close();
    tls.close();
  });
  const forged = async function* () {
    yield { message: { case: "hello", value: { agentId: "a1", bootId: "b1", version: VERSION } } } as const;
  };
  await assert.rejects(
    async () => {
      for await (const _answer of client.call.connect(forged())) assert.fail("it was welcomed");
    },
    {
      code: "PERMISSION_DENIED",
      message:
        /does not allow this request with the certificate ".*agent-a2.*": the certificate is for agent "a2", but the agent's ID is "a1"/,
      hint: /duckctl tls issue agent a1, or set agent\.id to a2/,
    },
  );
});

longTest(
  "each kind of invalid agent certificate is reported by both sides, and the agent connects as soon as it is renewed",
  async (t) => {
    const { grpc, program } = await startCoordinator(t, await tier.issue("member", "c1"));
    const cases = [
      {
        files: await tier.issue("agent", "old", { wallMs: Date.now() - 10 * DAY_MS }),
        id: "old",
        words: /expired at/,
      },
      {
        files: await tier.issue("agent", "young", { wallMs: Date.now() + 10 * DAY_MS }),
        id: "young",
        words: /is not valid before/,
      },
      {
        files: await foreign.issue("agent", "mallory", { ca: `${foreign.ca}${tier.ca}` }),
        id: "mallory",
        words: /is signed by "clusterduck CA test \w+", which is not a trusted CA/,
      },
    ];

    for (const { files, id, words } of cases) {
      const agent = startAgent(t, grpc, files, id);
      if (id === "old") await agent.event((line) => line.event === "tls.not_valid");
      const ended = await agent.event((line) => line.event === "stream.ended");
      const { message, hint } = ended["error"] as { message: string; hint: string };

      assert.match(message, words);
      assert.ok(message.includes(files.cert) && hint !== "", message);

      await tier.replace(files, { role: "agent", name: id, cluster: "test" });
      agent.signal("SIGHUP");
      await agent.event(isConnected);
      await agent.kill();
    }
    const logged = await program.event((line) => line.event === "tls.refused");
    assert.match(JSON.stringify(logged), /agent \\"old\\".*duckctl tls renew/);

    // An agent that trusts another CA refuses the coordinator, and names the file to fix.
    const distrusting = startAgent(t, grpc, await foreign.issue("agent", "a1"));
    const ended = await distrusting.event((line) => line.event === "stream.ended");
    const { message } = ended["error"] as { message: string };
    assert.match(message, /Cannot trust .*: its certificate is not signed by a CA in ".*agent-a1.*\.ca"/);
  },
);

longTest("a coordinator does not start with unusable certificates", async (t) => {
  const home = folder(t);
  const [good, agent, other] = [
    await tier.issue("member", "c1"),
    await tier.issue("agent", "c1"),
    await foreign.issue("member", "c1"),
  ];
  const cases: readonly (readonly [TlsConfig, RegExp])[] = [
    [{ ...good, cert: join(home, "none.crt") }, /tls\.cert ".*none\.crt": the file does not exist/],
    [{ ...good, key: other.key }, /key ".*" does not match certificate/],
    [{ ...good, ca: other.ca }, /is signed by "clusterduck CA test \w+", not by a CA in/],
    [{ ...good, ca: good.cert }, /contains the certificate of member "c1", which is not a CA/],
    [agent, /is for agent "c1", but must be for member "c1"/],
    [{ ...good, key: good.cert }, /is not an unencrypted PEM private key/],
  ];
  for (const [files, words] of cases) {
    const file = join(home, "clusterduck.yaml");
    writeFileSync(
      file,
      `coordinator: {id: c1, data_dir: data, listen: "127.0.0.1:0", http: off, tls: ${section(files)}}`,
    );
    const program = runProgram("duck-coordinator", ["-c", file]);
    atEnd(t, () => program.kill());

    assert.equal(await program.ended, 2, program.text());
    assert.match(program.text(), words);
  }
});

longTest(
  "on a non-loopback address gRPC and HTTP require a client certificate, except for the liveness probe",
  async (t) => {
    const host = localAddresses().find((address) => !address.includes(":"));
    if (host === undefined) {
      t.skip("this host has no address beyond loopback");
      return;
    }
    const [grpcPort, httpPort] = [await freePort(), await freePort()];
    const { grpc, http, duckctl } = await startCoordinator(
      t,
      await tier.issue("member", "c1", { hosts: [host, "localhost", "127.0.0.1"] }),
      `listen: "${host}:${grpcPort}", http: "0.0.0.0:${httpPort}"`,
    );
    assert.equal(grpc, `${host}:${grpcPort}`);

    await startAgent(t, grpc, await tier.issue("agent", "a1")).event(isConnected);
    assert.equal((await duckctl(admin, "status")).code, 0);

    const port = Number(http.split(":").at(-1));
    const live = await get({ host, port, path: "/livez", ca: tier.ca });
    assert.deepEqual(live, { code: 200, body: "ok\n" });
    const anonymous = await get({ host, port, path: "/metrics", ca: tier.ca });
    assert.equal(anonymous.code, 401);
    assert.match(anonymous.body, /none was presented.*\n.*duckctl tls issue client/);
    const { cert, key } = { cert: readFileSync(admin.cert), key: readFileSync(admin.key) };
    const metrics = await get({ host, port, path: "/metrics", ca: tier.ca, cert, key });
    assert.equal(metrics.code, 200);
    assert.match(metrics.body, /clusterduck_cert_not_after_timestamp_seconds\{certificate="own"\} \d+/);
  },
);

longTest(
  "a coordinator on the wildcard address advertises a reachable address that its certificate covers",
  async (t) => {
    const host = localAddresses().find((address) => !address.includes(":"));
    if (host === undefined) {
      t.skip("this host has no address beyond loopback");
      return;
    }
    const port = await freePort();
    const { duckctl } = await startCoordinator(
      t,
      await tier.issue("member", "c1", { hosts: [host, "localhost"] }),
      `listen: "0.0.0.0:${port}", http: off`,
    );

    const status = await duckctl(admin, "status", "-s", `${host}:${port}`, "-o", "json");
    assert.equal(status.code, 0, status.err);
    const { coordinators } = JSON.parse(status.out) as { coordinators: readonly { address: string }[] };
    assert.deepEqual(
      coordinators.map(({ address }) => address),
      [`${host}:${port}`],
    );
    const wrong = await duckctl(admin, "status", "-s", `127.0.0.1:${port}`);
    assert.equal(wrong.code, 7);
    assert.match(wrong.err, new RegExp(`is valid for ${host}, localhost, not for 127\\.0\\.0\\.1`));
  },
);

longTest(
  "an invalid certificate is refused, and a renewed one is loaded on SIGHUP or automatically, without breaking any stream",
  async (t) => {
    const memberFiles = await tier.issue("member", "c1");
    const agentFiles = await tier.issue("agent", "a1");
    const { grpc, program, duckctl } = await startCoordinator(t, memberFiles);
    const agent = startAgent(t, grpc, agentFiles);
    await agent.event(isConnected);

    writeFileSync(memberFiles.key, "nothing");
    program.signal("SIGHUP");
    const failed = await program.event((line) => line.event === "config.reload_failed");
    assert.match(JSON.stringify(failed), /is not an unencrypted PEM private key/);
    assert.equal((await duckctl(admin, "status")).code, 0);

    await tier.replace(
      memberFiles,
      { role: "member", name: "c1", cluster: "test" },
      { lifetimeMs: 40 * DAY_MS },
    );
    program.signal("SIGHUP");
    await until(() => reloadedExpiries(program).length === 1, "the coordinator has reloaded");
    await program.event((line) => line.event === "config.reloaded");
    // The agent detects its changed file without a signal.
    await tier.replace(
      agentFiles,
      { role: "agent", name: "a1", cluster: "test" },
      { lifetimeMs: 40 * DAY_MS },
    );
    await agent.event((line) => line.event === "tls.reloaded");

    const [expiry = ""] = reloadedExpiries(program);
    assert.ok(Date.parse(expiry) > Date.now() + 39 * DAY_MS, expiry);
    const status = await duckctl(admin, "agents", "list");
    assert.match(status.out, /a1 .*connected/);
    assert.deepEqual(
      agent.events.filter(({ event }) => event === "stream.ended"),
      [],
    );
    assert.deepEqual(
      program.events.filter(({ event }) => event === "agent.lost"),
      [],
    );
  },
);

longTest(
  "the reload command fails with the reason for an invalid certificate, and the daemon keeps the previous one",
  async (t) => {
    const home = folder(t);
    const [member, agent] = [await tier.issue("member", "c1"), await tier.issue("agent", "a1")];
    const file = join(home, "clusterduck.yaml");
    writeFileSync(
      file,
      `clusters: {web: {type: http}}
coordinator: {id: c1, data_dir: data, pid_file: c1.pid, listen: "127.0.0.1:0", http: off, tls: ${section(member)}}
agent: {id: a1, coordinators: ["127.0.0.1:1"], state_dir: state, pid_file: a1.pid, tls: ${section(agent)}}\n`,
    );
    for (const [name, files] of [
      ["duck-coordinator", member],
      ["duck-agent", agent],
    ] as const) {
      const program = runProgram(name, ["-c", file]);
      atEnd(t, () => program.kill());
      await program.event(({ event }) => event === "coordinator.started" || event === "agent.started");
      const cert = readFileSync(files.cert);
      writeFileSync(files.cert, "nothing");

      const refused = runProgram(name, ["reload", "-c", file]);
      assert.equal(await refused.ended, 2, refused.text());
      assert.match(refused.text(), /error: .*\.crt": it contains no PEM certificate/);
      assert.ok(refused.text().includes(files.cert), refused.text());
      writeFileSync(files.cert, cert);
      const taken = runProgram(name, ["reload", "-c", file]);
      assert.equal(await taken.ended, 0, taken.text());

      await program.event((line) => line.event === "config.reloaded");
      assert.equal(program.events.filter(({ event }) => event === "config.reload_failed").length, 1);
    }
  },
);

longTest(
  "the embedded agent needs its own certificate, and duck-coordinator status uses the coordinator's",
  async (t) => {
    const home = folder(t);
    const file = join(home, "clusterduck.yaml");
    const [member, agent] = [await tier.issue("member", "c1"), await tier.issue("agent", "a1")];
    const port = await freePort();
    const yaml = (tls: string): string =>
      `coordinator: {id: c1, data_dir: data, listen: "127.0.0.1:${port}", http: off, tls: ${section(member)}}
agent: {id: a1, state_dir: agent${tls}}\n`;
    writeFileSync(file, yaml(""));
    const without = runProgram("duck-coordinator", ["--dev", "-c", file]);
    atEnd(t, () => without.kill());
    assert.equal(await without.ended, 2);
    assert.match(without.text(), /coordinator\.tls is set and agent\.tls is not/);

    writeFileSync(file, yaml(`, tls: ${section(agent)}`));
    const program = runProgram("duck-coordinator", ["--dev", "-c", file]);
    atEnd(t, () => program.kill());
    await program.event(isConnected);
    await program.event((line) => line.event === "coordinator.started");

    const status = runProgram("duck-coordinator", ["status", "-c", file]);
    atEnd(t, () => status.kill());
    assert.equal(await status.ended, 0, status.text());
  },
);

/** Returns the expiry times of the certificates that a program has reloaded. */
function reloadedExpiries(program: RunningProgram): readonly string[] {
  return program.events
    .filter(({ event }) => event === "tls.reloaded")
    .map((line) => String(line["not_after"]));
}

function get(options: {
  readonly host: string;
  readonly port: number;
  readonly path: string;
  readonly ca: string;
  readonly cert?: Buffer;
  readonly key?: Buffer;
}): Promise<{ readonly code: number; readonly body: string }> {
  return new Promise((resolve, reject) => {
    const request = httpsRequest({ ...options, agent: false }, (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (text: string) => (body += text));
      response.on("end", () => resolve({ code: response.statusCode ?? 0, body }));
    });
    request.on("error", reject).end();
  });
}

longTest(
  "a connection is closed when its certificate expires, and its TLS session cannot be resumed",
  async (t) => {
    const { grpc, program } = await startCoordinator(t, await tier.issue("member", "c1"));
    const files = await tier.issue("client", "temp", {
      wallMs: Date.now() + 6_000 - DAY_MS,
      lifetimeMs: DAY_MS,
    });

    const first = openConnection(t, grpc, files);
    const [session] = (await once(first, "session")) as [Buffer];
    await once(first, "close");

    const ended = await program.event(({ event }) => event === "tls.ended");
    assert.deepEqual([ended["certificate"], ended["why"]], ['client "temp"', "expired"]);
    assert.ok(Date.now() >= Date.parse(new X509Certificate(readFileSync(files.cert)).validTo));
    const second = openConnection(t, grpc, files, session);
    await once(second, "secureConnect");
    assert.equal(second.isSessionReused(), false);
  },
);

longTest("a connection is closed when its certificate's CA is removed from the trusted ones", async (t) => {
  const files = await foreign.issue("member", "c1", { ca: `${foreign.ca}${tier.ca}` });
  const { grpc, program } = await startCoordinator(t, files);
  const of = async (from: TestTlsTier): Promise<TLSSocket> => {
    const own = await from.issue("client", "admin", { ca: foreign.ca });
    const socket = openConnection(t, grpc, own);
    await once(socket, "secureConnect");
    return socket;
  };
  const [before, after] = [await of(tier), await of(foreign)];

  writeFileSync(files.ca, foreign.ca);
  program.signal("SIGHUP");
  const ended = await program.event(({ event }) => event === "tls.ended");

  assert.deepEqual([ended["certificate"], ended["why"]], ['client "admin"', "untrusted"]);
  if (!before.destroyed) await once(before, "close");
  assert.equal(after.destroyed, false);
});

/** Opens a TLS connection as a gRPC client would, but sends nothing. */
function openConnection(t: TestContext, address: string, files: TlsConfig, session?: Buffer): TLSSocket {
  const [host, port] = address.split(":");
  const [ca, cert, key] = [files.ca, files.cert, files.key].map((file) => readFileSync(file));
  const socket = connect({
    host,
    port: Number(port),
    ca,
    cert,
    key,
    ALPNProtocols: ["h2"],
    servername: "localhost",
    ...(session === undefined ? {} : { session }),
  });
  socket.on("error", () => undefined).resume();
  atEnd(t, () => socket.destroy());
  return socket;
}
