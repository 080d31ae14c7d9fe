/** A real HAProxy with a generated file, and no coordinator that could take a failing server out. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { countDraining } from "../../agent/appliers/haproxy/draining.js";
import { parseStats } from "../../agent/appliers/haproxy/stats.js";
import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { distinctResponses, startHaproxyFixture } from "../support/haproxy-fixture.js";
import { renderDecided } from "../support/rendered-config.js";
import { until } from "../support/until.js";

const FAST = "defaults: [default-server inter 50ms]";
const ROUTED = "routes: [{ path: /api, cluster: web, strip_prefix: true }]";

test("HAProxy skips the servers that fail its check, but never all", async (t) => {
  const { servers, apply, skips, used } = await setUp(t);
  const [a, b, c] = servers;
  await apply({ balancer: FAST });

  for (const [failing, expected] of [
    [[a], [b, c]],
    [[a, b], [c]],
    [servers, servers],
    [[c], [a, b]],
    [[], servers],
  ] as const) {
    await skips(failing);
    assert.deepEqual(await used(), addrsOf(expected));
  }
});

longTest("a skipped server stays skipped through a reload, and a disabled one gets nothing", async (t) => {
  const { servers, apply, skips, used } = await setUp(t);
  const [a, b, c] = servers;
  await apply({ balancer: FAST });
  await skips([a]);

  // No check of the new worker ends during the test.
  a.status = null;
  const check = "{ type: http, url: /health, every: 10m, timeout: 10m }";
  assert.equal((await apply({ check })).method, "reload");
  assert.deepEqual(await used(), addrsOf([b, c]));

  assert.equal((await apply({ check, attributes: ["disabled: true", "disabled: true"] })).method, "runtime");
  assert.deepEqual(await used(), addrsOf([c]));
  await apply({ check });
  assert.deepEqual(await used(), addrsOf(servers), "a return waits for no check");
});

longTest(
  "without an update, HAProxy takes back a server that recovers, but none that is disabled",
  async (t) => {
    const { servers, apply, skips, used } = await setUp(t);
    const [a, b, c] = servers;
    await apply({ balancer: FAST, down: [a], attributes: ["", "", "disabled: true"] });
    await until(async () => (await used()).has(a.addr), "the recovered server gets requests");

    for (const [failing, expected] of [
      [[], [a, b]],
      [[a], [b]],
      [[b], [a]],
      [[a, b], [b]],
    ] as const) {
      await skips(failing);
      assert.deepEqual(await used(), addrsOf(expected));
    }
    assert.equal((await used()).has(c.addr), false);
  },
);

longTest("the coordinators' decisions wait for no check of HAProxy", async (t) => {
  const { servers, apply, used } = await setUp(t);
  const [a, b, c] = servers;
  const balancer = `${FAST}, options: [timeout check 10m]`;
  await apply({ balancer, down: [c] });
  await until(async () => (await used()).has(c.addr), "HAProxy goes by its own checks");
  a.status = null;
  a.checks.clear();
  await until(() => a.checks.size > 0, "a check that never ends");

  assert.equal((await apply({ balancer, down: [a, c] })).method, "runtime");
  assert.deepEqual(await used(), addrsOf([b, c]));
  await apply({ balancer, down: [c] });
  assert.deepEqual(await used(), addrsOf(servers));

  await apply({ balancer, down: [a], attributes: ["disabled: true"] });
  await apply({ balancer, down: [a] });
  assert.deepEqual(await used(), addrsOf([b, c]), "the end of an override is no recovery");
});

longTest("a new HAProxy sends nothing to a failed server before it has checked it", async (t) => {
  const { servers, apply, used } = await setUp(t);
  const [a, b, c] = servers;
  a.status = null;

  await apply({ check: "{ type: http, url: /health, every: 10m, timeout: 10m }", down: [a] });

  assert.deepEqual(await used(), addrsOf([b, c]));
});

longTest(
  "after a reload by the operator, the applier lets a failed server return without an update",
  async (t) => {
    const { applier, masterSocket, servers, apply, stats, used } = await setUp(t);
    const [a, b, c] = servers;
    await apply({ balancer: FAST, down: [a] });

    await queryHaproxy(masterSocket, "reload").catch(() => "");
    await until(
      async () => (await stats().catch(() => "")).match(/,MAINT,/g)?.length === 2,
      "the new worker",
    );
    await until(
      async () => !(await used().catch(() => addrsOf([a]))).has(a.addr),
      "the old worker has stopped",
    );
    assert.deepEqual(await used(), addrsOf([b, c]));

    assert.equal((await applier.observe()).error, "");
    await until(async () => (await used()).has(a.addr), "the recovered server gets requests");
  },
);

longTest("routes, stickiness and drain counts hold while a server is skipped", async (t) => {
  const { servers, apply, skips, port, stats } = await setUp(t);
  const [a, b] = servers;
  const options = "options: [id 77, stick-table type string size 100, stick on url_param(user)]";
  const settings = { balancer: `${FAST}, ${options}`, frontend: ROUTED };
  await apply(settings);
  const request = (path: string, user: number) => fetch(`http://127.0.0.1:${port}/api${path}?user=${user}`);
  const homes: string[] = [];
  for (let user = 0; user < 9; user++) homes.push(await (await request("/", user)).text());

  await skips([a]);

  for (const [user, home] of [...homes.entries()].toSorted(([, x], [, y]) => x.localeCompare(y))) {
    const now = await (await request("/", user)).text();
    assert.ok(home === a.addr ? now !== home : now === home, `${home} became ${now}`);
  }
  const stream = await request("/stream", homes.indexOf(b.addr));
  await apply({ ...settings, attributes: ["", "disabled: true"] });
  assert.deepEqual(countDraining(await stats(), []), { [b.addr]: 1 });
  await stream.body?.cancel();
});

longTest(
  "a TCP connection survives failing checks, and is closed when its server leaves rotation",
  async (t) => {
    const { servers, apply, skips, port, stats } = await setUp(t);
    const [a, b] = servers;
    const balancer = `${FAST}, protocol: tcp`;
    await apply({ balancer });
    await skips([a, b]);
    const stream = await fetch(`http://127.0.0.1:${port}/stream`);
    const closed = assert.rejects(stream.text());

    await skips(servers);
    assert.ok(parseStats(await stats()).some(({ scur }) => scur === "1"));

    await apply({ balancer, attributes: ["", "", "disabled: true"] });
    await closed;
  },
);

longTest("a failed server is checked more often than a working one, so that it returns sooner", async (t) => {
  const { servers, apply, skips, used } = await setUp(t);
  const [a, b] = servers;
  a.status = 503;
  await apply({ down: [a] });

  await until(() => b.checkCount >= 5, "five checks of a working server");

  assert.ok(a.checkCount >= 2 * b.checkCount, `${a.checkCount} checks against ${b.checkCount}`);
  await skips([]);
  assert.deepEqual(await used(), addrsOf(servers));
});

longTest("a backup stands in, and a wrong check does not favour an unchecked server", async (t) => {
  const { servers, apply, skips, used } = await setUp(t);
  const [a, b] = servers;

  await apply({ balancer: FAST, attributes: ["", "backup: true", "disabled: true"] });
  await skips([a]);
  assert.deepEqual(await used(), addrsOf([b]));

  await apply({ balancer: FAST, attributes: ["", "", "check: false"] });
  await skips([a, b]);
  assert.deepEqual(await used(), addrsOf(servers));
});

longTest("HAProxy's check sends the request of the cluster's check, or of the user's lines", async (t) => {
  const { servers, apply } = await setUp(t);
  const [a] = servers;
  const other = await startServer(t);
  const seen = async (server: Server, url: string) => {
    await until(() => server.checks.has(url), `a check of ${url}`);
    return server.checks.get(url);
  };

  await apply({ balancer: FAST });
  assert.equal((await seen(a, "/health"))?.headers.host, a.addr);

  const agent = `a "b" 'c' #d \\e %[src] $f`;
  const headers = JSON.stringify({ Host: "shop.test", "User-Agent": agent });
  const check = `{ type: http, method: HEAD, url: "/health/it's?a=%20$b", port: ${other.port}, headers: ${headers} }`;
  await apply({ balancer: FAST, check });
  const request = await seen(other, "/health/it's?a=%20$b");
  assert.deepEqual(
    [request?.method, request?.headers.host, request?.headers["user-agent"]],
    ["HEAD", "shop.test", agent],
  );

  await apply({ balancer: `${FAST}, options: [option httpchk GET /health/own]`, check });
  await seen(a, "/health/own");
});

longTest("after a rejected file, a removed server gets no traffic through an outdated copy", async (t) => {
  const { servers, apply, skips, used } = await setUp(t);
  const [a, b, c] = servers;
  await apply({ balancer: FAST });
  await skips([a, b]);

  const balancer = "check: false, options: [no-such-keyword]";
  await apply({ balancer, attributes: ["", "", "disabled: true"], error: /only its servers are updated$/ });
  await skips([a, b]);

  assert.equal((await used()).has(c.addr), false);
});

type Server = Awaited<ReturnType<typeof startServer>>;

/** Only its health endpoint fails. With the status null, that endpoint hangs. */
async function startServer(t: TestContext) {
  const state = { status: 200 as number | null, checkCount: 0, checks: new Map<string, IncomingMessage>() };
  const server = createServer((request, response) => {
    const { url = "" } = request;
    if (url.startsWith("/stream")) return void response.write(".");
    if (!url.startsWith("/health")) return void response.end(`127.0.0.1:${request.socket.localPort}`);
    state.checks.set(url, request);
    state.checkCount++;
    if (state.status !== null) response.writeHead(state.status).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  return Object.assign(state, { port, addr: `127.0.0.1:${port}` });
}

function addrsOf(servers: readonly Server[]): ReadonlySet<string> {
  return new Set(servers.map(({ addr }) => addr));
}

async function setUp(t: TestContext) {
  const { applier, front, masterSocket, webs } = await startHaproxyFixture(t, { webs: 1 });
  const servers = await Promise.all([startServer(t), startServer(t), startServer(t)]);
  const stats = () => queryHaproxy(masterSocket, "@1 show stat -1 4 -1");
  const apply = async ({
    balancer = "",
    frontend = "",
    check = "{ type: http, url: /health }",
    attributes = [] as string[],
    down = [] as Server[],
    error = /^$/,
  }) => {
    const nodes = servers.map(({ addr }, at) => `{ addr: "${addr}", ${attributes[at] ?? ""} }`);
    const { files, generation } = renderDecided(
      `type: http, nodes: [${nodes.join()}], health_checks: [${check}]`,
      `slow_start: 0, frontends: { web: { bind: "127.0.0.1:${front.port}", ${frontend} } }, ${balancer}`,
      [...addrsOf(down)],
    );
    const next = front(webs.map(({ addr }) => ({ addr, attributes: {}, place: "in" })));
    const outcome = await applier.apply({ ...next, files, generation }, t.signal);
    assert.match(outcome.error, error);
    assert.deepEqual(outcome.warnings, []);
    return outcome;
  };
  /** Makes exactly these servers fail their check, and waits until HAProxy has noticed. */
  const skips = async (failing: readonly Server[]): Promise<void> => {
    for (const server of servers) server.status = failing.includes(server) ? 503 : 200;
    await until(async () => {
      const down = parseStats(await stats()).filter(({ status }) => status === "DOWN");
      return down.map(({ svname }) => svname).join() === [...addrsOf(failing)].sort().join();
    }, "HAProxy's checks have run");
  };
  return {
    applier,
    masterSocket,
    servers,
    apply,
    skips,
    stats,
    port: front.port,
    used: () => distinctResponses(front.port, 12),
  };
}
