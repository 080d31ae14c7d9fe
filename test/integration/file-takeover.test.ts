/** Taking over a hand-written file keeps a copy of it, and the proxy's user, group and chroot. */
import assert from "node:assert/strict";
import { chmod, mkdir, readFile, readdir, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { createAppliers } from "../../agent/appliers/registry.js";
import { droppedPrivileges } from "../../agent/appliers/template/applier.js";
import { systemClock } from "../../common/async/clock.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ProxyTargetConfig } from "../../common/config/schema/balancers/proxy-target.js";
import { generationOf } from "../../common/model/generation.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { bundleFixture } from "../support/delivery-fixtures.js";
import { longTest } from "../support/effort.js";
import { envoyConfig } from "../support/envoy-golden.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { fetchText } from "../support/haproxy-fixture.js";
import { clusterSlice, haproxyConfig, nodeSlice, proxyTarget, viewOf } from "../support/haproxy-views.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { renderedText } from "../support/rendered-proxy.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const CONFIGS = { haproxy: haproxyConfig, nginx: nginxConfig, envoy: envoyConfig };
const DEBIAN_HAPROXY =
  "global\n\tchroot /\n\tstats timeout 30s\n\tuser haproxy\n\tgroup haproxy\n\tdaemon\n\ndefaults\n\tmode\thttp\n";

const CASES = [
  ["haproxy", "Debian's layout", DEBIAN_HAPROXY, ["chroot /", "user haproxy", "group haproxy"]],
  [
    "haproxy",
    "numeric IDs after a userlist",
    "userlist a\r\n user bob\r\nglobal\r\n uid 99\r\n gid 99\r\n # user x\r\n",
    ["uid 99", "gid 99"],
  ],
  [
    "haproxy",
    "a conditional",
    'global\n setenv U a\n.if 1\n user "$U"\n.endif\n',
    ["setenv U a", ".if 1", 'user "$U"', ".endif"],
  ],
  [
    "nginx",
    "Debian's layout",
    "user www-data;\nworker_processes auto;\npid /run/x.pid;\nevents {\n}\n",
    ["user www-data;", "pid /run/x.pid;"],
  ],
  ["nginx", "one line", "# user x;\nevents {} http { map $a $b { user 1; } } user 'a'\n b;", ["user a b;"]],
  ["envoy", "a static bootstrap", "static_resources: {}\n", []],
] as const;

for (const [kind, name, original, kept] of CASES) {
  longTest(
    `${kind}, ${name}: the copy and the privileges survive updates and the loss of the file and the state`,
    async (t) => {
      const { folder, path, copy, apply, make } = await takeOver(t, kind, original);

      for (const [round, lost] of ["nothing", "nothing", "state", "proxy.conf"].entries()) {
        await rm(join(folder, lost), { recursive: true, force: true });
        const text = render(kind, `127.0.0.1:${round + 1}`);
        assert.equal((await apply(text)).error, "");
        assert.deepEqual(await keptIn(path), kept);
        assert.equal((await make().observe()).appliedGeneration, generationOf(text));
      }

      assert.equal(await readFile(copy, "utf8"), original);
      assert.equal((await stat(copy)).mode & 0o777, 0o604);
      assert.equal((await readdir(folder)).filter((file) => file.includes("original")).length, 1);
    },
  );
}

test("a line in `global` replaces a kept one, and a second takeover keeps both originals", async (t) => {
  const { path, copy, apply } = await takeOver(t, "haproxy", DEBIAN_HAPROXY);

  await apply(render("haproxy", "127.0.0.1:1", { globalOptions: ["uid 7"] }));
  assert.deepEqual(await keptIn(path), ["chroot /", "group haproxy"]);

  await writeFile(path, "global\n user other\n");
  await apply(render("haproxy", "127.0.0.1:1"));
  assert.deepEqual(await keptIn(path), ["user other"]);
  assert.equal(await readFile(copy, "utf8"), DEBIAN_HAPROXY);
  assert.equal(await readFile(`${copy}.2`, "utf8"), "global\n user other\n");
});

test("a template that drops the original's privileges is a fault until it has them", async (t) => {
  const { copy, apply, make } = await takeOver(t, "template", DEBIAN_HAPROXY);

  await apply("global\n gid 7\nuserlist a\n user bob\n");
  await until(
    async () => String((await make().health()).faults).includes("lacks user, chroot of"),
    "the fault",
  );
  await apply("global\n gid 7\n uid 7\n chroot /\n");

  assert.equal((await make().health()).faults, undefined);
  assert.equal(await readFile(copy, "utf8"), DEBIAN_HAPROXY);
  await assert.rejects(stat(`${copy}.2`));
});

test("a label or a login in a template's original is no privilege", async (t) => {
  const { path, apply } = await takeOver(t, "template", "- labels:\n    group: canary\n    user: ann\n");

  assert.equal((await apply("- targets: []\n")).error, "");

  assert.deepEqual(await droppedPrivileges(path), []);
});

test("an unreadable copy blocks no update", async (t) => {
  const { path, copy, apply } = await takeOver(t, "haproxy", "global\n user a\n");
  await apply(render("haproxy", "127.0.0.1:1"));
  await rm(copy);
  await mkdir(copy);

  assert.equal((await apply(render("haproxy", "127.0.0.1:2"))).error, "");
  assert.deepEqual(await keptIn(path), ["user a"]);
});

test("nginx's user is not repeated if the generated file includes it too", async (t) => {
  const { folder, path, apply } = await takeOver(t, "nginx", "include user.conf;\nevents {}\n");
  await writeFile(join(folder, "user.conf"), "user a;\n");

  await apply(render("nginx", "127.0.0.1:1"));
  assert.deepEqual(await keptIn(path), ["user a;"]);
  await apply(render("nginx", "127.0.0.1:1", { globalOptions: ["include user.conf;"] }));
  assert.deepEqual(await keptIn(path), []);
});

longTest(
  "a takeover that HAProxy rejects leaves the hand-written file and its servers working",
  async (t) => {
    const [web, port] = [await startWebServer(), await freePort()];
    atEnd(t, () => web.stop());
    const original = `listen web\n bind 127.0.0.1:${port}\n server mine ${web.addr}\n`;
    const { folder, path, apply } = await takeOver(t, "haproxy", original);
    const socket = join(folder, "m.sock");
    const haproxy = await startHaproxy({ files: [path], masterSocket: socket });
    atEnd(t, () => haproxy.stop());

    const text = render("haproxy", web.addr, { globalOptions: ["nonsense"] });
    const { error } = await apply(text, { program: "haproxy", reload: { kind: "master", socket } });

    assert.match(error, /nonsense/);
    assert.equal(await fetchText(port), String(web.port));
    assert.equal(await readFile(path, "utf8"), original);
  },
);

async function takeOver(t: TestContext, kind: ProxyType, original: string) {
  const folder = await temporaryFolder(t);
  const path = join(folder, "proxy.conf");
  await writeFile(path, original);
  await chmod(path, 0o604);
  const create = createAppliers({ stateDir: join(folder, "state"), clock: systemClock });
  const make = (changes: Partial<ProxyTargetConfig> = {}) =>
    create({
      kind,
      balancer: "edge",
      mode: "file",
      target: proxyTarget({ path, program: "true", ...changes }),
    });
  /** Uses a new applier each time, as after a restart. */
  const apply = (text: string, changes?: Partial<ProxyTargetConfig>) =>
    make(changes).apply(
      bundleFixture(generationOf(text), { kind, files: [{ role: "config", text }] }),
      t.signal,
    );
  return { folder, path, copy: join(folder, ".proxy.conf.clusterduck-original"), make, apply };
}

function render(kind: keyof typeof CONFIGS, addr: string, changes: Partial<BalancerConfig> = {}): string {
  return renderedText(
    viewOf({ ...CONFIGS[kind]({}), frontends: {}, ...changes }, [clusterSlice([nodeSlice(addr)])]),
  );
}

async function keptIn(path: string): Promise<readonly string[]> {
  const lines = (await readFile(path, "utf8")).split("\n").filter((line) => line.endsWith("original file"));
  return lines.map((line) => line.slice(0, line.lastIndexOf("#")).trim());
}
