/** Tests the applier against a real HAProxy: every apply method and every failure mode. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmod, readFile, stat, writeFile } from "node:fs/promises";
import { Agent } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";

import type { Bundle } from "../../agent/appliers/applier.js";
import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { systemClock } from "../../common/async/clock.js";
import type { NodeSlice } from "../../coordinator/render/balancer-view.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import {
  distinctResponses,
  bundleOf,
  fetchText,
  startHaproxyFixture,
  workerOf,
} from "../support/haproxy-fixture.js";
import { haproxyConfig, nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { startWebServer, type WebServer } from "../support/web-server.js";

const signal = new AbortController().signal;

test("a state change reaches HAProxy without a reload, and is also written to the file", async (t) => {
  const { applier, front, webs, haproxy, path } = await startHaproxyFixture(t, { webs: 2 });
  const [first, second] = webs as [WebServer, WebServer];
  const worker = await workerOf(haproxy);

  const outcome = await applier.apply(
    front([nodeSlice(first.addr, { place: "out" }), nodeSlice(second.addr)]),
    signal,
  );

  assert.equal(outcome.error, "");
  assert.equal(outcome.method, "runtime");
  assert.equal(outcome.observedGeneration, outcome.wantedGeneration);
  assert.equal(await workerOf(haproxy), worker);
  assert.deepEqual(await distinctResponses(front.port, 6), new Set([String(second.port)]));
  assert.match(await readFile(path, "utf8"), new RegExp(`server ${first.addr} ${first.addr} disabled`));
  assert.deepEqual(await applier.observe(), {
    appliedGeneration: outcome.wantedGeneration,
    observedGeneration: outcome.wantedGeneration,
    error: "",
  });
});

longTest("mustReload forces a reload even if nothing has changed", async (t) => {
  const { applier, front, webs, haproxy } = await startHaproxyFixture(t, { webs: 1 });
  const worker = await workerOf(haproxy);

  const outcome = await applier.apply(
    { ...front(webs.map((web) => nodeSlice(web.addr))), mustReload: true },
    signal,
  );

  assert.deepEqual([outcome.error, outcome.method], ["", "reload"]);
  assert.notEqual(await workerOf(haproxy), worker);
});

test("a structural change reloads HAProxy and is verified by its generation marker", async (t) => {
  const { applier, front, webs, haproxy } = await startHaproxyFixture(t, { webs: 2 });
  const worker = await workerOf(haproxy);
  const third = await startWebServer();
  atEnd(t, () => third.stop());

  const outcome = await applier.apply(front([...webs, third].map((web) => nodeSlice(web.addr))), signal);

  assert.equal(outcome.error, "");
  assert.equal(outcome.method, "reload");
  assert.equal(outcome.observedGeneration, outcome.wantedGeneration);
  assert.notEqual(await workerOf(haproxy), worker);
  assert.equal((await distinctResponses(front.port, 9)).size, 3);
});

longTest("the same bundle again changes nothing, also after the applier's restart", async (t) => {
  const { front, webs, haproxy, make } = await startHaproxyFixture(t, { webs: 1 });
  const worker = await workerOf(haproxy);

  const outcome = await make().apply(front(webs.map((web) => nodeSlice(web.addr))), signal);

  assert.equal(outcome.method, "unchanged");
  assert.equal(outcome.observedGeneration, outcome.wantedGeneration);
  assert.equal(await workerOf(haproxy), worker);
});

test("a bundle with an older fencing token is refused, also after a restart", async (t) => {
  const { front, make, path } = await startHaproxyFixture(t, { webs: 1 });
  const before = await readFile(path, "utf8");
  const old = { ...front([nodeSlice("127.0.0.1:9")]), fencing: { term: 0, index: 1 } };

  const outcome = await make().apply(old, signal);

  assert.equal(outcome.method, "refused");
  assert.match(outcome.error, /was already applied/);
  assert.equal(await readFile(path, "utf8"), before);
});

longTest("no request fails during 20 reloads under load", async (t) => {
  const { applier, front, webs } = await startHaproxyFixture(t, { webs: 2 });
  const load = startLoad(front.port);
  const times: number[] = [];

  for (let round = 0; round < 20; round++) {
    const options = { backendOptions: [`http-response set-header x-round ${round}`] };
    const outcome = await applier.apply(
      front(
        webs.map((web) => nodeSlice(web.addr)),
        options,
      ),
      signal,
    );
    assert.equal(outcome.method, "reload", outcome.error);
    times.push(outcome.durationMs);
    assert.equal(outcome.error, "");
  }

  const result = await load.end();
  times.sort((a, b) => a - b);
  t.diagnostic(
    `validate, write, reload, prove: median ${times[10]?.toFixed(0)} ms; ${JSON.stringify(result)}`,
  );
  assert.ok(result.fresh > 100, `only ${result.fresh} requests on fresh connections`);
  assert.ok(result.kept > 100, `only ${result.kept} requests on kept connections`);
  assert.deepEqual(result.failures, []);
});

longTest("a port in use is detected before the reload, and the old file stays", async (t) => {
  const { applier, front, webs, path, haproxy } = await startHaproxyFixture(t, { webs: 1 });
  const before = await readFile(path, "utf8");
  const worker = await workerOf(haproxy);
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  atEnd(t, () => taken.close());
  const { port } = taken.address() as { port: number };

  const binds = [`127.0.0.1:${front.port}`, `127.0.0.1:${port}`];
  const outcome = await applier.apply(
    front(
      webs.map((web) => nodeSlice(web.addr)),
      { frontends: { web: { bind: binds, options: [] } } },
    ),
    signal,
  );

  assert.match(
    outcome.error,
    new RegExp(`Cannot bind 127.0.0.1:${port}: the port is in use by another process`),
  );
  assert.equal(await readFile(path, "utf8"), before);
  assert.equal(await workerOf(haproxy), worker);
});

longTest(
  "a port moves from one address to the wildcard and back, although HAProxy itself holds it",
  async (t) => {
    const { applier, front, webs } = await startHaproxyFixture(t, { webs: 1 });
    const nodes = webs.map((web) => nodeSlice(web.addr));

    for (const bind of [`*:${front.port}`, `127.0.0.1:${front.port}`]) {
      const outcome = await applier.apply(
        front(nodes, { frontends: { web: { bind: [bind], options: [] } } }),
        signal,
      );

      assert.deepEqual([outcome.error, outcome.method], ["", "reload"]);
      assert.equal((await distinctResponses(front.port, 1)).size, 1);
    }
  },
);

longTest(
  "a file that HAProxy rejects never replaces the old one, but states and servers are still updated",
  async (t) => {
    const { applier, front, webs, path } = await startHaproxyFixture(t, { webs: 2 });
    const [first, second] = webs as [WebServer, WebServer];
    const before = await readFile(path, "utf8");

    const outcome = await applier.apply(
      front([nodeSlice(first.addr, { place: "out" }), nodeSlice(second.addr)], {
        backendOptions: ["nonsense word"],
      }),
      signal,
    );

    assert.match(outcome.error, /HAProxy rejected the configuration: .*nonsense/);
    assert.equal(outcome.method, "refused");
    assert.equal(
      withoutMarker(await readFile(path, "utf8")),
      withoutMarker(withServerDisabled(before, first)),
    );
    assert.deepEqual(await distinctResponses(front.port, 6), new Set([String(second.port)]));

    const third = await startWebServer();
    atEnd(t, () => third.stop());
    const added = await applier.apply(
      front([nodeSlice(third.addr)], { backendOptions: ["nonsense word"] }),
      signal,
    );

    assert.match(added.error, /nonsense.*; until this is fixed, .* only its servers are updated/);
    assert.deepEqual(await distinctResponses(front.port, 6), new Set([String(third.port)]));
  },
);

longTest("a failed reload restores the last good file, and node states still apply", async (t) => {
  const { front, webs, path, haproxy, make } = await startHaproxyFixture(t, { webs: 2 });
  const [first, second] = webs as [WebServer, WebServer];
  const before = await readFile(path, "utf8");
  // /bin/true as the validator accepts the file, so the failure happens in the reload.
  const applier = make({ program: "/bin/true" });

  const outcome = await applier.apply(
    front([nodeSlice(first.addr, { place: "out" }), nodeSlice(second.addr)], {
      backendOptions: ["nonsense word"],
    }),
    signal,
  );

  assert.equal(outcome.method, "restored");
  assert.match(outcome.error, /failed to reload.* was restored/);
  assert.equal(withoutMarker(await readFile(path, "utf8")), withoutMarker(withServerDisabled(before, first)));
  assert.deepEqual(await distinctResponses(front.port, 6), new Set([String(second.port)]));
  assert.notEqual(await workerOf(haproxy), "none", "the master waits for a good file");
});

longTest("when HAProxy is killed, the new file is written and takes effect at its next start", async (t) => {
  const { applier, front, webs, path, haproxy, masterSocket } = await startHaproxyFixture(t, { webs: 2 });
  const [first, second] = webs as [WebServer, WebServer];
  await haproxy.crash();
  const bundle = front([nodeSlice(first.addr, { place: "out" }), nodeSlice(second.addr)]);

  const away = await applier.apply(bundle, signal);
  const again = await startHaproxy({ files: [path], masterSocket });
  atEnd(t, () => again.stop());
  const back = await applier.apply(bundle, signal);

  assert.match(away.error, /check that HAProxy is running/);
  assert.equal(away.appliedGeneration, bundle.generation);
  assert.equal(away.observedGeneration, "");
  assert.equal(back.error, "");
  assert.equal(back.method, "unchanged");
  assert.equal(back.observedGeneration, bundle.generation);
  assert.deepEqual(await distinctResponses(front.port, 6), new Set([String(second.port)]));
});

longTest("a killed HAProxy is detected through its pid file alone", async (t) => {
  const { front, webs, path, haproxy, masterSocket, make } = await startHaproxyFixture(t, { webs: 2 });
  const pidFile = `${path}.pid`;
  await writeFile(pidFile, `${haproxy.pid}\n`);
  const applier = make({ reload: { kind: "pidFile", path: pidFile } });
  const bundle = front(webs.map((web) => nodeSlice(web.addr)));
  const running = [await applier.apply(bundle, signal), await applier.observe()];

  await haproxy.crash();
  const killed = [await applier.observe(), await applier.apply(bundle, signal)];
  const again = await startHaproxy({ files: [path], masterSocket, pidFile });
  atEnd(t, () => again.stop());
  const back = [await applier.apply(bundle, signal), await applier.observe()];

  assert.deepEqual(
    [...running, ...back].map(({ error }) => error),
    ["", "", "", ""],
  );
  assert.match(
    killed[0]?.error ?? "",
    /^HAProxy is not running: process \d+ \(pid file ".*\.pid"\) has exited$/,
  );
  assert.match(killed[1]?.error ?? "", /Cannot signal HAProxy master process/);
});

longTest("a manual command to HAProxy is detected as drift and reconciled", async (t) => {
  const { applier, front, webs, haproxy } = await startHaproxyFixture(t, { webs: 2 });
  const [first] = webs as [WebServer, WebServer];
  await queryHaproxy(haproxy.masterSocket, `@1 set server web/${first.addr} state maint`);

  const drifted = await applier.observe();
  const reconciled = await applier.apply(front(webs.map((web) => nodeSlice(web.addr))), signal);

  assert.notEqual(drifted.observedGeneration, drifted.appliedGeneration);
  assert.match(drifted.error, /state ready/);
  assert.equal(reconciled.method, "runtime");
  assert.equal((await distinctResponses(front.port, 6)).size, 2);
});

longTest("the file keeps its permissions", async (t) => {
  const { applier, front, webs, path } = await startHaproxyFixture(t, { webs: 1 });
  await chmod(path, 0o604);

  const outcome = await applier.apply(
    front(webs.map((web) => nodeSlice(web.addr, { place: "draining" }))),
    signal,
  );

  assert.equal(outcome.error, "");
  assert.equal((await stat(path)).mode & 0o777, 0o604);
});

longTest(
  "a marker block in the user's own file is applied through the stats socket and a reload command",
  async (t) => {
    needProgram("haproxy");
    const dir = await temporaryFolder(t, "duck-ha-");
    const [first, second] = [await startWebServer(), await startWebServer()];
    atEnd(t, () => Promise.all([first.stop(), second.stop()]));
    const port = await freePort();
    const path = join(dir, "user.cfg");
    const masterSocket = join(dir, "m.sock");
    const statsSocket = join(dir, "s.sock");
    const original = [
      "global",
      `  stats socket ${statsSocket} level admin`,
      "defaults",
      "  mode http",
      "  timeout connect 1s\r",
      "  timeout client 10s",
      "  timeout server 10s",
      "listen mine # of a person",
      `  bind 127.0.0.1:${port}`,
      "    #<servers>",
      `    server old 127.0.0.1:${first.port}`,
      "    #</servers>",
      "  # the end",
      "",
    ].join("\n");
    await writeFile(path, original);
    const haproxy = await startHaproxy({ files: [path], masterSocket, pidFile: join(dir, "pid") });
    atEnd(t, () => haproxy.stop());
    const applier = createHaproxyApplier({
      balancer: "front",
      mode: "marker",
      target: proxyTarget({
        path,
        statsSocket,
        reload: { kind: "command", command: `kill -USR2 ${haproxy.pid}`, timeoutMs: 5_000 },
      }),
      stateDir: join(dir, "state"),
      clock: systemClock,
    });
    const bundle = (nodes: readonly NodeSlice[]): Bundle =>
      bundleOf(haproxyConfig({ mode: "marker" }), nodes);

    const taken = await applier.apply(bundle([nodeSlice(first.addr), nodeSlice(second.addr)]), signal);
    assert.equal(taken.error, "");
    assert.equal(taken.method, "reload");
    assert.equal(taken.observedGeneration, taken.wantedGeneration);
    assert.equal((await distinctResponses(port, 6)).size, 2);

    const removed = await applier.apply(
      bundle([nodeSlice(first.addr, { place: "out" }), nodeSlice(second.addr)]),
      signal,
    );
    assert.equal(removed.method, "runtime");
    assert.equal(removed.observedGeneration, removed.wantedGeneration);
    assert.deepEqual(await distinctResponses(port, 6), new Set([String(second.port)]));
    const text = await readFile(path, "utf8");
    const [before, after] = original.split(/ {4}#<servers>\n[^]* {4}#<\/servers>\n/);
    assert.ok(
      text.startsWith(`${before}    #<servers>\n    # clusterduck generation ${removed.wantedGeneration}`),
    );
    assert.ok(text.endsWith(`    #</servers>\n${after}`));

    // The user breaks the file outside the block. The file is not replaced, and states still change.
    const broken = text.replace("# the end", "nonsense");
    await writeFile(path, broken);
    const kept = await applier.apply(
      bundle([nodeSlice(first.addr), nodeSlice(second.addr, { place: "out" })]),
      signal,
    );
    assert.match(kept.error, /HAProxy rejected the configuration: .*nonsense/);
    assert.equal(await readFile(path, "utf8"), broken);
    assert.deepEqual(await distinctResponses(port, 6), new Set([String(first.port)]));

    // The user edits inside the block.
    const edited = text.replace(" disabled", "");
    await writeFile(path, edited);
    const refused = await applier.apply(bundle([nodeSlice(second.addr)]), signal);
    assert.match(refused.error, /edited by hand/);
    assert.equal(await readFile(path, "utf8"), edited);
  },
);

longTest(
  "a file rendered for many hosts gets this host's stats socket, so that states change without a reload",
  async (t) => {
    needProgram("haproxy");
    const dir = await temporaryFolder(t, "duck-ha-");
    const web = await startWebServer();
    atEnd(t, () => web.stop());
    const port = await freePort();
    const path = join(dir, "haproxy.cfg");
    const pidFile = join(dir, "pid");
    const target = proxyTarget({
      path,
      statsSocket: join(dir, "s.sock"),
      reload: { kind: "pidFile", path: pidFile },
    });
    const applier = createHaproxyApplier({
      balancer: "front",
      mode: "file",
      target,
      stateDir: join(dir, "state"),
      clock: systemClock,
    });
    const config = haproxyConfig({
      deliver: "agents",
      frontends: { web: { bind: [`127.0.0.1:${port}`], options: [] } },
    });
    await applier.apply(bundleOf(config, [nodeSlice(web.addr)]), signal);
    const haproxy = await startHaproxy({ files: [path], masterSocket: join(dir, "m.sock"), pidFile });
    atEnd(t, () => haproxy.stop());
    const worker = await workerOf(haproxy);

    const outcome = await applier.apply(bundleOf(config, [nodeSlice(web.addr, { place: "out" })]), signal);

    assert.deepEqual([outcome.error, outcome.method], ["", "runtime"]);
    assert.equal(outcome.observedGeneration, outcome.wantedGeneration);
    assert.equal(await workerOf(haproxy), worker);
    assert.deepEqual(await applier.observe(), {
      appliedGeneration: outcome.wantedGeneration,
      observedGeneration: outcome.wantedGeneration,
      error: "",
    });
  },
);

longTest(
  "with reload: none, the error asks for a manual reload until HAProxy has loaded the file",
  async (t) => {
    const { front, webs, haproxy, make } = await startHaproxyFixture(t, { webs: 1 });
    const applier = make({
      reload: { kind: "none" },
      statsSocket: haproxy.masterSocket.replace("m.sock", "s.sock"),
    });
    const bundle = front(
      webs.map((web) => nodeSlice(web.addr)),
      { backendOptions: ["http-reuse safe"] },
    );

    const unloaded = await applier.apply(bundle, signal);
    await queryHaproxy(haproxy.masterSocket, "reload");
    const deadlineMs = performance.now() + 5_000;
    let after = await applier.apply(bundle, signal);
    while (after.error !== "" && performance.now() < deadlineMs) after = await applier.apply(bundle, signal);

    assert.match(
      unloaded.error,
      /HAProxy has not loaded it .*; reload HAProxy manually, because "reload" is set to none/,
    );
    assert.deepEqual([after.error, after.observedGeneration], ["", after.wantedGeneration]);
  },
);

longTest(
  "an include file is loaded with the user's own file, and reloaded with SIGUSR2 through the pid file",
  async (t) => {
    needProgram("haproxy");
    const dir = await temporaryFolder(t, "duck-ha-");
    const web = await startWebServer();
    atEnd(t, () => web.stop());
    const port = await freePort();
    const main = join(dir, "main.cfg");
    const path = join(dir, "backends.cfg");
    const statsSocket = join(dir, "s.sock");
    await writeFile(
      main,
      [
        "global",
        `  stats socket ${statsSocket} level admin`,
        "defaults",
        "  mode http",
        "  timeout connect 1s",
        "  timeout client 10s",
        "  timeout server 10s",
        "frontend user",
        `  bind 127.0.0.1:${port}`,
        "  use_backend web",
        "",
      ].join("\n"),
    );
    const pidFile = join(dir, "pid");
    const config = haproxyConfig({ mode: "include" });
    const options = {
      balancer: "front",
      mode: "include" as const,
      stateDir: join(dir, "state"),
      clock: systemClock,
    };
    const target = proxyTarget({
      path,
      extraFiles: [main],
      statsSocket,
      reload: { kind: "pidFile", path: pidFile },
    });

    const early = await createHaproxyApplier({ ...options, target }).apply(
      bundleOf(config, [nodeSlice(web.addr, { place: "out" })]),
      signal,
    );
    const haproxy = await startHaproxy({ files: [main, path], masterSocket: join(dir, "m.sock"), pidFile });
    atEnd(t, () => haproxy.stop());
    const backup = nodeSlice(web.addr, { attributes: { weight: 5, backup: true } });
    const outcome = await createHaproxyApplier({ ...options, target }).apply(
      bundleOf(config, [backup]),
      signal,
    );

    assert.match(early.error, /check that HAProxy is running/);
    assert.equal(outcome.error, "");
    assert.equal(outcome.method, "reload");
    assert.equal(outcome.observedGeneration, outcome.wantedGeneration);
    assert.deepEqual(await distinctResponses(port, 2), new Set([String(web.port)]));
  },
);

function withServerDisabled(text: string, { addr }: WebServer): string {
  return text.replace(`server ${addr} ${addr}`, (line) => `${line} disabled`);
}

/** Removes the generation marker, which differs for every rendered text. */
function withoutMarker(text: string): string {
  return text.replace(/setenv CD_GEN .*/, "");
}

/** Sends sequential requests on new connections and on keep-alive connections, until `end` is called. */
function startLoad(port: number): {
  end(): Promise<{ fresh: number; kept: number; failures: readonly string[] }>;
} {
  const agent = new Agent({ keepAlive: true, maxSockets: 2 });
  const failures: string[] = [];
  const counts = { fresh: 0, kept: 0 };
  let isRunning = true;
  const run = async (kind: "fresh" | "kept"): Promise<void> => {
    while (isRunning) {
      try {
        await fetchText(port, kind === "kept" ? agent : undefined);
        counts[kind]++;
      } catch (thrown) {
        failures.push(`${kind}: ${String(thrown)}`);
      }
      // Yields the CPU to HAProxy, which runs on the same cores.
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
  };
  const loops = Promise.all([run("fresh"), run("fresh"), run("kept"), run("kept")]);
  return {
    end: async () => {
      isRunning = false;
      await loops;
      agent.destroy();
      return { ...counts, failures };
    },
  };
}
