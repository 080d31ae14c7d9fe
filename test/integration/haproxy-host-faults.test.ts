/** Delivery to HAProxy when its files, disk or program are broken or misconfigured. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { appendFile, chmod, copyFile, mkdir, readFile, rm, rmdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";

import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { systemClock } from "../../common/async/clock.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { haproxyConfig, nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { bundleOf, distinctResponses, startHaproxyFixture } from "../support/haproxy-fixture.js";
import { SmallDisk } from "../support/small-disk.js";
import { until } from "../support/until.js";

const signal = new AbortController().signal;

longTest("a directory at the file's path is reported, and a dead server is still taken out", async (t) => {
  const { applier, front, webs, path } = await startHaproxyFixture(t, { webs: 2 });
  const [dead = "", alive = ""] = webs.map((web) => web.addr);
  await rm(path);
  await mkdir(path);

  const bundle = front([nodeSlice(dead, { place: "out" }), nodeSlice(alive)]);
  const refused = await applier.apply(bundle, signal);

  assert.match(
    refused.error,
    /Cannot read ".*haproxy\.cfg": .*the path is a directory, give the path of a file/,
  );
  assert.deepEqual(await distinctResponses(front.port, 4), new Set([String(webs[1]?.port)]));
  await rmdir(path);
  const recovered = await applier.apply(bundle, signal);
  assert.deepEqual([recovered.error, recovered.observedGeneration], ["", bundle.generation]);
});

longTest(
  "a dead server is taken out although the file outgrows a full disk, and the file is updated when space is available",
  async (t) => {
    if (process.getuid?.() !== 0) {
      t.skip("to mount a file system needs root");
      return;
    }
    const disk = new SmallDisk(await temporaryFolder(t), 1);
    disk.mount();
    atEnd(t, () => disk.unmount());
    const { applier, front, webs, path } = await startHaproxyFixture(t, { webs: 2, home: disk.path });
    const [dead = "", alive = ""] = webs.map((web) => web.addr);
    const before = await readFile(path, "utf8");

    disk.fill();
    const backendOptions = Array<string>(2_000).fill("# larger than the reserved space");
    const bundle = front([nodeSlice(dead, { place: "out" }), nodeSlice(alive)], { backendOptions });
    const refused = await applier.apply(bundle, signal);
    const whileFull = await readFile(path, "utf8");
    const answered = await distinctResponses(front.port, 4);
    disk.free();
    const recovered = await applier.apply(bundle, signal);

    assert.match(refused.error, /Cannot write ".*haproxy\.cfg": ENOSPC.*free up disk space/);
    assert.equal(whileFull, before);
    assert.deepEqual(answered, new Set([String(webs[1]?.port)]));
    assert.deepEqual([recovered.error, recovered.observedGeneration], ["", bundle.generation]);
  },
);

for (const mode of ["file", "marker"] as const) {
  longTest(`all servers are replaced on a full disk, in ${mode} mode`, async (t) => {
    if (process.getuid?.() !== 0) {
      t.skip("to mount a file system needs root");
      return;
    }
    const disk = new SmallDisk(await temporaryFolder(t), 1);
    disk.mount();
    atEnd(t, () => disk.unmount());
    const { front, webs, path, masterSocket } = await startHaproxyFixture(t, { webs: 3, home: disk.path });
    const target = proxyTarget({ path, reload: { kind: "master", socket: masterSocket } });
    const stateDir = join(disk.path, "state");
    const start = () =>
      createHaproxyApplier({ balancer: "front", mode, target, stateDir, clock: systemClock });
    let applier = start();
    const switchTo = async (index: number): Promise<string> => {
      const { addr, port } = webs[index] ?? assert.fail();
      const nodes = [nodeSlice(addr)];
      const bundle = mode === "file" ? front(nodes) : bundleOf(haproxyConfig({ mode }), nodes);
      const { error, warnings } = await applier.apply(bundle, signal);
      assert.deepEqual(await distinctResponses(front.port, 4), new Set([String(port)]));
      const seen = await applier.observe();
      assert.deepEqual([error, seen.error, seen.observedGeneration], ["", "", bundle.generation]);
      return String(warnings);
    };
    if (mode === "marker")
      await writeFile(
        path,
        `listen mine\n  mode http\n  bind 127.0.0.1:${front.port}\n  #<servers>\n  #</servers>\n`,
      );
    await switchTo(0);
    const before = await readFile(path, "utf8");

    for (const [step, index] of [1, 2, 0, 1].entries()) {
      disk.fill();
      if (step === 2) applier = start();
      assert.match(await switchTo(index), /is full.*free up disk space/);
    }
    disk.free();
    const appended = mode === "marker" ? "  maxconn 100\n" : "";
    await appendFile(path, appended);

    assert.doesNotMatch(await switchTo(0), /is full/);
    assert.equal(await readFile(path, "utf8"), before + appended);
  });
}

longTest("only the servers with an attribute that HAProxy rejects are omitted", async (t) => {
  const { applier, front, webs, path } = await startHaproxyFixture(t, { webs: 2 });
  const [good = "", other = ""] = webs.map((web) => web.addr);
  const missing = join(dirname(path), "missing.pem");
  const wrong = [
    nodeSlice("10.0.0.1:80", { attributes: { ssl: true, "ca-file": missing } }),
    nodeSlice("10.0.0.2:80", { attributes: { track: "nobody/x" }, place: "out" }),
    // HAProxy reports this error without a line number.
    nodeSlice("10.0.0.3:80", { attributes: { resolvers: "nobody" } }),
  ];

  const bundle = front([nodeSlice(good), ...wrong]);
  const outcome = await applier.apply(bundle, signal);

  assert.deepEqual([outcome.error, outcome.observedGeneration], ["", bundle.generation]);
  assert.match(
    outcome.warnings.join("\n"),
    /server 10\.0\.0\.1:80 is omitted because HAProxy rejected it: .*missing\.pem/,
  );
  assert.deepEqual(await distinctResponses(front.port, 4), new Set([String(webs[0]?.port)]));
  const seen = await applier.observe();
  assert.deepEqual([seen.appliedGeneration, seen.error], [bundle.generation, ""]);

  const next = front([nodeSlice(other), ...wrong]);
  const again = await applier.apply(next, signal);
  assert.deepEqual([again.error, again.observedGeneration], ["", next.generation]);
  assert.deepEqual(await distinctResponses(front.port, 4), new Set([String(webs[1]?.port)]));
});

longTest("a program that is not HAProxy is reported with its output, and the old file stays", async (t) => {
  const { front, webs, path, make } = await startHaproxyFixture(t, { webs: 1 });
  const before = await readFile(path, "utf8");
  const program = join(dirname(path), "other");
  await writeFile(program, "#!/bin/sh\necho what is this\nexit 127\n");
  await chmod(program, 0o755);

  const refused = await make({ program }).apply(
    front(
      webs.map((web) => nodeSlice(web.addr)),
      { backendOptions: ["http-reuse safe"] },
    ),
    signal,
  );

  assert.match(
    refused.error,
    /other -c" exited with code 127 .*what is this; check that "program" points to HAProxy/,
  );
  assert.equal(await readFile(path, "utf8"), before);
});

longTest(
  "a second applier for the same file is refused until the first one's claim has expired",
  async (t) => {
    const { front, webs, path, make } = await startHaproxyFixture(t, { webs: 1 });
    const before = await readFile(path, "utf8");
    let wallMs = Date.now();
    const rival = createHaproxyApplier({
      balancer: "front",
      mode: "file",
      target: proxyTarget({ path, reload: { kind: "master", socket: join(dirname(path), "m.sock") } }),
      stateDir: join(dirname(path), "of-the-rival"),
      clock: { ...systemClock, wallMs: () => wallMs },
    });
    const other = () =>
      front(
        webs.map((web) => nodeSlice(web.addr)),
        { backendOptions: ["http-reuse safe"] },
      );

    const refused = await rival.apply(other(), signal);
    const still = await make().apply(front(webs.map((web) => nodeSlice(web.addr))), signal);
    wallMs += 61_000;
    const takenOver = await rival.apply(other(), signal);

    assert.match(
      refused.error,
      new RegExp(
        `process ${process.pid} \\(state directory ".*state"\\) already manages it; stop one of the two`,
      ),
    );
    assert.deepEqual([still.error, still.method], ["", "unchanged"]);
    assert.equal(takenOver.error, "");
    assert.notEqual(await readFile(path, "utf8"), before);
    assert.deepEqual(await distinctResponses(front.port, 2), new Set([String(webs[0]?.port)]));
  },
);

longTest("a hung validator does not block a later update that takes a dead server out", async (t) => {
  const { front, webs, path, make } = await startHaproxyFixture(t, { webs: 2 });
  const [dead = "", alive = ""] = webs.map((web) => web.addr);
  const program = join(dirname(path), "hanging");
  await writeFile(program, `#!/bin/sh\n: > ${program}.began\nexec sleep 1000\n`);
  await chmod(program, 0o755);
  const applier = make({ program });
  const hanging = applier.apply(
    front([nodeSlice(dead), nodeSlice(alive)], { backendOptions: ["http-reuse safe"] }),
    signal,
  );
  await until(() => existsSync(`${program}.began`), "the program begins");
  const stop = new AbortController();

  const later = applier.apply(front([nodeSlice(dead, { place: "out" }), nodeSlice(alive)]), stop.signal);
  const refused = await hanging;
  await until(async () => (await distinctResponses(front.port, 4)).size === 1, "one server answers");
  stop.abort();
  await later;

  assert.match(refused.error, /hanging" was stopped after more than 5 s because a newer update was waiting/);
});

longTest(
  "a bind-mounted file, as used in containers, is written, restored and repaired like any other",
  async (t) => {
    if (process.getuid?.() !== 0) {
      t.skip("to mount a file needs root");
      return;
    }
    const { applier, front, webs, path, make } = await startHaproxyFixture(t, { webs: 1 });
    const outside = join(dirname(path), "outside.cfg");
    await copyFile(path, outside);
    execFileSync("mount", ["--bind", outside, path]);
    atEnd(t, () => execFileSync("umount", [path]));
    const bundle = (...options: string[]) =>
      front(
        webs.map((web) => nodeSlice(web.addr)),
        { backendOptions: options },
      );

    const longer = await applier.apply(bundle("http-reuse safe", "option httpchk GET /health"), signal);
    const good = await readFile(outside, "utf8");
    // /bin/true as the validator accepts the file, so the failure happens in the reload.
    const refused = await make({ program: "/bin/true" }).apply(bundle("nonsense"), signal);
    const putBack = await readFile(outside, "utf8");
    // Simulates a power failure in the middle of a write.
    await writeFile(outside, good.slice(0, good.length / 2));
    const torn = await applier.observe();
    const recovered = await applier.apply(bundle("http-reuse safe", "option httpchk GET /health"), signal);

    assert.deepEqual([longer.error, longer.method], ["", "reload"]);
    assert.match(good, /http-reuse safe/);
    assert.equal(refused.method, "restored");
    assert.equal(putBack, good);
    assert.notEqual(torn.appliedGeneration, longer.wantedGeneration);
    assert.deepEqual([recovered.error, recovered.observedGeneration], ["", longer.wantedGeneration]);
    assert.equal(await readFile(outside, "utf8"), good);
    assert.deepEqual(await distinctResponses(front.port, 2), new Set([String(webs[0]?.port)]));
  },
);
