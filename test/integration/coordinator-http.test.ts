import assert from "node:assert/strict";
import { once } from "node:events";
import { METHODS } from "node:http";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import { createMetrics } from "../../coordinator/api/http/metrics/metrics.js";
import { GUEST_GRANT } from "../../common/auth/roles.js";
import type { HttpAuth } from "../../coordinator/api/access/http-auth.js";
import { TokenFiles } from "../../coordinator/api/access/token-files.js";
import type { ControlContext } from "../../coordinator/api/context.js";
import { startHttpServer } from "../../coordinator/api/http/server.js";
import type { HttpServerOptions } from "../../coordinator/api/http/server.js";
import { bindService } from "../../common/grpc/service.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { emptyState } from "../../coordinator/state/state.js";
import { parseExposition } from "../support/prometheus-text.js";
import type { MetricFamily } from "../support/prometheus-text.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { longTest } from "../support/effort.js";

let tier: TestTier;

before(async () => {
  tier = await startTestTier({
    withAgent: true,
    yaml: `
clusters:
  web:
    type: tcp
    pass_without_checks: true
    nodes: ["10.0.0.1:80", "unix:/run/a.sock"]
    triggers:
      - {name: note, on: [active], do: [{type: shell, commands: ["true"]}]}
    balancers:
      - {type: haproxy, name: edge, mode: file, path: FOLDER/haproxy.cfg, program: /bin/true, bind: "127.0.0.1:1", reload: none}
`,
  });
  await tier.eventually(["agents", "list"], ({ out }) => /^a1 +connected/m.test(out));
  await tier.duckctl("nodes", "disable", "web", "10.0.0.1:80");
  await tier.eventually(
    ["triggers", "runs", "-o", "json"],
    ({ out }) => (JSON.parse(out) as { outcome: string }[])[0]?.outcome === "succeeded",
  );
});

after(() => tier.stop());

const get = (path: string): Promise<Response> => fetch(`http://${tier.coordinator.httpAddress ?? ""}${path}`);

async function scrape(): Promise<ReadonlyMap<string, MetricFamily>> {
  return parseExposition(await (await get("/metrics")).text());
}

function valueOf(
  families: ReadonlyMap<string, MetricFamily>,
  name: string,
  labels: Record<string, string>,
): number {
  const wanted = Object.entries(labels);
  const found = (families.get(name)?.samples ?? []).filter((sample) =>
    wanted.every(([label, value]) => sample.labels[label] === value),
  );
  assert.equal(found.length, 1, `${name} ${JSON.stringify(labels)}`);
  return found[0]?.value ?? Number.NaN;
}

test("livez returns ok while the process runs", async () => {
  const response = await get("/livez");

  assert.deepEqual([response.status, await response.text()], [200, "ok\n"]);
  assert.match(response.headers.get("content-type") ?? "", /^text\/plain/);
});

test("readyz returns ok, and lists its checks with ?verbose", async () => {
  const plain = await get("/readyz");
  const verbose = await get("/readyz?verbose");

  assert.deepEqual([plain.status, await plain.text()], [200, "ok\n"]);
  assert.match(
    await verbose.text(),
    /^\[\+\]leader: c1 in term \d+\n\[\+\]log: applied \d+ of \d+\n\[\+\]config: revision \d+\nok\n$/,
  );
});

test("readyz is 503 with the reason when there is no leader and no configuration", async (t) => {
  const context = contextWithoutLeader();
  const server = await startHttpServer({ host: "127.0.0.1", port: 0 }, partsOf(context));
  t.after(() => server.close());

  const response = await fetch(`http://${server.address}/readyz`);

  assert.equal(response.status, 503);
  assert.equal(
    await response.text(),
    "[-]leader: none is known in term 3\n[-]log: applied 0 of 5\n[-]config: none yet\nnot ready\n",
  );
});

test("every invalid request gets a problem+json error with the right status code", async () => {
  const http = tier.coordinator.httpAddress ?? "";
  const long = "x".repeat(600);
  const refusals: readonly (readonly [request: string, status: number])[] = [
    ["GET /nothing", 404],
    ["GET /api/v1/nothing", 404],
    ["POST /livez", 404],
    ["GET /%zz", 400],
    ["GET /api/v1/nodes/web/%zz", 400],
    [`GET /api/v1/clusters/${long}`, 404],
    [`GET /${long.repeat(40)}`, 431],
    // The HTTP parser of Node.js 20.19.0 does not know this method.
    ["QUERY /api/v1/nodes", METHODS.includes("QUERY") ? 405 : 400],
    ["POST /api/v1/nothing", 404],
    ["DELETE /api/v1/nodes/web/a:1?x=y", 405],
    ["GET /api/v1/nodes/web/a:1/drain", 405],
    ["HELLO /", 400],
  ];
  for (const [request, status] of refusals) {
    const answer = await sendRaw(http, `${request} HTTP/1.1\r\nhost: ${http}\r\nconnection: close\r\n\r\n`);
    const [head = "", body = ""] = answer.split("\r\n\r\n");
    const what = request.slice(0, 40);
    assert.match(head, new RegExp(`^HTTP/1.1 ${status} `), what);
    assert.match(head, /^content-type: application\/problem\+json/im, what);
    const { title, detail, ...refusal } = JSON.parse(body) as Record<string, unknown>;
    assert.equal(refusal["status"], status, what);
    assert.ok(title !== "Failed" && detail !== "", what);
  }
});

longTest(
  "pipelined requests are answered in order, and release their streams when the connection closes",
  async () => {
    const http = tier.coordinator.httpAddress ?? "";
    const { hostname, port } = new URL(`http://${http}`);
    const pipeline = (...paths: readonly string[]) => {
      const socket = connect(Number(port), hostname).on("error", () => undefined);
      socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nhost: ${http}\r\n\r\n`).join(""));
      return socket;
    };

    // More than the streams that guests may have open.
    for (let count = 0; count < 160; count++) {
      const socket = pipeline("/api/v1/events", "/api/v1/events");
      await once(socket, "data");
      socket.destroy();
    }
    const followers = [pipeline("/api/v1/events"), pipeline("/api/v1/events")];
    const heads = await Promise.all(followers.map((socket) => once(socket, "data")));
    for (const socket of followers) socket.destroy();
    for (const head of heads) assert.match(String(head), /^HTTP\/1.1 200 /);

    const many = pipeline(...Array<string>(5).fill("/api/v1/events")).resume();
    await until(() => many.destroyed, "one with too many has ended");
    let answers = "";
    const two = pipeline("/api/v1/nodes", "/livez").on("data", (data) => (answers += String(data)));
    await until(
      () => /10\.0\.0\.1:80.*\r\n\r\nok\n$/s.test(answers),
      () => answers,
    );
    two.destroy();
  },
);

/** Sends a raw request, because HTTP clients would correct or refuse a malformed one. */
async function sendRaw(address: string, request: string): Promise<string> {
  const { hostname, port } = new URL(`http://${address}`);
  const socket = connect(Number(port), hostname);
  socket.end(request);
  return text(socket);
}

test("metrics can be read by a scraper, and every name has our prefix, a unit or _total, and a help text", async () => {
  const response = await get("/metrics");
  const families = parseExposition(await response.text());

  assert.match(response.headers.get("content-type") ?? "", /^text\/plain; version=0\.0\.4/);
  for (const [name, { type, help }] of families) {
    assert.match(name, /^clusterduck_[a-z0-9_]+$/);
    assert.notEqual(help, "", name);
    if (type === "counter") assert.match(name, /_total$/);
    assert.ok(!/_(ms|milliseconds|minutes)$/.test(name), name);
  }
});

test("metrics follow the state", async () => {
  const families = await scrape();

  assert.equal(valueOf(families, "clusterduck_nodes", { cluster: "web", state: "healthy" }), 2);
  assert.equal(valueOf(families, "clusterduck_nodes", { cluster: "web", state: "down" }), 0);
  assert.equal(valueOf(families, "clusterduck_nodes_active", { cluster: "web" }), 1);
  assert.equal(
    valueOf(families, "clusterduck_node_state", { node: "unix:/run/a.sock", state: "healthy" }),
    1,
  );
  assert.equal(
    valueOf(families, "clusterduck_maintenance_active", { cluster: "web", overlay: "disabled" }),
    1,
  );
  assert.equal(valueOf(families, "clusterduck_raft_has_leader", {}), 1);
  assert.ok(
    valueOf(families, "clusterduck_trigger_runs_total", { trigger: "note", outcome: "succeeded" }) >= 1,
  );
  assert.ok(valueOf(families, "clusterduck_agent_heartbeat_age_seconds", { agent: "a1" }) < 60);
  assert.equal(valueOf(families, "clusterduck_config_last_reload_successful", {}), 1);
});

test("a failed configuration reload shows in the metrics", async () => {
  tier.coordinator.reloadFailed(new Error("test"));

  assert.equal(valueOf(await scrape(), "clusterduck_config_last_reload_successful", {}), 0);
});

test("an address in use fails with a hint that names the setting", async () => {
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  const { port } = taken.address() as AddressInfo;
  const context = contextWithoutLeader();

  await assert.rejects(startHttpServer({ host: "127.0.0.1", port }, partsOf(context)), {
    code: "LISTEN_FAILED",
    message: `Cannot listen on 127.0.0.1:${port} (HTTP): the address is in use`,
    hint: "Set another port with `coordinator: {http: HOST:PORT}`",
  });
  taken.close();
});

function partsOf(context: ControlContext): HttpServerOptions {
  const control = bindService(ControlService, {} as ServiceHandlers<typeof ControlService>);
  const access = { callerOf: () => ({ ...GUEST_GRANT, name: "guest", from: "" }) } as unknown as HttpAuth;
  const metrics = createMetrics(context);
  const tokenFiles = new TokenFiles({}, systemClock, silentLogger);
  return { context, control, access, metrics, tokenFiles, tls: null, publicTls: null };
}

/** The context that the HTTP server sees in a coordinator that has just started and has no leader. */
function contextWithoutLeader(): ControlContext {
  const state = emptyState();
  const context: Partial<ControlContext> = {
    coordinatorId: "c1",
    logTail: silentLogger.tail,
    version: "1",
    log: {
      leadership: () => ({ leaderId: null, isLeader: false, term: 3 }),
      members: () => ["c1"],
      status: () => ({ commitIndex: 5, lastIndex: 5, firstIndex: 1, bytes: 0, members: [] }),
    },
    clock: systemClock,
    replica: {
      state,
      onApplied: () => () => undefined,
      onReplaced: () => () => undefined,
    } as unknown as ControlContext["replica"],
    fleet: { sessions: () => [] } as unknown as ControlContext["fleet"],
    balancers: { balancers: () => [], reload: () => false },
    renderedHistory: { generationsOf: () => null },
    tier: {
      members: () => [],
      missingSummary: () => "",
      noLeaderReport: () => ({ message: "none is known in term 3", hint: "" }),
    } as unknown as ControlContext["tier"],
  };
  return context as ControlContext;
}
