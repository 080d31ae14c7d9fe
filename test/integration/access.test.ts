/** Access control in the built programs: other users of the host, tokens, certificates and web UI sessions. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { chownSync, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import type { ClientRequest, IncomingMessage } from "node:http";
import { get as getTls } from "node:https";
import { join } from "node:path";
import { connect } from "node:tls";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import type { DescMethod } from "@bufbuild/protobuf";
import { Client, credentials } from "@grpc/grpc-js";
import type { ServiceError } from "@grpc/grpc-js";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { methodPath } from "../../common/grpc/service.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { longTest } from "../support/effort.js";
import { runDuckctl } from "../support/duckctl.js";
import type { CliResult } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

const DUCKCTL = fileURLToPath(new URL("../../bin/duckctl.js", import.meta.url));
const NOBODY = ["--reuid=65534", "--regid=65534", "--clear-groups"];
const CLUSTERS = `clusters:
  web: {type: tcp, nodes: [{addr: "127.0.0.1:9", password: hush}], triggers: [{on: [nodes], do: {type: shell, commands: ["echo hush"]}}]}
  shop: {type: tcp, nodes: ["127.0.0.1:10"]}`;

/** Runs duckctl as another user of this host. */
function asNobody(
  server: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
  who = NOBODY,
): Promise<CliResult> {
  const command = [...who, process.execPath, DUCKCTL, "-s", server, ...args];
  return new Promise((resolve) => {
    const { PATH } = process.env;
    execFile("setpriv", command, { env: { PATH, HOME: "/nonexistent", ...env } }, (error, out, err) =>
      resolve({ code: typeof error?.code === "number" ? error.code : error === null ? 0 : 1, out, err }),
    );
  });
}

async function otherUserProblem(): Promise<string | false> {
  if (process.getuid?.() !== 0) return "only root can switch users";
  const { code, err } = await asNobody("127.0.0.1:1", ["version"]);
  return code === 0 ? false : `user nobody cannot run duckctl here: ${err}`;
}

async function start(t: TestContext) {
  const { grpc, http, program, folder } = await startCoordinatorProgram(t, coordinatorYaml(CLUSTERS));
  const root = (...args: string[]) => runDuckctl(["-s", grpc, ...args]);
  return { grpc, http, program, folder, root };
}

longTest(
  "other users of the host can read everything except secrets, and cannot change anything",
  async (t) => {
    const problem = await otherUserProblem();
    if (problem !== false) return t.skip(problem);
    const { grpc, root } = await start(t);
    const nobody = (...args: string[]) => asNobody(grpc, args);

    assert.equal((await nobody("status")).code, 0);
    for (const args of [
      ["nodes", "get", "web", "127.0.0.1:9", "-o", "json"],
      ["explain", "web", "127.0.0.1:9", "-o", "json"],
      ["triggers", "list", "-o", "json"],
      ["triggers", "runs", "-o", "json"],
      ["events", "-o", "json"],
    ]) {
      const { code, out, err } = await nobody(...args);
      assert.equal(code, 0, err);
      assert.doesNotMatch(out, /hush/, args.join(" "));
    }
    for (const args of [
      ["nodes", "disable", "web", "127.0.0.1:9"],
      ["nodes", "add", "web", "127.0.0.1:11"],
      ["config", "show"],
      ["config", "apply", "/etc/hostname", "--yes"],
      ["access", "create", "me", "--role", "admin"],
      ["tokens", "create", "c2"],
      ["dashboard"],
      ["snapshot", "save", `/tmp/duck-guest-${process.pid}.snap`],
    ]) {
      const { code, err } = await nobody(...args);
      assert.notEqual(code, 0, args.join(" "));
      if (code !== 2)
        assert.match(err, /Permission denied: .* and you are guest\n {2}try: .*sudo -u root duckctl/);
    }

    const port = grpc.split(":").at(-1) ?? "";
    const socket = await asNobody(`unix:/run/clusterduck/${port}.sock`, ["status"]);
    assert.equal(socket.code, 7);
    assert.match(socket.err, /permission denied\n {2}try: .*sudo/);

    assert.match((await root("nodes", "get", "web", "127.0.0.1:9", "-o", "json")).out, /hush/);
    assert.match((await root("audit", "list")).out, /guest at 127\.0\.0\.1 +refused +setNodeIntent web\/127/);
  },
);

longTest(
  "members of control_group can control another user's coordinator, given only its port",
  async (t) => {
    const problem = await otherUserProblem();
    if (problem !== false) return t.skip(problem);
    const [folder, port, group] = [temporaryFolder(t), await freePort(), 64_321];
    const file = join(folder, "clusterduck.yaml");
    writeFileSync(
      file,
      coordinatorYaml(CLUSTERS, `listen: "127.0.0.1:${port}", http: off, control_group: "${group}"`),
    );
    chownSync(folder, 65_534, 65_534);
    const owner = ["setpriv", "--reuid=65534", "--regid=65534", `--groups=${group}`];
    const program = runProgram("duck-coordinator", ["-c", file], { PATH: process.env["PATH"] }, owner);
    t.after(() => program.kill());
    await program.event(({ event }) => event === "coordinator.started");
    const disable = ["nodes", "disable", "web", "127.0.0.1:9"];
    const by = (...who: string[]) =>
      asNobody(`127.0.0.1:${port}`, disable, {}, ["--reuid=65533", "--clear-groups", ...who]);

    assert.match((await by("--regid=65533")).err, /you are guest/);
    assert.equal((await by(`--regid=${group}`)).code, 0);
    assert.equal(
      (await runDuckctl(["-s", `127.0.0.1:${port}`, ...disable])).code,
      0,
      "root may open it, too",
    );
  },
);

longTest("an agent cannot connect over a port without TLS", async (t) => {
  const { grpc } = await start(t);
  // No Unix socket matches this spelling of 127.0.0.1, so the client uses the TCP port, as any local user can.
  const client = createGrpcClient(AgentService, grpc.replace("127.0.0.1", "[::ffff:127.0.0.1]"));
  t.after(() => client.close());

  const stream = client.call.connect(
    (async function* () {
      yield {};
    })(),
  );

  await assert.rejects(async () => stream[Symbol.asyncIterator]().next(), {
    code: "PERMISSION_DENIED",
    message: /AgentService cannot be called over a port without TLS.*control_group, or configure TLS/,
  });
});

longTest(
  "an older duckctl or agent on the plain port gets an error that says why it is refused and which socket works",
  async (t) => {
    const { grpc } = await start(t);
    // Older versions use grpc-js directly: they neither look for the socket nor send a user name.
    const callAsOlderVersion = (address: string, method: DescMethod) => {
      const client = new Client(address, credentials.createInsecure());
      t.after(() => client.close());
      const same = (bytes: Buffer) => bytes;
      return new Promise<ServiceError | null>((resolve) => {
        client.makeUnaryRequest(methodPath(method), same, same, Buffer.alloc(0), resolve);
      });
    };

    const duckctl = await callAsOlderVersion(grpc, ControlService.method.getConfig);
    const agent = await callAsOlderVersion(grpc, AgentService.method.connect);

    assert.match(duckctl?.details ?? "", /port is read-only without TLS.*older version/);
    const hint = String(duckctl?.metadata.get("duck-hint-bin")[0]);
    const [, socket = ""] = /^Upgrade duckctl, .* --server (unix:\S+)$/.exec(hint) ?? [];
    assert.equal(await callAsOlderVersion(socket, ControlService.method.getConfig), null, hint);
    assert.ok(
      agent?.details.endsWith(`older version. Upgrade it, or connect it to ${socket}`),
      agent?.details,
    );
  },
);

test("a token grants its role on its clusters until it is revoked", async (t) => {
  const { grpc, http, root } = await start(t);
  const created = await root(
    "access",
    "create",
    "phone",
    "--role",
    "operator",
    "--cluster",
    "web",
    "-o",
    "json",
  );
  const { id, token } = JSON.parse(created.out) as { id: string; token: string };
  const holder = (...args: string[]) => runDuckctl(["-s", grpc, "--token", token, ...args]);

  assert.equal((await holder("nodes", "disable", "web", "127.0.0.1:9", "--reason", "too hot")).code, 0);
  assert.equal((await holder("nodes", "disable", "shop", "127.0.0.1:10")).code, 7);
  assert.equal((await holder("config", "show")).code, 7);
  assert.deepEqual((await holder("nodes", "list", "-o", "name")).out, "web/127.0.0.1:9\n");
  assert.doesNotMatch((await holder("status", "-o", "json")).out, /shop/);
  // HTTP also denies access to other clusters and to data that spans all clusters.
  const authorization = `Bearer ${token}`;
  for (const path of [
    "/log",
    ...["events", "history", "nodes", "sd/prometheus"].map((list) => `/${list}?cluster=shop`),
  ])
    assert.equal(
      (await fetch(`http://${http}/api/v1${path}`, { headers: { authorization } })).status,
      403,
      path,
    );
  assert.match(
    (await root("audit", "list")).out,
    /token "phone" .* set node web\/127.0.0.1:9 to disabled +too hot/,
  );
  assert.doesNotMatch((await root("access", "list", "-o", "json")).out, new RegExp(token));

  // The same token signs a browser in, and revoking the token ends that session.
  const json = { "content-type": "application/json" };
  const session = `http://${http}/api/v1/session`;
  const signedIn = await fetch(session, {
    method: "POST",
    headers: json,
    body: JSON.stringify({ code: token }),
  });
  const cookie = signedIn.headers.get("set-cookie") ?? "";
  assert.match(cookie, /^__Host-duck-\w+=.*; Path=\/; Secure; HttpOnly; SameSite=Strict; Max-Age=25\d+$/);
  const roleOf = async () =>
    ((await (await fetch(session, { headers: { cookie } })).json()) as { role: string }).role;
  assert.equal(await roleOf(), "operator");

  const events = await fetch(`http://${http}/api/v1/events`, { headers: { cookie } });
  let isShown: () => void = () => undefined;
  const shown = new Promise<void>((resolve) => (isShown = resolve));
  const following = ["-s", grpc, "--token", token, "events", "-f", "--type", "overlay"];
  const duckctl = runDuckctl(following, { out: () => isShown() });
  await shown;

  assert.equal((await root("access", "revoke", id)).code, 0);
  // Open event streams are closed too, even though no event occurs on them.
  await events.text();
  const { code, err } = await duckctl;
  assert.equal(code, 7);
  assert.match(err, /token "phone" have expired or were revoked/);
  const late = await holder("status");
  assert.equal(late.code, 7);
  assert.match(late.err, /was revoked at/);
  assert.equal(await roleOf(), "guest");
});

longTest(
  "a one-time code signs a browser in to the web UI, and cross-site requests change nothing",
  async (t) => {
    const { http, root } = await start(t);
    const api = `http://${http}/api/v1`;
    const post = (path: string, headers: Record<string, string>, body: object) =>
      fetch(`${api}${path}`, {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify(body),
      });
    const { address } = JSON.parse((await root("dashboard", "-o", "json")).out) as { address: string };
    const { origin, hash } = new URL(address);
    assert.equal(origin, `http://${http}`);
    const code = new URLSearchParams(hash.slice(1)).get("code");
    const signedIn = await post("/session", {}, { code });
    const cookie = signedIn.headers.get("set-cookie") ?? "";
    const disable = "/nodes/web/127.0.0.1:9/disable";

    assert.equal((await post("/session", {}, { code })).status, 401);
    assert.equal((await post(disable, {}, { reason: "" })).status, 403);
    assert.equal((await post(disable, { cookie, origin: "http://127.0.0.1:1" }, {})).status, 403);
    assert.equal((await post(disable, { cookie, "content-type": "text/plain" }, {})).status, 415);
    assert.equal((await fetch(`${api}${disable}`, { headers: { cookie } })).status, 405);
    assert.equal((await post(disable, { cookie, origin }, { reason: "" })).status, 200);
    assert.equal((await fetch(`${api}/log`)).status, 403);
    const log = await fetch(`${api}/log`, { headers: { cookie } });

    assert.equal((await fetch(`${api}/session`, { method: "DELETE", headers: { cookie } })).status, 204);
    assert.equal((await post(disable, { cookie, origin }, { reason: "" })).status, 403);
    // Signing out ends the session's log stream.
    assert.match(await log.text(), /^data: .*"event":"coordinator.started"/m);
    for (let attempt = 0; attempt < 10; attempt++) await post("/session", {}, { code: "guess" });
    assert.equal((await post("/session", {}, { code: "guess" })).status, 429);
    // DNS rebinding: the browser sends a foreign host name that resolves to this address.
    for (const path of ["/", "/metrics", "/api/v1/nodes"])
      assert.equal(await statusWithHost("evil.example", `http://${http}${path}`), 403, path);
    // A refusal is sent before its audit entry is committed, so wait for the last of the entries checked below.
    const auditLog = await until(async () => {
      const { out } = await root("audit", "list");
      return /unknown session at 127\.0\.0\.1 +refused/.test(out) && out;
    }, "the audit log has the ended session");
    assert.match(auditLog, /another website at 127\.0\.0\.1 +refused/);
    assert.match(auditLog, /refused +GET \/api\/v1\/nodes\/web\/127\.0\.0\.1:9\/disable .* use POST/);
    assert.match(
      auditLog,
      /refused +POST \/api\/v1\/nodes\/web\/127\.0\.0\.1:9\/disable .* text\/plain: expected application\/json/,
    );
  },
);

async function statusWithHost(host: string, url: string): Promise<number | undefined> {
  return statusOf(get(url, { headers: { host } }));
}

async function statusOf(request: ClientRequest): Promise<number | undefined> {
  const [response] = (await once(request, "response")) as [IncomingMessage];
  response.resume();
  return response.statusCode;
}

longTest("over TLS a certificate has a role, and a token needs no certificate", async (t) => {
  const tier = await createTlsTier();
  t.after(() => tier.remove());
  const member = await tier.issue("member", "c1");
  const port = await freePort();
  const place = `listen: "0.0.0.0:0", http: "0.0.0.0:${port}", advertise: "127.0.0.1:7400", tls: ${JSON.stringify(member)}`;
  const { grpc } = await startCoordinatorProgram(t, coordinatorYaml(CLUSTERS, place));
  const server = grpc.replace("0.0.0.0", "127.0.0.1");
  const viewer = await tier.issue("client", "alice");
  const grant = { role: "viewer", clusters: ["web"] } as const;
  await tier.replace(viewer, { role: "client", name: "alice", cluster: "test", grant });
  const files = ["--cacert", viewer.ca, "--cert", viewer.cert, "--key", viewer.key];
  const alice = (...args: string[]) => runDuckctl(["-s", server, ...files, ...args]);

  assert.equal((await alice("nodes", "list", "-o", "name")).out, "web/127.0.0.1:9\n");
  const denied = await alice("nodes", "disable", "web", "127.0.0.1:9");
  assert.equal(denied.code, 7);
  assert.match(denied.err, /requires the role operator for cluster "web", and you are viewer for "web"/);

  // HTTP enforces the same roles as gRPC. Metrics require access to all clusters.
  const statusFor = async ({ ca, cert, key }: TlsConfig, path: string): Promise<number | undefined> => {
    const files = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
    return statusOf(getTls({ host: "127.0.0.1", port, path, ...files }));
  };
  const all = await tier.issue("client", "prometheus");
  for (const [files, nodes, metrics] of [
    [viewer, 200, 403],
    [all, 200, 200],
    [member, 401, 200],
    [await tier.issue("member", "c2"), 401, 403],
    [await tier.issue("agent", "a1"), 401, 403],
    [await tier.issue("balancer", "edge"), 401, 403],
  ] as const) {
    assert.equal(await statusFor(files, "/api/v1/nodes"), nodes, files.cert);
    assert.equal(await statusFor(files, "/metrics"), metrics, files.cert);
  }

  const token = (await runDuckctl(["-s", server, "access", "create", "ci", "--role", "operator"])).out.trim();
  const ci = ["-s", server, "--cacert", viewer.ca, "--token"];
  assert.equal((await runDuckctl([...ci, token, "nodes", "disable", "web", "127.0.0.1:9"])).code, 0);
  assert.equal((await runDuckctl([...ci, `${token}x`, "status"])).code, 7);
});

longTest("the stale socket of a killed coordinator does not prevent a restart", async (t) => {
  const port = await freePort();
  const yaml = coordinatorYaml(CLUSTERS, `listen: "127.0.0.1:${port}", http: off`);
  const folder = temporaryFolder(t);
  const first = await startCoordinatorProgram(t, yaml, folder);
  const path = [
    `/run/clusterduck/${port}.sock`,
    join(`/tmp/clusterduck-${process.getuid?.() ?? ""}`, `${port}.sock`),
  ].find((each) => existsSync(each));
  assert.ok(path !== undefined);
  assert.equal(statSync(path).mode & 0o777, 0o600);

  await first.program.kill();
  const silent = await runDuckctl(["-s", first.grpc, "status"]);
  assert.equal(silent.code, 4);
  assert.match(silent.err, /connection refused/);
  await startCoordinatorProgram(t, yaml, folder);

  assert.equal((await runDuckctl(["-s", first.grpc, "nodes", "disable", "web", "127.0.0.1:9"])).code, 0);
  assert.equal((await runDuckctl(["-s", `unix:${path}`, "status"])).code, 0);
});

longTest(
  "the HTTP port presents the public certificate to browsers and the coordinator's own to programs",
  async (t) => {
    const [tier, authority] = [await createTlsTier(), await createTlsTier("public")];
    t.after(() => [tier, authority].forEach((each) => each.remove()));
    const member = await tier.issue("member", "c1");
    const { cert, key } = await authority.issue("member", "page", { hosts: ["duck.example.org"] });
    const port = await freePort();
    const place = `listen: "127.0.0.1:0", http: "0.0.0.0:${port}", tls: ${JSON.stringify(member)}, http_tls: ${JSON.stringify({ cert, key })}`;
    await startCoordinatorProgram(t, coordinatorYaml(CLUSTERS, place));
    const trusts = async (ca: string, servername: string): Promise<boolean> => {
      const socket = connect({ host: "127.0.0.1", port, ca, servername, rejectUnauthorized: false });
      await once(socket, "secureConnect");
      const { authorized } = socket;
      socket.destroy();
      return authorized;
    };

    assert.equal(await trusts(authority.ca, "duck.example.org"), true);
    assert.equal(await trusts(tier.ca, "localhost"), true);
    assert.equal(await trusts(authority.ca, "localhost"), false);
  },
);

longTest("a public certificate with an RSA key is also presented", async (t) => {
  const tier = await createTlsTier();
  t.after(() => tier.remove());
  const [cert, key] = [join(tier.folder, "page.crt"), join(tier.folder, "page.key")];
  const request = [
    "req",
    "-x509",
    "-newkey",
    "rsa:2048",
    "-nodes",
    "-subj",
    "/CN=duck.example.org",
    "-addext",
    "subjectAltName=DNS:duck.example.org",
  ];
  execFileSync(needProgram("openssl"), [...request, "-keyout", key, "-out", cert], { stdio: "ignore" });
  const port = await freePort();
  const place = `listen: "127.0.0.1:0", http: "0.0.0.0:${port}", tls: ${JSON.stringify(await tier.issue("member", "c1"))}, http_tls: ${JSON.stringify({ cert, key })}`;
  await startCoordinatorProgram(t, coordinatorYaml(CLUSTERS, place));

  const socket = connect({
    host: "127.0.0.1",
    port,
    servername: "duck.example.org",
    rejectUnauthorized: false,
  });
  await once(socket, "secureConnect");
  const { subject } = socket.getPeerCertificate();
  socket.destroy();

  assert.equal(subject.CN, "duck.example.org");
});
