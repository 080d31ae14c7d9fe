/** The manual's password rotation, with two coordinators that each have their own password file. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { promisify } from "node:util";

import { atEnd } from "../support/at-end.js";
import { temporaryFolder } from "../support/coordinator-program.js";
import { STABLE_LEADER, startCoordinatorTier } from "../support/coordinator-tier.js";
import { freePort } from "../support/free-port.js";
import { READY_FOR_FAILOVER, untilWatched } from "../support/lease-terms.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";

test("a forgotten coordinator is reported, and after the rotation a failover and a restart work", async (t) => {
  const clusters = [await startPair(t, "default"), await startPair(t, "duck")];
  const hosts = new Map(["c1", "c2", "agent"].map((id) => [id, temporaryFolder(t)]));
  const fileOf = (id: string, name = "password"): string => join(hosts.get(id) ?? "", name);
  const setPasswords = (text: string, ids = [...hosts.keys()]): void => {
    for (const id of ids) writeFileSync(fileOf(id), text);
  };
  // Each process has its own working directory, so the one configured path names a different file for each.
  const env = (id: string) => {
    writeFileSync(fileOf(id, "cd.cjs"), "process.chdir(__dirname)");
    return { ...process.env, NODE_OPTIONS: `--require ${fileOf(id, "cd.cjs")}` };
  };
  setPasswords("old");
  const entries = clusters.map(
    ({ user, servers }) => `  ${user}:
    type: redis
    failover: auto
    nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}
    health_checks: [{type: info, require_role: primary, username: ${user}, password_file: /proc/self/cwd/password}]`,
  );
  const tier = await startCoordinatorTier(t, {
    size: 2,
    yaml: `clusters:\n${entries.join("\n")}`,
    env,
    raft: () => STABLE_LEADER,
  });
  const coordinators = tier.members.map(({ grpc }) => grpc);
  writeFileSync(
    fileOf("agent", "a.yaml"),
    JSON.stringify({ agent: { state_dir: "state", coordinators, dns: false, http: false } }),
  );
  const agent = runProgram("duck-agent", ["-c", fileOf("agent", "a.yaml")], env("agent"));
  atEnd(t, () => agent.kill());
  const sees = async (command: string, ...patterns: RegExp[]): Promise<void> => {
    let out = "";
    const matches = async (): Promise<boolean> => {
      out = (await tier.duckctl(...command.split(" "))).out.replaceAll(/\s+/g, " ");
      return patterns.every((pattern) => pattern.test(out));
    };
    await until(matches, () => `${command} shows ${patterns.join(" and ")}: ${out}`);
  };
  const untilReady = async (): Promise<void> => {
    for (const { user } of clusters)
      await sees(`failovers check ${user}`, / is ready/, READY_FOR_FAILOVER, / ok coordinators/);
  };
  await untilReady();
  const { id: leader } = await tier.leader();
  const follower = leader === "c1" ? "c2" : "c1";

  setPasswords("new\nold", [leader, "agent"]);
  for (const { user, servers } of clusters)
    for (const { cli } of servers) {
      const change = user === "default" ? "CONFIG SET requirepass new" : `ACL SETUSER ${user} >new <old`;
      assert.equal(await cli(change, "old"), "OK");
      assert.equal(await cli("CONFIG REWRITE"), "OK");
    }
  const stale = new RegExp(
    `Coordinator ${follower} could not fail over as the leader: its password is rejected`,
  );
  await sees("failovers check duck", / is not ready/, stale);
  await sees("status", stale);
  const backups = join(tier.of(follower).folder, "data/redis-backups");
  writeFileSync(backups, "");
  rmSync(fileOf(follower));
  await sees("failovers check duck", /Cannot read password_file/, /could not back up .*ENOTDIR/);
  rmSync(backups);
  setPasswords("new");
  for (const { file } of clusters.flatMap(({ servers }) => servers))
    await until(
      () => readFileSync(file, "utf8").includes('masterauth "new"'),
      `${file} has the new masterauth`,
    );
  await untilReady();

  for (const {
    servers: [primary, replica],
  } of clusters) {
    await untilWatched(fileOf("agent", "state"), [replica.addr]);
    await primary.kill();
    await until(async () => (await replica.cli("SET after 1")) === "OK", "the replica is promoted");
    primary.restart();
    await until(async () => (await primary.cli("GET after")) === "1", "the former primary replicates");
  }
  await untilReady();
});

async function startPair(t: TestContext, user: string) {
  const login =
    user === "default"
      ? "requirepass old"
      : `user default off\nuser ${user} on >old ~* +@all\nmasteruser ${user}`;
  const primary = await startServer(t, user, login);
  const replica = await startServer(t, user, `${login}\nreplicaof ${primary.addr.replace(":", " ")}`);
  return { user, servers: [primary, replica] as const };
}

/** Unlike `startRedis`, it gives the server a configuration file to rewrite. */
async function startServer(t: TestContext, user: string, lines: string) {
  const [program, dir, port] = [needProgram("redis-server"), temporaryFolder(t), await freePort()];
  const file = join(dir, "redis.conf");
  writeFileSync(
    file,
    `port ${port}\nbind 127.0.0.1\ndir ${dir}\nrepl-diskless-sync-delay 0\nmasterauth old\n${lines}\n`,
  );
  let child = spawn(program, [file], { stdio: "ignore" });
  const kill = async (): Promise<void> => void (child.kill("SIGKILL") && (await once(child, "exit")));
  atEnd(t, kill);
  const cli = (command: string, password = "new"): Promise<string> =>
    promisify(execFile)("redis-cli", [
      "-p",
      String(port),
      "--user",
      user,
      "-a",
      password,
      ...command.split(" "),
    ]).then(
      ({ stdout }) => stdout.trim(),
      () => "",
    );
  await until(async () => (await cli("PING", "old")) === "PONG", "Redis has started");
  const restart = (): void =>
    void (child = spawn(program, [file, "--replicaof", "127.0.0.1", "0"], { stdio: "ignore" }));
  return { addr: `127.0.0.1:${port}`, file, cli, kill, restart };
}
