/** The admin and metrics tokens, on three coordinators behind one port, as behind a Service or a forwarded port. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdir } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { test, type TestContext } from "node:test";
import { clusterIdOf } from "../../coordinator/members/joining/bootstrap-protocol.js";
import { newTierFile, writeTierFile } from "../../coordinator/members/tier-file.js";
import { atEnd } from "../support/at-end.js";
import { lastDuckctlOutput } from "../support/duckctl.js";
import { freePort, freePorts } from "../support/free-port.js";
import { COORDINATOR_SECRETS, tokenInstallation } from "../support/token-installation.js";
import { until } from "../support/until.js";

test("token files authenticate at every coordinator behind a Service", async (t) => {
  const { site, http, start, sendTo } = await setUp(t);
  const port = await freePort();
  const coordinators = [0, 1, 2].map(start);
  for (const each of coordinators) await each.event(({ event }) => event === "coordinator.started");
  let backends = http;
  let turn = 0;
  const service = createServer((socket) => {
    pipeline(socket, connect(backends[turn++ % backends.length] ?? 0, "127.0.0.1"), socket, () => undefined);
  });
  await once(service.listen(port, "127.0.0.1"), "listening");
  atEnd(t, () => void service.close());
  const send = sendTo(port);
  const allRespond = (status: number, path: string, headers: Record<string, string>) =>
    until(
      async () =>
        (await Promise.all(backends.map(() => send(path, headers)))).every(
          ({ statusCode }) => statusCode === status,
        ),
      `${path} responds with ${status}`,
    );
  const bearer = (name: string) => ({ authorization: `Bearer ${site.secret(name)}` });
  const signIn = (name: string, host = `localhost:${port}`, origin = `https://${host}`) =>
    send(
      "/api/v1/session",
      { host, origin, "content-type": "application/json" },
      { code: site.secret(name) },
    );
  await allRespond(200, "/api/v1/nodes", bearer("admin-token"));

  let cookie = "";
  for (const host of [`localhost:${port}`, `127.0.0.1:${port}`, "ui.test"]) {
    cookie = (await signIn("admin-token", host)).headers["set-cookie"]?.[0]?.split(";")[0] ?? "";
    await allRespond(200, "/", { host });
    await allRespond(200, "/api/v1/config", { host, cookie });
  }
  await until(
    async () => /admin token.*sign in/.test((await site.duckctl("audit", "list")).out),
    lastDuckctlOutput,
  );

  await t.test("each token has one purpose, and other origins are refused", async () => {
    assert.equal((await signIn("admin-token", "ui.test", "https://other.test")).statusCode, 403);
    for (const name of ["agent-token", "metrics-token"]) {
      assert.equal((await signIn(name)).statusCode, 401);
      await allRespond(401, "/api/v1/nodes", bearer(name));
    }
    for (const headers of [{}, bearer("agent-token")]) await allRespond(401, "/metrics", headers);
  });

  await t.test("a session and its stream last until their token leaves the file", async () => {
    const [old, next] = [bearer("admin-token"), "n".repeat(48)];
    const stream = await send("/api/v1/events", { cookie, accept: "text/event-stream" });
    site.updateSecret({ "admin-token": `${next}\n${site.secret("admin-token")}\n` });
    await allRespond(200, "/api/v1/session", { authorization: `Bearer ${next}` });
    await allRespond(200, "/api/v1/session", { cookie });
    assert.equal(stream.closed, false);

    site.updateSecret({ "admin-token": next });

    for (const headers of [old, { cookie }]) await allRespond(401, "/api/v1/session", headers);
    await until(() => stream.closed, "the stream ends");
  });

  await t.test("the metrics token works without a leader", async () => {
    for (const each of coordinators.slice(1)) await each.kill();
    backends = http.slice(0, 1);
    await allRespond(503, "/readyz", {});

    await allRespond(200, "/metrics", bearer("metrics-token"));
  });
});

test("before the first election, wait does not succeed, and a new session outlasts the election", async (t) => {
  const { site, http, bootstrap, start, sendTo } = await setUp(t);
  // The founders have agreed on the tier, but one alone cannot elect a leader.
  const founders = bootstrap.map((address, at) => ({ id: `c${at}`, address, diskId: `disk${at}` }));
  const tier = { founders, promised: founders, clusterId: clusterIdOf(founders) };
  for (const { id, diskId } of founders) {
    await mkdir(join(site.folder, id));
    await writeTierFile(join(site.folder, id), { ...newTierFile(id), ...tier, diskId });
  }
  await start(0).event(({ event }) => event === "coordinator.started");
  const send = sendTo(http[0] ?? 0);
  const { headers } = await send(
    "/api/v1/session",
    { host: "ui.test", origin: "https://ui.test", "content-type": "application/json" },
    { code: site.secret("admin-token") },
  );
  const cookie = headers["set-cookie"]?.[0]?.split(";")[0] ?? "";
  assert.equal((await send("/api/v1/session", { cookie })).statusCode, 200);
  const early = await site.duckctl("wait", "balancers", "--timeout", "1s");
  assert.equal(early.code, 5, early.err);
  assert.match(early.err, /no configuration yet/);

  start(1);
  await until(
    async () => (await site.duckctl("status", "-o", "json")).out.includes(tier.clusterId),
    lastDuckctlOutput,
  );
  await until(async () => (await send("/readyz", {})).statusCode === 200, "the coordinator is ready");

  assert.equal((await site.duckctl("wait", "balancers")).code, 0);
  assert.equal((await send("/api/v1/session", { cookie })).statusCode, 200);
});

async function setUp(t: TestContext) {
  const [grpc, raft, http] = [await freePorts(3), await freePorts(3), await freePorts(3)];
  const site = await tokenInstallation(t, `127.0.0.1:${grpc[0]}`);
  const bootstrap = raft.map((each) => `127.0.0.1:${each}`);
  const start = (at: number) =>
    site.run("duck-coordinator", {
      coordinator: {
        ...COORDINATOR_SECRETS,
        id: `c${at}`,
        data_dir: `c${at}`,
        listen: grpc[at],
        http: `0.0.0.0:${http[at]}`,
        tls_hosts: "ui.test",
      },
      transports: [{ type: "raft", address: bootstrap[at], bootstrap, passphrase_file: "trust/passphrase" }],
    });
  const sendTo = (port: number) => async (path: string, headers: Record<string, string>, body?: object) => {
    const method = body === undefined ? "GET" : "POST";
    const ca = site.secret("ca.crt");
    const sent = request({ host: "127.0.0.1", port, path, method, headers, ca, agent: false });
    const [response] = (await once(sent.end(JSON.stringify(body)), "response")) as [IncomingMessage];
    return response.on("error", () => undefined).resume();
  };
  return { site, http, bootstrap, start, sendTo };
}
