/** Tests against a real nginx that it skips a server that fails for it, with and without its applier. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { createNginxApplier } from "../../agent/appliers/nginx/applier.js";
import { systemClock } from "../../common/async/clock.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterSlice, NodeSlice } from "../../coordinator/render/balancer-view.js";
import { renderNginx } from "../../coordinator/render/nginx/render.js";
import { proxyCheckOf } from "../../coordinator/render/proxy-check.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { clusterSlice, nodeSlice, proxyTarget, viewOf } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { startNginx } from "../support/nginx.js";
import { until } from "../support/until.js";

longTest(
  "without its applier, nginx skips a server that drops requests, and bad requests eject no others",
  async (t) => {
    const { applier, modes, send, responses } = await serving(t);
    applier.close?.();

    modes[0] = "dropping";
    const startMs = performance.now();
    let failed = 0;
    for (let sent = 0; sent < 300; sent++) if ((await send("POST", "/")) === "502") failed++;
    // nginx learns only from failed requests, and has to try the server again now and then.
    assert.ok(failed <= 11 + (performance.now() - startMs) / 1_000, `${failed} of 300 requests failed`);

    modes[0] = "healthy";
    await sleep(5_000);
    assert.equal(await responses(), "0 1 2", "a restarted server soon takes its share again");

    for (let sent = 0; sent < 30; sent++) await send("GET", "/drop");
    assert.match(await responses(), /^\d( \d)*$/);
  },
);

longTest("a trickle of requests that every server drops takes no server out", async (t) => {
  const { send, responses } = await serving(t);

  for (let sent = 0; sent < 15; sent++) {
    await send("POST", "/drop");
    await sleep(300);
    assert.equal(await responses(), "0 1 2");
  }
});

longTest("a flood of such requests does not send all traffic to a server that was taken back", async (t) => {
  const { apply, send, responses, settlesOn } = await serving(t);
  await apply([{ place: "out", mayReturn: true }]);
  await settlesOn("0 1 2");

  const rounds = [];
  while (rounds.length < 5) {
    for (let sent = 0; sent < 30; sent++) await send("GET", "/drop");
    rounds.push(await responses());
  }

  // nginx counts in whole seconds, and one may end between the tries of a round's last request.
  assert.ok(rounds.filter((used) => used === "0 1 2").length >= 4, rounds.join());
});

longTest(
  "a reload that has waited for reload_every takes back a server that recovered meanwhile",
  async (t) => {
    const { applier, make, bundle, modes, responses, nginx, path } = await serving(t);
    applier.close?.();
    const paced = make(5_000);
    const failed = { place: "out", mayReturn: true } as const;
    modes[0] = "unavailable";
    await paced.apply(bundle([failed]), t.signal);
    const waiting = paced.apply(bundle([failed, { place: "out" }]), t.signal);
    await until(async () => (await readFile(path, "utf8")).match(/ down;/g).length === 2, "the new file");

    modes[0] = "healthy";

    assert.equal((await waiting).error, "");
    await until(async () => (await nginx.workers()).length === 1, "the old worker's exit");
    assert.equal(await responses(), "0 2");
  },
);

longTest(
  "a failing server is skipped and reported, through updates and a restart without a leader",
  async (t) => {
    const { applier, apply, make, modes, addrs, send, responses, settlesOn, path } = await serving(t);
    const [healthyFile, observed] = [await readFile(path, "utf8"), await applier.observe()];

    modes[0] = "unavailable";
    await settlesOn("1 2");
    assert.deepEqual(await applier.observe(), observed, "a skip is not drift");
    assert.equal((await apply()).method, "unchanged");
    for (let sent = 0; sent < 30; sent++) await send("GET", "/drop");
    assert.match(await responses(), /^\d( \d)*$/, "bad requests do not bring the server back");

    applier.close?.();
    assert.deepEqual((await make().health()).unanswered, [`web/${addrs[0]}`]);
    modes[0] = "healthy";
    modes[1] = "hung";
    await until(
      async () => new RegExp(`${addrs[1]} [^;]* down;`).test(await readFile(path, "utf8")),
      "a mark",
    );
    await settlesOn("0 2");

    modes.fill("unready");
    await settlesOn("0 1 2");
    assert.equal(await readFile(path, "utf8"), healthyFile);
  },
);

longTest(
  "a server that may not return is never added, and the last one in rotation is never skipped",
  async (t) => {
    const { apply, modes, settlesOn } = await serving(t);
    modes[0] = "unready";
    await settlesOn("1 2");

    assert.equal((await apply([{}, { place: "out" }, { place: "draining" }])).error, "");

    await settlesOn("0");
  },
);

for (const algorithm of ["roundrobin", "uri"])
  longTest(
    `a recovered server is taken back without an update, and without the applier as a last resort: ${algorithm}`,
    async (t) => {
      const { applier, apply, modes, stop, responses, settlesOn } = await serving(t, { algorithm });
      modes[0] = "unavailable";
      const outcome = await apply([{ place: "out", mayReturn: true }]);
      assert.deepEqual([outcome.error, outcome.warnings], ["", []]);
      await settlesOn("1 2");

      modes[0] = "healthy";
      await settlesOn("0 1 2");
      assert.equal((await applier.observe()).observedGeneration, outcome.wantedGeneration);
      modes[0] = "unavailable";
      await settlesOn("1 2");
      assert.equal((await applier.observe()).observedGeneration, outcome.wantedGeneration);

      applier.close?.();
      modes[0] = "healthy";
      stop(1);
      stop(2);
      assert.equal(await responses(), "0");
    },
  );

longTest("a server that is drained while nginx rejects the file is no last resort", async (t) => {
  const { apply, modes, stop, settlesOn } = await serving(t);
  modes[0] = "unready";
  await apply([{ place: "out", mayReturn: true }]);

  await apply([{ place: "draining" }], { defaultsOptions: ["nonsense;"] });
  stop(1);
  stop(2);

  await settlesOn("502");
});

longTest("a new primary does not wait for a local skip that reload_every delays", async (t) => {
  const { applier, make, bundle, modes, settlesOn, path } = await serving(t);
  applier.close?.();
  const paced = make(3_600_000);
  await paced.apply(bundle([{ attributes: { weight: 2 } }]), t.signal);
  modes[0] = "unavailable";
  await until(async () => (await readFile(path, "utf8")).includes(" down;"), "a mark");

  const outcome = await paced.apply({ ...bundle([{}, { place: "out" }]), hasNewPrimary: true }, t.signal);

  assert.equal(outcome.error, "");
  await settlesOn("2");
});

longTest("reload_every does not keep nginx on servers that were all replaced, step by step", async (t) => {
  const { applier, make, bundle, responses, settlesOn } = await serving(t);
  applier.close?.();
  const paced = make(3_600_000);
  const out = { place: "out" } as const;
  await paced.apply(bundle([{}, out, out]), t.signal);
  await settlesOn("0");
  const overlapping = paced.apply(bundle([{}, {}, out]), t.signal);
  await sleep(500);
  assert.equal(await responses(), "0", "other changes still wait");

  const replacing = paced.apply(bundle([out, {}, {}]), t.signal);

  await settlesOn("1 2");
  await overlapping;
  assert.equal((await replacing).error, "");

  // The second change arrives while nginx is loading the first.
  const leaving = paced.apply(bundle([{}, out, out]), t.signal);
  await sleep(20);
  await Promise.all([leaving, paced.apply(bundle([out, {}, {}]), t.signal)]);
  await settlesOn("1 2");
});

longTest("the user's backup serves only when all other servers fail", async (t) => {
  const { apply, modes, send, responses, settlesOn } = await serving(t);
  await apply([{}, {}, { attributes: { backup: true } }]);
  await settlesOn("0 1");

  for (let sent = 0; sent < 30; sent++) await send("GET", "/drop");
  assert.equal(await responses(), "0 1");

  modes.fill("unavailable", 0, 2);
  await settlesOn("2");
});

longTest("a rejected change of the algorithm still updates the servers", async (t) => {
  const { apply, settlesOn } = await serving(t, { algorithm: "uri" });

  const outcome = await apply([{ place: "out" }], {
    algorithm: "roundrobin",
    defaultsOptions: ["nonsense;"],
  });

  assert.match(outcome.error, /only its servers are updated/);
  await settlesOn("1 2");
});

for (const [algorithm, type] of [
  ["leastconn", "http"],
  ["uri", "http"],
  ["random", "tcp"],
  ["roundrobin", "tcp"],
] as const) {
  longTest(
    `a mark that outlives the applier leaves the server as a last resort: ${algorithm}, ${type}`,
    async (t) => {
      const { applier, modes, stop, responses, settlesOn } = await serving(t, { algorithm }, type);
      modes[0] = "unavailable";
      await settlesOn("1 2");

      applier.close?.();
      modes[0] = "healthy";
      stop(1);
      stop(2);

      assert.equal(await responses(), "0");
    },
  );
}

/** An `unready` server fails only its check. */
type Mode = "healthy" | "unready" | "unavailable" | "dropping" | "hung";

/** Starts nginx in front of three servers, which respond with their number. */
async function serving(
  t: TestContext,
  settings: Partial<BalancerConfig> = {},
  type: ClusterSlice["type"] = "http",
) {
  needProgram("nginx");
  const folder = await temporaryFolder(t, "duck-nginx-");
  const [path, pidFile, port] = [join(folder, "nginx.conf"), join(folder, "nginx.pid"), await freePort()];
  const { modes, addrs, stop } = await startServers(t);
  const make = (reloadEveryMs = 0) => {
    const target = proxyTarget({
      path,
      reloadEveryMs,
      program: "nginx",
      reload: { kind: "pidFile", path: pidFile },
    });
    const made = createNginxApplier({
      balancer: "front",
      mode: "file",
      target,
      stateDir: folder,
      clock: systemClock,
    });
    atEnd(t, async () => {
      made.close?.();
      await made.observe();
    });
    return made;
  };
  const options = { url: "/health", headers: { Host: "shop.test", "User-Agent": '"; } # $x' } };
  const check = {
    id: "http",
    type: "http",
    options,
    everyMs: 1_000,
    timeoutMs: 1_000,
    fall: 3,
    rise: 2,
  } as const;
  const derived = proxyCheckOf({ type, checks: [check] }, "nginx", []);
  assert.ok(derived);
  const applier = make();
  let index = 0;
  const bundle = (nodes: readonly Partial<NodeSlice>[] = [], changes: Partial<BalancerConfig> = {}) => {
    const frontends = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
    const config = nginxConfig({
      frontends,
      globalOptions: ["worker_processes 1;"],
      ...settings,
      ...changes,
    });
    const slice = clusterSlice(
      addrs.map((addr, at) => nodeSlice(addr, nodes[at])),
      { type, skipsFailing: true, proxyCheck: { ...derived, intervalMs: 100 } },
    );
    const rendering = renderNginx(viewOf(config, [slice]));
    assert.equal(rendering.kind, "rendered");
    const fencing = { term: 1, index: ++index };
    return { ...rendering, kind: "nginx", fencing, isUrgent: true } as const;
  };
  const apply = (...wanted: Parameters<typeof bundle>) => applier.apply(bundle(...wanted), t.signal);
  await apply();
  const nginx = await startNginx({ file: path, pidFile });
  atEnd(t, () => nginx.stop());
  assert.equal((await apply()).error, "");

  const send = (method: string, url: string): Promise<string> =>
    new Promise((resolve) => {
      const signal = AbortSignal.timeout(modes.includes("hung") ? 500 : 30_000);
      request({ host: "127.0.0.1", port, method, path: url, agent: false, signal }, (response) =>
        resolve(String(response.resume().headers["x-server"] ?? response.statusCode)),
      )
        .on("error", () => resolve("error"))
        .end();
    });
  /** The distinct results of POST requests, which nginx does not repeat. */
  const responses = async (): Promise<string> => {
    const seen = new Set<string>();
    for (let sent = 0; sent < 50; sent++) seen.add(await send("POST", `/${sent}`));
    return [...seen].sort().join(" ");
  };
  const settlesOn = (wanted: string) =>
    until(
      async () => (await responses()) === wanted && (await nginx.workers()).length === 1,
      `only ${wanted} respond`,
    );
  return { applier, apply, bundle, make, modes, addrs, stop, send, responses, settlesOn, nginx, path };
}

async function startServers(t: TestContext) {
  const modes: Mode[] = ["healthy", "healthy", "healthy"];
  const servers = modes.map((_, at) =>
    createServer(({ url, socket, headers }, response) => {
      const mode = modes[at];
      const failsCheck = url === "/health" && (mode === "unready" || headers.host !== "shop.test");
      if (mode === "unavailable" || failsCheck) response.writeHead(503).end();
      else if (mode === "dropping" || url === "/drop") socket.destroy();
      else if (mode !== "hung") response.writeHead(200, { "x-server": at, connection: "close" }).end();
    }),
  );
  const stop = (at: number): void => servers[at]?.close().closeAllConnections();
  const addrs: string[] = [];
  for (const [at, server] of servers.entries()) {
    const port = await freePort();
    await once(server.listen(port, "127.0.0.1"), "listening");
    atEnd(t, () => stop(at));
    addrs.push(`127.0.0.1:${port}`);
  }
  return { modes, addrs, stop };
}
