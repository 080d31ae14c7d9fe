/** `duck-agent pre-stop` and duplicate agents, with real programs and Redis servers. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { agentDaemon } from "../../agent/daemon.js";
import { runDaemonCli } from "../../common/daemon/command-line.js";
import { atEnd } from "../support/at-end.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";
import { AGENT_MODULES } from "../../bin/src/agent-modules.js";

test("pre-stop waits for a leader, switches over without losing a write, and explains its failures", async (t) => {
  const redis = await startManagedRedis(t);
  const { folder, primary, replica } = redis;
  const expect = async (args: readonly string[], code: number, pattern: RegExp): Promise<void> => {
    let text = "";
    const print = (more: string): void => void (text += more);
    const line = ["pre-stop", ...args, "-c", join(folder, "clusterduck.yaml")];
    assert.equal(
      await runDaemonCli(agentDaemon(AGENT_MODULES), line, { out: print, err: print, signal: t.signal }),
      code,
      text,
    );
    assert.match(text, pattern);
  };
  await expect([], 2, /Several Redis servers match.*\n.*cache\/127/);
  await expect(["--timeout", "0s"], 2, /Invalid timeout/);
  await expect(["--pid", "x"], 2, /Invalid PID/);
  for (const args of [["1"], ["--cluster", "other"], ["--pid", "1"]])
    await expect(args, 3, /No Redis server/);
  await expect(["--state-dir", folder], 4, /Cannot reach the agent/);
  await expect(["--pid", ""], 0, /not running/);

  await redis.stopCoordinator();
  await expect([replica.addr.split(":")[1] ?? ""], 0, /is a replica/);
  await expect([primary.addr, "--timeout", "500ms"], 4, /not connected to any coordinator/);

  let acknowledged = 0;
  const writing = (async () => {
    for (;;) acknowledged = Number(await primary.call("INCR", "counter"));
  })().catch(() => undefined);
  const pid = /process_id:(\d+)/.exec(String(await primary.call("INFO")))?.[1] ?? "";
  const switched = new RegExp(`${replica.addr} is now the primary`);
  await Promise.all([
    expect(["--pid", pid, "--timeout", "1m"], 0, switched),
    expect([primary.addr, "--timeout", "1m"], 0, switched),
    redis.restartCoordinator(),
  ]);
  await primary.kill("SIGKILL");
  await writing;
  assert.ok(acknowledged > 0 && Number(await replica.call("INCR", "counter")) > acknowledged);
  assert.equal((await redis.succeed("failovers", "list")).match(/done +switchover/g)?.length, 1);

  await expect([primary.addr], 0, /is not running/);
  await expect([replica.addr], 6, /has no replica/);
  assert.ok(await replica.isWritable());

  await primary.start({ isWiped: true });
  await redis.sees(["failovers", "check", "cache"], new RegExp(`Would promote: ${primary.addr}`));
  await expect([replica.addr], 0, new RegExp(`${primary.addr} is now the primary`));
});

test("a rejected duplicate agent leaves fencing to the other one, and resumes when it is accepted", async (t) => {
  const {
    folder,
    primary,
    replica,
    firstAgent: agent,
    succeed,
  } = await startManagedRedis(t, { policy: "{down_after: 1s}" });
  const file = join(folder, "second.yaml");
  writeFileSync(
    file,
    readFileSync(join(folder, "clusterduck.yaml"), "utf8").replace("state_dir: agent", "state_dir: second"),
  );
  const second = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => second.kill());
  for (const { addr } of [primary, replica])
    await agent.event((line) => line.event === "guard.standby" && line["addr"] === addr);
  const logged = agent.events.length;

  await primary.kill("SIGKILL");
  await until(() => replica.isWritable(), "the replica is promoted");
  await primary.start({ isWiped: true });
  await until(() => primary.isInSync(), "the former primary is a replica");

  assert.deepEqual(
    agent.events.slice(logged).filter(({ event }) => event.startsWith("guard.")),
    [],
  );
  await second.kill();
  await agent.event((line) => line.event === "guard.granted" && line["addr"] === replica.addr);
  assert.ok(await replica.isWritable());
  assert.doesNotMatch(await succeed("failovers", "list"), /resumed/);
});
