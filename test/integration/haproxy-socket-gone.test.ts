/** HAProxy is running, but the stats socket that clusterduck uses has been deleted. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { readFile, rm, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";

import type { Applier, ApplyOutcome } from "../../agent/appliers/applier.js";
import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { systemClock } from "../../common/async/clock.js";
import type { ProxyTargetConfig, ReloadConfig } from "../../common/config/schema/balancers/proxy-target.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { isOlderThanTwo, startHaproxy, type HaproxyServer } from "../support/haproxy.js";
import { distinctResponses, bundleOf, workerOf } from "../support/haproxy-fixture.js";
import { haproxyConfig, nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { until } from "../support/until.js";
import { startWebServer, type WebServer } from "../support/web-server.js";

const signal = new AbortController().signal;

longTest("the master socket is used when the stats socket has been deleted", async (t) => {
  if (isOlderThanTwo(5)) return t.skip("HAProxy 2.4 recreates its stats socket on a reload");
  const { apply, applier, haproxy, answering, socket, webs } = await withStatsSocket(
    t,
    ({ masterSocket }) => ({
      kind: "master",
      socket: masterSocket,
    }),
  );
  await unlink(socket);
  const worker = await workerOf(haproxy);

  const state = await apply({ down: [0] });
  const sameWorker = await workerOf(haproxy);
  const structure = await apply({ options: ["http-reuse safe"] });

  assert.deepEqual([state.error, state.method, sameWorker], ["", "runtime", worker]);
  assert.deepEqual([structure.error, structure.method], ["", "reload"]);
  assert.equal(structure.observedGeneration, structure.wantedGeneration);
  assert.match(structure.warnings.join(), /s\.sock".* using the master socket until you restart HAProxy/);
  assert.equal((await answering()).size, webs.length);
  assert.equal((await applier.observe()).error, "");
  assert.equal(existsSync(socket), false, "a reload brought it back: the warning is wrong");
});

for (const [name, reload] of [
  [
    "a user's command",
    ({ pid }: Host) => ({ kind: "command", command: `kill -USR2 ${pid()}`, timeoutMs: 5_000 }),
  ],
  ["SIGUSR2 by pid file", ({ pidFile }: Host) => ({ kind: "pidFile", path: pidFile })],
] as const satisfies readonly (readonly [string, (host: Host) => ReloadConfig])[]) {
  longTest(
    `${name} reloads without the stats socket, and HAProxy's processes verify the reload`,
    async (t) => {
      if (isOlderThanTwo(5)) return t.skip("HAProxy 2.4 recreates its stats socket on a reload");
      const { apply, applier, haproxy, answering, path, socket, webs } = await withStatsSocket(t, reload);
      await unlink(socket);

      const removed = await apply({ down: [0] });

      assert.deepEqual([removed.error, removed.method], ["", "reload"]);
      assert.match(
        removed.warnings.join(),
        /s\.sock".*HAProxy is running.* restart HAProxy \(a reload does not/,
      );
      assert.equal(removed.appliedGeneration, removed.wantedGeneration);
      assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
      const worker = await workerOf(haproxy);
      const again = await apply({ down: [0] });
      assert.deepEqual([again.error, again.method], ["", "unchanged"]);
      assert.equal(await workerOf(haproxy), worker);
      assert.equal((await applier.observe()).error, "");

      // A file that passes validation but fails the reload is rolled back without a socket too, and its servers are
      // still updated.
      const refused = await apply({ options: ["nonsense word"] }, { program: "/bin/true" });
      assert.equal(refused.method, "restored");
      assert.doesNotMatch(await readFile(path, "utf8"), /nonsense/);
      assert.equal((await answering()).size, webs.length);

      // Restart HAProxy, as the warning advises.
      await haproxy.crash();
      const restarted = await startHaproxy({ files: [path], masterSocket: haproxy.masterSocket });
      atEnd(t, () => restarted.stop());
      const recovered = await apply({ down: [1] });
      assert.deepEqual([recovered.error, recovered.method, recovered.warnings], ["", "runtime", []]);
      assert.deepEqual(await answering(), new Set([String(webs[0]?.port)]));
    },
  );
}

longTest("a reload that cannot be verified is reported with a hint, and is not repeated", async (t) => {
  if (isOlderThanTwo(5)) return t.skip("HAProxy 2.4 recreates its stats socket on a reload");
  const { haproxy, path, make, bundle, socket } = await withStatsSocket(t, ({ pid }) => ({
    kind: "command",
    command: `kill -USR2 ${pid()}`,
    timeoutMs: 5_000,
  }));
  await unlink(socket);
  // Delete the applier's record of the HAProxy processes it has seen.
  await rm(join(dirname(path), "state", "haproxy"), { recursive: true });
  const forgetful = make();
  const former = await workerOf(haproxy);

  const unverified = await forgetful.apply(bundle({ down: [0] }), signal);
  const worker = await workerAfter(haproxy, former);
  const again = await forgetful.apply(bundle({ down: [0] }), signal);

  assert.match(
    unverified.error,
    /cannot be verified; if HAProxy is running, restart HAProxy \(a reload does not/,
  );
  assert.equal(unverified.appliedGeneration, unverified.wantedGeneration);
  assert.match(await readFile(path, "utf8"), / disabled/);
  assert.equal(again.error, unverified.error);
  assert.equal(await workerOf(haproxy), worker);

  await haproxy.crash();
  const restarted = await startHaproxy({ files: [path], masterSocket: haproxy.masterSocket });
  atEnd(t, () => restarted.stop());
  const recovered = await forgetful.apply(bundle({ down: [0] }), signal);
  assert.deepEqual([recovered.error, recovered.observedGeneration], ["", recovered.wantedGeneration]);
});

type Host = { readonly masterSocket: string; readonly pidFile: string; readonly pid: () => number };
type Wanted = { readonly down?: readonly number[]; readonly options?: readonly string[] };

type WithStatsSocket = {
  readonly apply: (wanted: Wanted, target?: Partial<ProxyTargetConfig>) => Promise<ApplyOutcome>;
  readonly applier: Applier;
  readonly make: (target?: Partial<ProxyTargetConfig>) => Applier;
  readonly bundle: (wanted: Wanted) => ReturnType<typeof bundleOf>;
  readonly haproxy: HaproxyServer;
  readonly path: string;
  readonly socket: string;
  readonly webs: readonly WebServer[];
  readonly answering: () => Promise<ReadonlySet<string>>;
};

/** Starts an HAProxy with two web servers, and waits until it is in sync over its stats socket. */
async function withStatsSocket(
  t: TestContext,
  reloadOf: (host: Host) => ReloadConfig,
): Promise<WithStatsSocket> {
  needProgram("haproxy");
  const dir = await temporaryFolder(t, "duck-ha-");
  const webs = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
  const port = await freePort();
  const path = join(dir, "haproxy.cfg");
  const socket = join(dir, "s.sock");
  const [masterSocket, pidFile] = [join(dir, "m.sock"), join(dir, "pid")];
  let haproxy: HaproxyServer | null = null;
  const host = { masterSocket, pidFile, pid: () => haproxy?.pid ?? 0 };
  const make: WithStatsSocket["make"] = (changes = {}) =>
    createHaproxyApplier({
      balancer: "front",
      mode: "file",
      target: proxyTarget({ path, statsSocket: socket, reload: reloadOf(host), ...changes }),
      stateDir: join(dir, "state"),
      clock: systemClock,
    });
  const bundle: WithStatsSocket["bundle"] = ({ down = [], options = [] }) =>
    bundleOf(
      haproxyConfig({
        frontends: { web: { bind: [`127.0.0.1:${port}`], options: [] } },
        backendOptions: options,
      }),
      webs.map((web, place) => nodeSlice(web.addr, { place: down.includes(place) ? "out" : "in" })),
    );
  await make({ reload: { kind: "none" } }).apply(bundle({}), signal);
  haproxy = await startHaproxy({ files: [path], masterSocket, pidFile });
  const started = haproxy;
  atEnd(t, () => started.stop());
  const applier = make();
  const first = await applier.apply(bundle({}), signal);
  assert.deepEqual([first.error, first.observedGeneration], ["", first.wantedGeneration]);
  return {
    apply: (wanted, changes) =>
      (changes === undefined ? applier : make(changes)).apply(bundle(wanted), signal),
    applier,
    make,
    bundle,
    haproxy,
    path,
    socket,
    webs,
    answering: () => distinctResponses(port, 6),
  };
}

/** Waits for the new worker of a reload in progress, and returns it. */
function workerAfter(haproxy: HaproxyServer, former: string): Promise<string> {
  return until(async () => {
    const worker = await workerOf(haproxy).catch(() => "none");
    return worker !== "none" && worker !== former && worker;
  }, "a new worker");
}
