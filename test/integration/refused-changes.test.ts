/** What a real proxy refuses or does not use shows in `duckctl status` until it is solved. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { connect, rootCertificates } from "node:tls";

import { createFailedHostCheck } from "../../agent/appliers/envoy/failed-hosts.js";
import { createCertificateWatch } from "../../agent/appliers/file/faults.js";
import { invalid } from "../../agent/appliers/file/driver.js";
import { interruptedValidation } from "../../agent/appliers/file/user-command.js";
import { excludedServers } from "../../agent/appliers/haproxy/excluded-servers.js";
import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { systemClock } from "../../common/async/clock.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { distinctResponses, startHaproxyFixture } from "../support/haproxy-fixture.js";
import { nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestTier } from "../support/test-tier.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const signal = new AbortController().signal;
const LABELS = `constructor: x, toString: x, toJSON: x, track: stable, namespace: prod, cookie: disabled, comment: "of this host"`;

for (const [kind, proxy] of Object.entries(SERVED_PROXIES)) {
  longTest(
    `${kind}: the status agrees with the proxy on rotation and on a failed renewal, with odd labels and paths`,
    async (t) => {
      needProgram(proxy.program);
      const authority = await createTlsTier();
      const [web, weightless, backup] = await Promise.all([
        startWebServer(),
        startWebServer(),
        startWebServer(),
      ]);
      atEnd(t, () => authority.remove());
      atEnd(t, () => Promise.all([web.stop(), weightless.stop(), backup.stop()]));
      const issue = async (name: string) => {
        const files = await authority.issue("member", name);
        const [cert, key] = [await readFile(files.cert, "utf8"), await readFile(files.key, "utf8")];
        return { cert, key, serial: new X509Certificate(cert).serialNumber };
      };
      const [old, renewed] = [await issue("old"), await issue("renewed")];
      const name = `My "Sites" #1; it's \\n {größe} alpn x${kind === "nginx" ? "" : " $HOME"}`;
      const site = join(await temporaryFolder(t), name, "site.pem");
      await mkdir(dirname(site));
      await writeFile(site, old.cert + old.key);
      const [plain, secure, admin] = [await freePort(), await freePort(), await freePort()];
      const tier = await startTestTier({
        yaml: `
clusters:
  web:
    type: http
    pass_without_checks: true
    nodes:
      - {addr: "${web.addr}", ${LABELS}}
      - {addr: "${weightless.addr}", weight: 0}
      - {addr: "127.0.0.1:1", weight: 0, backup: true}
      - {addr: "${backup.addr}", backup: true}
balancers:
  edge: {${proxy.balancer.replace("PORT", String(admin))}, ${proxy.file && `${proxy.file},`}
    frontends: {sites: {bind: ["127.0.0.1:${plain}", "127.0.0.1:${secure} ssl"], routes: [{path: /, cluster: web}], certificates: [${JSON.stringify(site)}]}}}`,
      });
      atEnd(t, () => tier.stop());
      if (proxy.file !== "")
        await tier.eventually(["balancers", "list"], ({ out }) => out.includes("failed"));
      const running = await proxy.start(tier);
      atEnd(t, () => running.stop());
      const reload = () => tier.duckctl("balancers", "reload", "edge", "--timeout", "1m");
      const servedBy = ({ port }: { port: number }) =>
        until(
          async () => [...(await distinctResponses(plain, 6).catch(() => []))].join() === String(port),
          `only ${port} serves`,
        );
      const statusShows = (pattern: RegExp) => tier.eventually(["status"], ({ out }) => pattern.test(out));
      await succeed(tier, "wait", "balancers", "--timeout", "1m");

      await servedBy(web);
      assert.match(
        await succeed(tier, "nodes", "list"),
        new RegExp(`${weightless.addr} .*draining \\(weight\\)`),
      );
      await succeed(tier, "wait", "nodes", "web");
      assert.equal(
        (await tier.duckctl("wait", "nodes", "web", weightless.addr, "--timeout", "100ms")).code,
        5,
      );
      assert.doesNotMatch((await tier.duckctl("status")).out, /^error/m);

      await writeFile(site, renewed.cert + old.key);
      if (proxy.file !== "") await statusShows(/cannot reload or restart/);
      const refused = await reload();
      assert.equal(refused.code, 1);
      assert.match(refused.err, /failed to reload: .* rejected .*key/i);

      await tier.restart();
      await succeed(tier, "nodes", "drain", "web", web.addr, "--yes");
      // nginx cannot change a server without loading its certificates.
      if (kind !== "nginx") await servedBy(backup);
      await statusShows(/failed: .* rejected /);
      assert.equal(await serialAt(secure), old.serial);

      await writeFile(site, renewed.cert + renewed.key);
      const solved = await reload();
      assert.match(solved.out, /has reloaded/, solved.err);
      await until(async () => (await serialAt(secure)) === renewed.serial, "the renewed certificate");
      await servedBy(backup);
      await tier.eventually(["status"], ({ out }) => !/^error/m.test(out));

      await succeed(tier, "nodes", "drain", "web", backup.addr, "--yes");
      await statusShows(/No nodes in rotation.*weight is 0/);
    },
  );
}

longTest("HAProxy: an omitted server returns without an update once its file exists", async (t) => {
  const { front, path, masterSocket } = await startHaproxyFixture(t, { webs: 1 });
  let skippedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
  const target = proxyTarget({ path, reload: { kind: "master", socket: masterSocket } });
  const applier = createHaproxyApplier({
    balancer: "front",
    mode: "file",
    target,
    stateDir: join(dirname(path), "state"),
    clock,
  });
  const ca = join(dirname(path), "ca.pem");
  await applier.apply(front([nodeSlice("127.0.0.1:1", { attributes: { ssl: true, ca_file: ca } })]), signal);
  const faultsAfterMinute = async () => {
    skippedMs += 60_000;
    const { error, warnings } = await applier.observe();
    assert.equal(error, "");
    return [
      (await applier.health()).faults?.length ?? 0,
      warnings?.filter((each) => each.includes("omitted")),
    ];
  };

  assert.deepEqual(await faultsAfterMinute(), [1, undefined]);
  await writeFile(ca, rootCertificates[0] ?? "");
  assert.deepEqual(await faultsAfterMinute(), [0, []]);
});

longTest(
  "HAProxy: a rejected server is a fault until it works, and a shared file that breaks empties no backend",
  async (t) => {
    const { applier, front, webs, path, make, masterSocket } = await startHaproxyFixture(t, { webs: 1 });
    const authority = await createTlsTier();
    atEnd(t, () => authority.remove());
    const ca = join(dirname(path), "my #ca.pem");
    const secure = nodeSlice("127.0.0.1:1", { attributes: { ssl: true, ca_file: ca } });
    const bundle = front([nodeSlice(webs[0]?.addr ?? ""), secure]);

    await applier.apply(bundle, signal);
    assert.match(String((await applier.health()).faults), /127\.0\.0\.1:1 is omitted.*my #ca\.pem/);
    assert.match((await make().observe()).error, /omits/);

    await writeFile(ca, await readFile((await authority.issue("member", "site")).cert));
    assert.equal((await applier.apply({ ...bundle, mustReload: true }, signal)).error, "");
    assert.equal((await applier.health()).faults, undefined);

    await applier.apply(front([secure]), signal);
    await writeFile(ca, "");
    await queryHaproxy(masterSocket, "reload").catch(() => "");
    await until(
      async () => String((await applier.health()).faults).includes("last reload failed"),
      "the failed reload",
    );
    assert.match(
      (await applier.apply(front([secure], { algorithm: "leastconn" }), signal)).error,
      /rejected/,
    );
    assert.match(await readFile(path, "utf8"), /^ {2}server 127\.0\.0\.1:1 /m);
  },
);

longTest(
  "a reload command that exits with 0 and does nothing stays an error until a reload works",
  async (t) => {
    const { front, webs, path, make, haproxy } = await startHaproxyFixture(t, { webs: 1 });
    const statsSocket = join(dirname(path), "stats.sock");
    const bundle = front(webs.map(({ addr }) => nodeSlice(addr)));
    await make({ statsSocket }).apply(bundle, signal);
    const withCommand = (command: string) =>
      make({ statsSocket, reload: { kind: "command", command, timeoutMs: 5_000 } });

    const { error } = await withCommand("true").apply({ ...bundle, mustReload: true }, signal);

    assert.match(error, /did not start a new worker/);
    const repaired = withCommand(`kill -USR2 ${haproxy.pid}`);
    assert.equal((await repaired.observe()).error, error);
    assert.equal((await repaired.apply(bundle, signal)).method, "reload");
    assert.equal((await repaired.observe()).error, "");
  },
);

test("HAProxy: a server whose name does not resolve is a fault, unless it is out of rotation or has just failed", async (t) => {
  const path = join(await temporaryFolder(t), "haproxy.cfg");
  await writeFile(path, "backend w\n server a a.test:1\n server b b.test:1 disabled\n server c c.test:1\n");
  const stats =
    "# pxname,svname,status,lastchg,\nw,a,MAINT (resolution),20,\nw,b,MAINT (resolution),20,\nw,c,DOWN (agent),2,\n";

  assert.deepEqual(await excludedServers({ run: async () => stats }, path), [
    "HAProxy sends no traffic to w/a: the host name does not resolve",
  ]);
});

test("a certificate that is overwritten in a directory is validated, and a validator's timeout is no fault", async (t) => {
  const [path, folder] = [join(await temporaryFolder(t), "proxy.conf"), await temporaryFolder(t)];
  await writeFile(path, "crt");
  await writeFile(join(folder, "a.pem"), "old");
  const results = [
    interruptedValidation("check", { kind: "timedOut", output: "", durationMs: 1 }, 1),
    invalid("no key"),
  ];
  let nowMs = 0;
  const check = createCertificateWatch(
    { certificates: { filesOf: () => [folder], validate: async () => results.shift() ?? assert.fail() } },
    { target: proxyTarget({ path }), clock: { ...systemClock, monotonicMs: () => (nowMs += 100) } },
  );
  const poll = async () => [await check(), await check(), await check()].flat();

  assert.deepEqual(await poll(), []);
  await writeFile(join(folder, "a.pem"), "renewed");
  assert.match(String(await poll()), /no key/);
});

test("Envoy: a node that only its own check keeps out is reported after 10 s", () => {
  let nowMs = 0;
  const check = createFailedHostCheck({ monotonicMs: () => nowMs });
  const text =
    "w::[::1]:1::health_flags::/failed_active_hc\nw::[::1]:2::health_flags::/failed_active_hc/failed_eds_health\n";

  assert.deepEqual(check(text), []);
  nowMs = 10_000;
  assert.deepEqual(check(text), ["w/[::1]:1"]);
});

async function serialAt(port: number): Promise<string> {
  const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}
