/** Follows the checklist's hints about a coordinator that could not fail over, with three real coordinators. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { temporaryFolder } from "../support/coordinator-program.js";
import { STABLE_LEADER, startCoordinatorTier } from "../support/coordinator-tier.js";
import { runHint } from "../support/follow-hint.js";
import {
  checklistOf,
  findingAppears,
  followFinding,
  partsOf,
  replicaOf,
  start,
} from "../support/readiness.js";

/** Each coordinator has its own working directory, so a path below this one is a different file for each. */
const OWN = "/proc/self/cwd";

test("a coordinator gets the files, the route and the folder that it lacks, and is started again", async (t) => {
  const login = { requirepass: "secret", masterauth: "secret" };
  const primary = await start(t, login);
  const replica = await start(t, { ...login, ...replicaOf(primary) });
  const stranger = await start(t, login);
  const hosts = temporaryFolder(t);
  const pathOf = (id: string, name: string): string => join(hosts, id, name);
  const route = (id: string, target: string): void => {
    rmSync(pathOf(id, "redis.sock"), { force: true });
    symlinkSync(target, pathOf(id, "redis.sock"));
  };
  for (const id of ["c1", "c2", "c3"]) {
    mkdirSync(join(hosts, id));
    writeFileSync(pathOf(id, "cd.cjs"), "process.chdir(__dirname)");
    writeFileSync(pathOf(id, "password"), "secret");
    route(id, replica.socketPath);
  }
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters: {cache: {type: redis, nodes: ["${primary.addr}", "unix:${OWN}/redis.sock"], health_checks: [{type: info, require_role: primary, password_file: ${OWN}/password}]}}`,
    env: (id) => ({ ...process.env, NODE_OPTIONS: `--require ${pathOf(id, "cd.cjs")}` }),
    raft: () => STABLE_LEADER,
  });
  await tier.settled();
  const { id: leader } = await tier.leader();
  const follower = tier.of(leader === "c1" ? "c2" : "c1");
  const checklist = checklistOf({ duckctl: (...args) => tier.ask(leader, ...args) });
  const follow = async (finding: RegExp, steps: (hint: string) => unknown): Promise<void> => {
    await followFinding(checklist, finding, steps);
    await findingAppears(checklist, /^Every coordinator has the same access/);
  };
  const copyPassword = (from = "", to = ""): void =>
    copyFileSync(pathOf(from, "password"), pathOf(to, "password"));

  rmSync(pathOf(follower.id, "password"));
  await follow(/cannot load the files of the health check/, (hint) =>
    copyPassword(leader, ...partsOf(hint, /^Copy the password and TLS files to the host of (\w+)/)),
  );

  writeFileSync(pathOf(follower.id, "password"), "outdated");
  await follow(/its password is rejected/, (hint) =>
    copyPassword(...partsOf(hint, /password_file from (\w+) to (\w+)/)),
  );

  route(follower.id, "absent");
  await follow(/it cannot connect to/, (hint) =>
    route(partsOf(hint, /^On the host of (\w+), check name resolution, routes/).join(""), replica.socketPath),
  );

  route(follower.id, stranger.socketPath);
  await follow(/reach different Redis servers/, (hint) => {
    assert.match(hint, /^Use node addresses that resolve to the same server on every host/);
    route(follower.id, replica.socketPath);
  });

  writeFileSync(join(follower.folder, "data", "redis-backups"), "");
  const { message } = await findingAppears(checklist, /could not back up/);
  await follow(/could not back up/, (hint) => {
    assert.match(hint, new RegExp(`^Make that path on the host of ${follower.id} a folder`));
    const [path = ""] = partsOf(message, /'(.*)\/'/);
    rmSync(path);
    mkdirSync(path);
  });

  await follower.program().kill();
  await follow(/could fail over as the leader: it is unavailable/, async (hint) => {
    assert.match(await runHint(tier, hint), new RegExp(`^${follower.id} `, "m"));
    await tier.of(partsOf(hint, /^Start (\w+),/).join("")).start();
  });
});
