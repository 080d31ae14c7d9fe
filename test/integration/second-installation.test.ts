/** The join commands on a host that has the state of another installation. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { applierStateStore } from "../../agent/appliers/file/applier-state.js";
import { identifyProcess } from "../../common/process/processes.js";
import { longTest } from "../support/effort.js";
import { newHost, tokensIn } from "../support/setup-host.js";
import { until } from "../support/until.js";

longTest(
  "a host moves to another installation only when nothing runs for the first, and loses no backup",
  async (t) => {
    const [old, next] = [await newHost(t), await newHost(t)];
    await old.init();
    const [coordinatorToken = ""] = tokensIn(await next.init("--no-agent"));
    const state = join(old.dir, "agent");
    const plant = (name: string, text: string): void => {
      mkdirSync(dirname(join(state, name)), { recursive: true });
      writeFileSync(join(state, name), text);
    };
    const token = (await next.duckctl("agents", "add", "-o", "name")).trim();
    const agent = (...args: string[]) => old.run("duck-agent", ...args, "-c", old.file);
    const joinNext = (...args: string[]) => agent("join", next.grpc, "--token", token, ...args);
    await until(() => readdirSync(state).includes("assignment.json"), "the agent has saved its state");

    const coordinator = await old.run(
      "duck-coordinator",
      "join",
      next.raft,
      "--token",
      coordinatorToken,
      "-c",
      old.file,
    );
    assert.match(coordinator.err, /^error: .* has the data of installation/);
    assert.match((await joinNext("--move")).err, /^error: .*an agent is running for installation/);
    await old.powerOff();
    assert.equal((await joinNext("--move", "--node", "web/127.0.0.1:99999")).code, 2);
    const keeper = identifyProcess(process.pid);
    plant("servers/pool-1.json", JSON.stringify({ name: "pool-1", keeper, server: null }));
    assert.match((await joinNext("--move")).err, /^error: .*server "pool-1" is running/);

    plant(
      "servers/pool-1.json",
      JSON.stringify({ name: "pool-1", keeper: { ...keeper, start: "1" }, server: null }),
    );
    plant("redis-backups/cache/1.rdb", "data");
    plant("runs/begun.json", "[]");
    const applier = applierStateStore(join(state, "haproxy", "edge"), "haproxy.cfg");
    const kept = { ...(await applier.load()), adopted: ["block"] };
    await applier.save({ ...kept, fencing: { term: 9, index: 900 } });
    assert.match((await joinNext()).err, /^error: .*has the state of installation.*\n.*add --move/);
    const moved = await joinNext("--move", "--no-start");

    assert.equal(moved.out, 'Agent "c1" has joined\n', moved.err);
    const archive = /^Moved .* to (.*)$/m.exec(moved.err)?.[1] ?? "";
    assert.equal(readFileSync(join(archive, "redis-backups/cache/1.rdb"), "utf8"), "data");
    for (const name of ["assignment.json", "runs", "servers"])
      assert.ok(readdirSync(archive).includes(name), name);
    assert.deepEqual(await applier.load(), kept);

    // An interrupted join leaves the new certificate with the old state.
    cpSync(join(archive, "assignment.json"), join(state, "assignment.json"));
    assert.match((await agent("join", next.grpc)).err, /^Moved/);
    await until(
      async () => /^c1 +connected/m.test(await next.duckctl("agents", "list")),
      "the agent is connected",
    );
    assert.doesNotMatch((await agent("join", next.grpc)).err, /Moved|error/);
  },
);
