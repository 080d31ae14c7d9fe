/** Tests the applier against a real nginx: every apply method and every failure mode. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { chmod, readFile, rm, stat, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { test, type TestContext } from "node:test";

import type { Applier, Bundle } from "../../agent/appliers/applier.js";
import { createNginxApplier } from "../../agent/appliers/nginx/applier.js";
import { systemClock } from "../../common/async/clock.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ProxyTargetConfig } from "../../common/config/schema/balancers/proxy-target.js";
import type { NodeSlice } from "../../coordinator/render/balancer-view.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { distinctResponses, bundleOf } from "../support/haproxy-fixture.js";
import { nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { needNamespace, needProgram } from "../support/needs.js";
import { SmallDisk } from "../support/small-disk.js";
import { startNginx, temporaryPaths } from "../support/nginx.js";
import type { NginxServer } from "../support/nginx.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

const signal = new AbortController().signal;

test("a change reloads nginx and is verified by its new workers, and the same bundle again changes nothing", async (t) => {
  const { apply, make, nginx, answering, webs } = await serving(t);
  const workers = await nginx.workers();

  const removed = await apply({ out: [0] });

  assert.deepEqual([removed.error, removed.method, removed.warnings], ["", "reload", []]);
  assert.equal(removed.observedGeneration, removed.wantedGeneration);
  assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
  const now = await nginx.workers();
  assert.ok(now.length > 0 && now.every((worker) => !workers.includes(worker)));
  const again = await apply({ out: [0] }, make());
  assert.deepEqual([again.error, again.method], ["", "unchanged"]);
  assert.deepEqual(await nginx.workers(), now);
  assert.deepEqual(await make().observe(), {
    appliedGeneration: removed.wantedGeneration,
    observedGeneration: removed.wantedGeneration,
    error: "",
  });
});

longTest("a paused nginx is reported as unresponsive until it resumes", async (t) => {
  const { make, nginx } = await serving(t);
  const applier = make();
  assert.equal((await applier.health()).silentSinceMs, null);
  const workers = (await nginx.workers()).map(Number);

  for (const pid of workers) process.kill(pid, "SIGSTOP");
  // The kernel delivers SIGSTOP asynchronously.
  await until(async () => (await applier.health()).silentSinceMs !== null, "its silence is seen");

  for (const pid of workers) process.kill(pid, "SIGCONT");
  assert.equal((await applier.health()).silentSinceMs, null);
});

longTest("a configuration that nginx rejects, or a port in use, changes nothing", async (t) => {
  const { apply, nginx, path, port, webs, answering } = await serving(t);
  const before = [await readFile(path, "utf8"), await nginx.workers()];
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  atEnd(t, () => taken.close());
  const { port: takenPort } = taken.address() as { port: number };

  const nonsense = await apply({ changes: { backendOptions: ["nonsense word;"] } });
  const bind = [`127.0.0.1:${port}`, `127.0.0.1:${takenPort}`];
  const busy = await apply({ changes: { frontends: { web: { bind, options: [] } } } });

  assert.equal(nonsense.method, "refused");
  assert.match(
    nonsense.error,
    /nginx rejected the configuration: unknown directive "nonsense" in .*\/nginx\.conf:/,
  );
  assert.match(
    busy.error,
    new RegExp(`Cannot bind 127.0.0.1:${takenPort}: the port is in use by another process`),
  );
  assert.deepEqual([await readFile(path, "utf8"), await nginx.workers()], before);
  assert.equal((await answering()).size, webs.length);
});

test("the file for a new nginx is written while the program it replaces still holds the port", async (t) => {
  const { path, port, make, webs, answering, start } = await createFixture(t);
  const former = createServer().listen(port, "127.0.0.1");
  await once(former, "listening");
  atEnd(t, () => former.close());
  const nodes = webs.map((web) => nodeSlice(web.addr));
  const bundle = bundleOf(configOn(port), nodes);

  const early = await make().apply(bundle, signal);
  const isThere = existsSync(path);
  former.close();
  await once(former, "close");
  await start();
  const late = await make().apply(bundle, signal);

  assert.match(early.error, /nginx is not running: no nginx process matches pid file/);
  assert.ok(isThere, early.error);
  assert.deepEqual([late.error, late.observedGeneration], ["", bundle.generation]);
  assert.equal((await answering()).size, webs.length);
});

longTest("a server leaves the rotation even if nginx rejects the rest of the configuration", async (t) => {
  const { apply, make, path, answering, webs, nginx } = await serving(t);
  const changes = { backendOptions: ["nonsense word;"] };

  const refused = await apply({ out: [0], changes });
  const afterRefusal = await answering();
  const workers = await nginx.workers();
  const again = await apply({ out: [0], changes });
  const sameWorkers = await nginx.workers();
  // /bin/true as the validator accepts the file, so the failure happens in the reload.
  const restored = await apply({ out: [1], changes }, make({ program: "/bin/true" }));
  const afterRestoring = await answering();
  const fixed = await apply({ out: [1] });

  assert.match(
    refused.error,
    /unknown directive "nonsense".*; until this is fixed, .* only its servers are updated/,
  );
  assert.deepEqual(afterRefusal, new Set([String(webs[1]?.port)]));
  assert.deepEqual([again.error, sameWorkers], [refused.error, workers]);
  assert.match(restored.error, /was restored; until this is fixed, .* only its servers are updated/);
  assert.deepEqual(afterRestoring, new Set([String(webs[0]?.port)]));
  assert.deepEqual([fixed.error, fixed.observedGeneration], ["", fixed.wantedGeneration]);
  assert.doesNotMatch(await readFile(path, "utf8"), /nonsense/);
});

longTest(
  "servers are updated in the first file too, which nginx read at its start and never reloaded",
  async (t) => {
    const { make, port, webs, start, answering } = await createFixture(t);
    const nodes = (out: number) =>
      webs.map((web, at) => nodeSlice(web.addr, { place: at === out ? "out" : "in" }));
    await make().apply(bundleOf(configOn(port), nodes(1)), signal);
    await start();

    const invalid = configOn(port, { backendOptions: ["nonsense word;"] });
    const refused = await make().apply(bundleOf(invalid, nodes(0)), signal);

    assert.match(refused.error, /only its servers are updated/);
    assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
  },
);

longTest("an nginx without proxy_half_close gets its TCP frontends without that directive", async (t) => {
  const { make, path, port, webs, start, answering } = await createFixture(t);
  // Rejects the directive as nginx 1.21.3 does.
  const program = `${path}.old`;
  const script = `#!/bin/sh
for file; do :; done
grep -qs '^ *proxy_half_close' -- "$file" || exec nginx "$@"
echo "nginx: [emerg] unknown directive \\"proxy_half_close\\" in $file:1" >&2; exit 1
`;
  await writeFile(program, script, { mode: 0o755 });
  const nodes = webs.map((web) => nodeSlice(web.addr));
  const bundle = bundleOf(configOn(port, { protocol: "tcp" }), nodes);

  const first = await make({ program }).apply(bundle, signal);
  assert.equal(first.appliedGeneration, bundle.generation, first.error);
  await start();
  const applier = make({ program });
  const afterRestart = await applier.apply(bundle, signal);

  assert.deepEqual([afterRestart.error, afterRestart.observedGeneration], ["", bundle.generation]);
  assert.equal((await applier.observe()).observedGeneration, bundle.generation);
  assert.equal((await answering()).size, 2);

  const upgraded = await make().apply(bundle, signal);
  assert.deepEqual([upgraded.error, upgraded.method], ["", "reload"]);
  assert.match(await readFile(path, "utf8"), /^ *proxy_half_close on;$/m);
});

test("a validation that takes longer than validate_timeout is rejected, and the error names the key", async (t) => {
  const { apply, make, path } = await serving(t);
  const program = `${path}.slow`;
  await writeFile(program, '#!/bin/sh\n[ "$1" = -V ] || sleep 600\n', { mode: 0o755 });

  const outcome = await apply(
    { changes: { backendOptions: ["keepalive_requests 7;"] } },
    make({ program, validateTimeoutMs: 100 }),
  );

  assert.match(outcome.error, /timed out after 100ms \(the limit is set by validate_timeout\)/);
});

longTest("a failed reload restores the last good file", async (t) => {
  const { apply, make, path, answering, webs, nginx } = await serving(t);
  const before = await readFile(path, "utf8");
  // /bin/true as the validator accepts the file, so the failure happens in the reload.
  const applier = make({ program: "/bin/true" });

  const outcome = await apply({ changes: { backendOptions: ["nonsense word;"] } }, applier);

  assert.equal(outcome.method, "restored");
  assert.match(outcome.error, /nginx did not start a new worker .*see its log.* was restored/);
  assert.match(nginx.output(), /unknown directive "nonsense"/);
  assert.equal(await readFile(path, "utf8"), before);
  assert.equal((await answering()).size, webs.length);
});

longTest(
  "an applier that was killed between writing and reloading performs the reload after its restart",
  async (t) => {
    const { apply, make, path, answering, webs } = await serving(t);
    const before = await readFile(path, "utf8");

    const written = await apply({ out: [0] }, make({ reload: { kind: "none" } }));
    const stillBoth = await answering();
    const reloaded = await apply({ out: [0] }, make());

    assert.match(written.error, /was written, but nginx has not loaded it/);
    assert.notEqual(await readFile(path, "utf8"), before);
    assert.equal(stillBoth.size, webs.length);
    assert.deepEqual([reloaded.error, reloaded.method], ["", "reload"]);
    assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
  },
);

longTest("when nginx is killed, the new file is written and takes effect at its next start", async (t) => {
  needProgram("nginx");
  const { apply, nginx, path, pidFile, answering, webs } = await serving(t);
  await nginx.crash();

  const away = await apply({ out: [0] });
  const again = await startNginx({ file: path, pidFile });
  atEnd(t, () => again.stop());
  const back = await apply({ out: [0] });

  assert.match(away.error, /nginx is not running: no nginx process matches pid file/);
  assert.equal(away.appliedGeneration, away.wantedGeneration);
  assert.deepEqual([back.error, back.observedGeneration], ["", back.wantedGeneration]);
  assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
});

longTest("a full disk at any step of a change does not stop it, and a warning names the cause", async (t) => {
  needProgram("nginx");
  if (process.getuid?.() !== 0) {
    t.skip("to mount a file system needs root");
    return;
  }
  const disk = new SmallDisk(await temporaryFolder(t), 1);
  disk.mount();
  atEnd(t, () => disk.unmount());
  const { apply, path, answering, webs, make } = await serving(t, disk.path);
  const [both, second] = [webs.map(({ port }) => String(port)), [String(webs[1]?.port)]];
  const { mode } = await stat(path);

  // Each round leaves one more page free. The disk stays full through a restart and further changes.
  for (let pages = 0; pages < 4; pages++) {
    assert.deepEqual((await apply({})).warnings, []);
    await writeFile(join(disk.path, "room"), "x".repeat(4_096 * pages));
    disk.fill();
    await rm(join(disk.path, "room"));
    for (const [step, out] of [[0], [], [0]].entries()) {
      const outcome = await apply({ out }, step === 2 ? make() : undefined);
      disk.fill();

      assert.equal(outcome.error, "");
      assert.deepEqual(await answering(), new Set(out.length > 0 ? second : both));
      execFileSync("nginx", ["-t", "-q", "-c", path]);
      assert.equal((await make().observe()).appliedGeneration, outcome.wantedGeneration);
      assert.equal((await stat(path)).mode, mode);
      if (step > 0) assert.match(String(outcome.warnings), /is full.*free up disk space/);
    }
    disk.free();
  }

  await apply({});
  disk.fill();
  const before = await readFile(path, "utf8");
  const invalid = await apply({ changes: { backendOptions: ["nonsense;"] } });
  const tooLarge = await apply({ changes: { backendOptions: Array(5_000).fill("# a long file") } });
  assert.match(invalid.error, /unknown directive "nonsense"/);
  assert.match(tooLarge.error, /ENOSPC.*free up disk space/);
  assert.equal(await readFile(path, "utf8"), before);
  assert.deepEqual(await answering(), new Set(both));
});

longTest("an update whose reload is left to the next one reports no failure", async (t) => {
  const { apply, make, path, answering, webs } = await serving(t);
  const applier = make({ reloadEveryMs: 2_000 });
  await apply({ out: [1] }, applier);
  const before = await readFile(path, "utf8");

  const waiting = apply({ out: [] }, applier);
  await until(async () => (await readFile(path, "utf8")) !== before, "the file is written");
  const outcomes = await Promise.all([waiting, apply({ out: [] }, applier)]);

  for (const { error, observedGeneration, wantedGeneration } of outcomes)
    assert.deepEqual([error, observedGeneration], ["", wantedGeneration]);
  assert.equal((await answering()).size, webs.length);
});

longTest("a hung validator does not block a later change", async (t) => {
  const { apply, make, folder, answering, webs } = await serving(t);
  const program = join(folder, "hanging-once");
  await writeFile(
    program,
    `#!/bin/sh\ntest -e ${program}.began && exec nginx "$@"\n: > ${program}.began\nexec sleep 1000\n`,
  );
  await chmod(program, 0o755);
  const applier = make({ program });

  const hanging = apply({ out: [1] }, applier);
  await until(() => existsSync(`${program}.began`), "the program begins");
  const later = await apply({ out: [0] }, applier);

  assert.match(
    (await hanging).error,
    /hanging-once" was stopped after more than 5 s because a newer update was waiting/,
  );
  assert.deepEqual([later.error, later.observedGeneration], ["", later.wantedGeneration]);
  assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
});

longTest("an nginx that is killed during a reload restarts with a working file", async (t) => {
  needProgram("nginx");
  const { apply, nginx, path, pidFile, answering, webs } = await serving(t);
  const before = await readFile(path, "utf8");

  const killed = apply({ out: [0] });
  await until(async () => (await readFile(path, "utf8")) !== before, "the new file is there");
  await nginx.crash();
  await killed;
  const again = await startNginx({ file: path, pidFile });
  atEnd(t, () => again.stop());
  assert.ok((await answering()).has(String(webs[1]?.port)));
  const back = await apply({ out: [0] });

  assert.deepEqual([back.error, back.observedGeneration], ["", back.wantedGeneration]);
  assert.deepEqual(await answering(), new Set([String(webs[1]?.port)]));
});

longTest(
  "the lines between the markers in the user's own file are managed, unless the user has edited them",
  async (t) => {
    const { path, pidFile, port, make, webs, answering, start } = await createFixture(t);
    const [first = "", second = ""] = webs.map((web) => web.addr);
    const original = [
      `pid ${pidFile};`,
      "error_log stderr;",
      "events {}",
      "http {",
      temporaryPaths(dirname(path)),
      "  access_log off; # of a person",
      "  upstream web {",
      "    #<servers>",
      `    server ${first};`,
      "    #</servers>",
      "  }",
      `  server { listen 127.0.0.1:${port}; location / { proxy_pass http://web; } }`,
      "}",
      "",
    ].join("\n");
    await writeFile(path, original);
    await start();
    const applier = make({}, "marker");
    const bundle = (...nodes: readonly NodeSlice[]): Bundle =>
      bundleOf(nginxConfig({ mode: "marker" }), nodes);

    const both = await applier.apply(bundle(nodeSlice(first), nodeSlice(second)), signal);
    const answeringBoth = await answering();
    const text = await readFile(path, "utf8");
    await writeFile(path, text.replace(`${first} max_fails=0`, `${first} max_fails=5`));
    const refused = await applier.apply(bundle(nodeSlice(second)), signal);

    assert.deepEqual(
      [both.error, both.method, both.observedGeneration],
      ["", "reload", both.wantedGeneration],
    );
    assert.equal(answeringBoth.size, 2);
    assert.ok(text.startsWith(original.slice(0, original.indexOf("    server "))));
    assert.ok(text.endsWith(original.slice(original.indexOf("    #</servers>"))));
    assert.match(refused.error, /edited by hand/);
    assert.equal((await answering()).size, 2);
  },
);

longTest(
  "bytes outside the markers and the file's ACL survive an update and a rollback, in any encoding",
  async (t) => {
    needProgram("acl");
    const { path, pidFile, port, make, webs, start } = await createFixture(t);
    const [first = "", second = ""] = webs.map((web) => web.addr);
    // Latin-1, UTF-8, a truncated UTF-8 sequence and a byte order mark, with Windows line endings.
    const head = `# \xe4 \xc3\xa4 \xe2\x82 \xef\xbb\xbf\r\npid ${pidFile};\r\nerror_log stderr;\r\nevents {}\r\nhttp {\r\n${temporaryPaths(dirname(path))}\r\naccess_log off;\r\nupstream web {\r\n#<servers>\r\n`;
    const tail = `#</servers>\r\n}\r\nserver { listen 127.0.0.1:${port}; location = /men\xfc { return 204; } }\r\n} # \xff\n`;
    await writeFile(path, `${head}server ${first};\r\n${tail}`, "latin1");
    // An ordinary user's namespace maps only that user's IDs.
    const user = process.getuid?.() || 4711;
    execFileSync("setfacl", ["-m", `u:${user}:rw`, path]);
    await start();
    const bundle = (addr: string): Bundle => bundleOf(nginxConfig({ mode: "marker" }), [nodeSlice(addr)]);

    const updated = await make({}, "marker").apply(bundle(second), signal);
    const written = await readFile(path, "latin1");
    const failing = { kind: "command", command: "false", timeoutMs: 10_000 } as const;
    const rolledBack = await make({ reload: failing }, "marker").apply(bundle(first), signal);

    assert.deepEqual([updated.error, rolledBack.method], ["", "restored"]);
    assert.ok(written.startsWith(head) && written.endsWith(tail) && written.includes(second), written);
    assert.equal(await readFile(path, "latin1"), written);
    assert.match(execFileSync("getfacl", ["-cnp", path]).toString(), new RegExp(`^user:${user}:rw-$`, "m"));
    assert.equal((await fetch(`http://127.0.0.1:${port}/men%FC`)).status, 204);
  },
);

longTest("an include file is validated in place, and is reported if nginx does not include it", async (t) => {
  const { folder, pidFile, port, make, webs, answering, start } = await createFixture(t);
  const [first = "", second = ""] = webs.map((web) => web.addr);
  const main = join(folder, "main.conf");
  const path = join(folder, "upstreams.conf");
  const rest = `pid ${pidFile};\nerror_log stderr;\nevents {}\nhttp {\n  ${temporaryPaths(folder)}\n  access_log off;\n`;
  const listening = `  server { listen 127.0.0.1:${port}; location / { proxy_pass http://web; } }\n`;
  await writeFile(main, `${rest}  upstream web { server ${first}; }\n${listening}}\n`);
  await start(main);
  const target = { path, extraFiles: [main] };
  const config = nginxConfig({ mode: "include" });

  const unread = await make(target, "include").apply(bundleOf(config, [nodeSlice(second)]), signal);
  const notYet = await answering();
  await writeFile(main, `${rest}  include ${folder}/upstreams.con*;\n${listening}}\n`);
  const read = await make(target, "include").apply(bundleOf(config, [nodeSlice(second)]), signal);
  const changed = await answering();
  const options = { ...config, backendOptions: ["nonsense word;"] };
  const refused = await make(target, "include").apply(bundleOf(options, [nodeSlice(first)]), signal);

  assert.match(
    unread.error,
    /nginx does not include ".*upstreams\.conf"; add "include .*upstreams\.conf;" to/,
  );
  assert.deepEqual(notYet, new Set([String(webs[0]?.port)]));
  assert.deepEqual([read.error, read.method, read.observedGeneration], ["", "reload", read.wantedGeneration]);
  assert.deepEqual(changed, new Set([String(webs[1]?.port)]));
  assert.match(refused.error, /unknown directive "nonsense".* was restored/);
  assert.doesNotMatch(await readFile(path, "utf8"), /nonsense/);
});

test("an nginx that was started with another file is reported", async (t) => {
  const { folder, path, pidFile, port, make, webs, start } = await createFixture(t);
  const main = join(folder, "main.conf");
  await writeFile(main, `pid ${pidFile};\nerror_log stderr;\nevents {}\n`);
  await start(main);

  const outcome = await make().apply(
    bundleOf(
      configOn(port),
      webs.map((web) => nodeSlice(web.addr)),
    ),
    signal,
  );

  assert.match(
    outcome.error,
    new RegExp(`nginx was started with "${main}"; start it with "nginx -c ${path}"`),
  );
  assert.equal(outcome.observedGeneration, "");
});

longTest(
  "a server with an unresolvable name is omitted and reported, and the other servers keep working",
  async (t) => {
    needNamespace();
    const { port, webs, make, answering } = await serving(t);
    const nodes = ["nowhere.invalid:80", webs[0]?.addr ?? ""].map((addr) => nodeSlice(addr));
    const bundle = bundleOf(configOn(port), nodes);

    const outcome = await make().apply(bundle, signal);
    const again = await make().apply(bundle, signal);

    assert.deepEqual([outcome.method, outcome.observedGeneration], ["reload", bundle.generation]);
    assert.match(
      outcome.error,
      /nginx is running without nowhere\.invalid:80: host name not found on this host/,
    );
    assert.equal(again.method, "unchanged");
    assert.equal((await make().observe()).error, outcome.error);
    assert.deepEqual(await answering(), new Set([String(webs[0]?.port)]));
  },
);

type Fixture = {
  readonly folder: string;
  readonly path: string;
  readonly pidFile: string;
  readonly port: number;
  readonly webs: readonly WebServer[];
  /** Creates another applier with the same state directory, as after a restart. */
  readonly make: (target?: Partial<ProxyTargetConfig>, mode?: BalancerConfig["mode"]) => Applier;
  readonly start: (file?: string) => Promise<NginxServer>;
  /** Returns the distinct responses that nginx currently gives. */
  readonly answering: () => Promise<ReadonlySet<string>>;
};

/** @param home The folder that clusterduck writes to. Defaults to the test's temporary folder. */
async function createFixture(t: TestContext, home?: string): Promise<Fixture> {
  needProgram("nginx");
  const folder = await temporaryFolder(t, "duck-nginx-");
  const webs = await Promise.all([startWebServer(), startWebServer()]);
  atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
  const path = join(home ?? folder, "nginx.conf");
  const pidFile = join(folder, "nginx.pid");
  const port = await freePort();
  let running: NginxServer | null = null;
  return {
    folder,
    path,
    pidFile,
    port,
    webs,
    make: (changes, mode = "file") =>
      createNginxApplier({
        balancer: "front",
        mode,
        target: proxyTarget({
          path,
          program: "nginx",
          reload: { kind: "pidFile", path: pidFile },
          ...changes,
        }),
        stateDir: join(home ?? folder, "state"),
        clock: systemClock,
      }),
    start: async (file = path) => {
      const nginx = await startNginx({ file, pidFile });
      atEnd(t, () => nginx.stop());
      running = nginx;
      return nginx;
    },
    answering: async () => {
      // A reload counts as verified when the first old worker exits. The other one may take a moment longer.
      await until(async () => ((await running?.workers())?.length ?? 0) <= 2, "the old workers take no more");
      return distinctResponses(port, 12);
    },
  };
}

function configOn(port: number, changes: Partial<BalancerConfig> = {}): BalancerConfig {
  const frontends = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
  return nginxConfig({ frontends, globalOptions: ["worker_processes 2;"], ...changes });
}

/** Starts an nginx that serves a fully generated file. */
async function serving(t: TestContext, home?: string) {
  const fixture = await createFixture(t, home);
  const { port, webs, make, start } = fixture;
  const applier = make();
  const apply = (
    {
      out = [],
      changes = {},
    }: { readonly out?: readonly number[]; readonly changes?: Partial<BalancerConfig> },
    by = applier,
  ) => {
    const nodes = webs.map((web, at) => nodeSlice(web.addr, { place: out.includes(at) ? "out" : "in" }));
    return by.apply(bundleOf(configOn(port, changes), nodes), signal);
  };
  // nginx is not running yet. The file is written, and nginx reads it when it starts.
  const early = await apply({});
  assert.match(early.error, /nginx is not running: no nginx process matches pid file/);
  const nginx = await start();
  const outcome = await apply({});
  // A newly forked process has not yet set its title to "worker process".
  await until(async () => (await nginx.workers()).length === 2, "nginx has its workers");
  assert.deepEqual(
    [outcome.error, outcome.observedGeneration],
    ["", outcome.wantedGeneration],
    nginx.output(),
  );
  return { ...fixture, apply, nginx };
}
