/**
 * A coordinator that was restored, recovered or reverted to an older copy must not disturb the tier that kept running.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { addCoordinatorAsHinted } from "../support/add-coordinator.js";
import { atEnd } from "../support/at-end.js";
import { eventually, STABLE_LEADER, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier, TierProcess } from "../support/coordinator-tier.js";
import { runDuckctl } from "../support/duckctl.js";
import { problemAppears, problemClears, runHint } from "../support/follow-hint.js";
import { runProgram } from "../support/program.js";
import type { LoggedEvent } from "../support/program.js";

type Row = {
  readonly id: string;
  readonly role: string;
  readonly state: string;
  readonly matchIndex?: string;
  readonly problem?: string;
};
type Status = { readonly leaderId: string; readonly term: string };

const YAML = "clusters: {web: {type: tcp}}";
const STEADY = { yaml: YAML, raft: () => STABLE_LEADER };
const INCARNATION = /incarnation [0-9a-f]{16}\) of coordinator tier/;

test("restoring a snapshot on one member of a running tier does not affect the others, and both sides report the mismatch", async (t) => {
  const tier = await startCoordinatorTier(t, STEADY);
  await tier.settled();
  const file = join(tier.folder, "saved.snapshot");
  const saved = await tier.duckctl("snapshot", "save", file);
  assert.equal(saved.code, 0, saved.err);
  const leader = await tier.leader();
  const restored = await stopMember(tier.members.find(({ id }) => id !== leader.id));
  assert.equal((await tier.ask(leader.id, "nodes", "add", "web", "10.0.0.1:80")).code, 0);
  const before = await statusOf(tier, leader.id);

  const unconfirmed = command(t, restored, "snapshot", "restore", file);
  assert.equal(await unconfirmed.ended, 2, unconfirmed.text());
  assert.match(
    unconfirmed.text(),
    /Nothing was changed: this command needs confirmation[\s\S]*only if you have permanently lost "c\d", "c\d"/,
  );
  const confirmed = command(t, restored, "snapshot", "restore", file, "--yes");
  assert.equal(await confirmed.ended, 0, confirmed.text());
  await restored.start();
  const refused = await restored.program().event(({ event }) => event === "raft.peer_refused");
  assert.match(String(refused["problem"]), INCARNATION);
  const unreachable = await leader
    .program()
    .event(({ event, problem }) => event === "raft.peer_unreachable" && INCARNATION.test(String(problem)));
  assert.match(
    String(unreachable["problem"]),
    /the original coordinator tier.*duckctl coordinators add NEW_ID/,
  );

  assert.match(
    await printed(restored, "status"),
    /error: coordinator c\d: Rejected coordinator .*\(incarnation [0-9a-f]{16}/,
  );
  const row = await eventually("it is shown", async () => {
    const found = (await rowsOf(tier, leader.id)).find(({ id }) => id === restored.id);
    return found?.state === "missing" && found.problem !== "" && found;
  });
  assert.match(row.problem ?? "", INCARNATION);
  const started = await restored.program().event(({ event }) => event === "coordinator.started");
  assert.ok(Number(started["term"]) > 2 ** 20, String(started["term"]));
  // Long enough for an election, in case the restored member had deposed the leader.
  await delay(2_500);
  const added = await tier.ask(leader.id, "nodes", "add", "web", "10.0.0.2:80");
  assert.equal(added.code, 0, added.err);
  assert.deepEqual(await statusOf(tier, leader.id), before);
  const nodes = await tier.ask(leader.id, "nodes", "list", "-o", "name");
  assert.equal(nodes.out, "web/10.0.0.1:80\nweb/10.0.0.2:80\n");
});

test("a coordinator that founded its own tier can restore another tier's snapshot", async (t) => {
  const [lost, founded] = await Promise.all(
    [1, 2].map(() => startCoordinatorTier(t, { yaml: YAML, size: 1 })),
  );
  assert.ok(lost !== undefined && founded !== undefined);
  await Promise.all([lost.settled(), founded.settled()]);
  assert.equal((await lost.duckctl("nodes", "add", "web", "10.0.0.7:80")).code, 0);
  const file = join(lost.folder, "saved.snapshot");
  assert.equal((await lost.duckctl("snapshot", "save", file)).code, 0);
  const again = await stopMember(founded.of("c1"));

  const restored = command(t, again, "snapshot", "restore", file);
  assert.equal(await restored.ended, 0, restored.text());
  await again.start();

  await eventually("it leads", async () => (await rowsOf(founded, "c1"))[0]?.role === "leader");
  assert.match((await founded.duckctl("nodes", "list", "web", "-o", "name")).out, /web\/10\.0\.0\.7:80/);
});

test("members that return after recover-quorum ran without them are kept out of the new incarnation", async (t) => {
  const tier = await startCoordinatorTier(t, STEADY);
  await tier.settled();
  const [first, second, third] = tier.members;
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  await Promise.all(tier.members.map((member) => stopMember(member)));

  const recovered = command(t, first, "recover-quorum", "--yes");
  assert.equal(await recovered.ended, 0, recovered.text());
  assert.match(recovered.text(), /data directories of c2 and c3/);
  await Promise.all([first, second, third].map((member) => member.start()));

  const refused = await first.program().event(({ event }) => event === "raft.peer_refused");
  assert.match(
    String(refused["problem"]),
    /coordinator "c[23]": it belongs to the original coordinator tier .*, but "c1" belongs to a restored copy/,
  );
  await second
    .program()
    .event(({ event, problem }) => event === "raft.peer_unreachable" && INCARNATION.test(String(problem)));
  const old = await tier.leader(["c2", "c3"]);
  const before = await statusOf(tier, old.id);
  assert.ok(Number(before.term) < 2 ** 20, before.term);

  // A joining member receives the incarnation of the tier that admits it.
  const token = (await tier.ask("c1", "tokens", "create", "c4", "-o", "name")).out.trim();
  const fourth = await tier.prepare("c4");
  const joined = command(t, fourth, "join", first.raft, "--token", token);
  assert.equal(await joined.ended, 0, joined.text());
  await fourth.start();
  await eventually("c4 votes", async () =>
    (await rowsOf(tier, "c1")).some(({ id, role }) => id === "c4" && role !== "learner"),
  );
  assert.equal(await incarnationOf(fourth), await incarnationOf(first));
  assert.notEqual(await incarnationOf(fourth), await incarnationOf(second));
  assert.equal((await tier.ask("c1", "nodes", "add", "web", "10.0.0.1:80")).code, 0);
  assert.deepEqual(await statusOf(tier, old.id), before);
  assert.equal((await tier.ask(old.id, "nodes", "list", "-o", "name")).out.trim(), "");

  const atFirst = operatorAt(tier, "c1");
  const { hint } = await problemAppears(atFirst, /^coordinator c[23]: Rejected/);
  await Promise.all([second, third].map((member) => stopMember(member)));
  await addCoordinatorAsHinted(t, atFirst, hint, "c5");
  await problemClears(atFirst, /^coordinator/);
});

test("a member refuses to start without its tier.json, and is reported if it starts from an older copy of its data directory, each with the remedy", async (t) => {
  const tier = await startCoordinatorTier(t, STEADY);
  await tier.settled();
  const leader = await tier.leader();
  const member = await stopMember(tier.members.find(({ id }) => id !== leader.id));
  const path = join(member.folder, "data", "tier.json");
  const backup = await readFile(path, "utf8");
  await rm(path);

  const refused = member.launch();
  assert.equal(await refused.ended, 1, refused.text());
  assert.match(refused.text(), /tier\.json" is missing/);
  assert.match(refused.text(), /from a backup.*coordinators remove c\d.*recover-quorum/s);
  const joining = command(t, member, "join", leader.raft, "--token", "none");
  assert.notEqual(await joining.ended, 0);
  assert.match(joining.text(), /tier\.json" is missing/);
  await assert.rejects(readFile(path), { code: "ENOENT" });

  await writeFile(path, backup);
  const data = join(member.folder, "data");
  const copy = join(tier.folder, "copy");
  await cp(data, copy, { recursive: true });
  await member.start();
  await eventually("it follows again", async () =>
    (await rowsOf(tier, leader.id)).some(({ id, state }) => id === member.id && state === "answers"),
  );
  const { out } = await tier.ask(leader.id, "nodes", "add", "web", "10.0.0.1:80");
  assert.match(out, /added/);
  await eventually("it has acknowledged it", async () => {
    const rows = await rowsOf(tier, leader.id);
    const lead = rows.find(({ id }) => id === leader.id);
    return rows.find(({ id }) => id === member.id)?.matchIndex === lead?.matchIndex;
  });

  await member.program().kill();
  await rm(data, { recursive: true });
  await cp(copy, data, { recursive: true });
  await member.start();

  // On a busy host the leader may first report another problem from the member's startup.
  const isLostEntriesReport = ({ event, message }: LoggedEvent): boolean =>
    event === "tier.member_problem" && /has lost log entries/.test(String(message));
  const logged = await leader.program().event(isLostEntriesReport);
  assert.match(String(logged["message"]), /has lost log entries that it acknowledged.*an older copy/);
  assert.match(String(logged["hint"]), new RegExp(`duckctl coordinators remove ${member.id}\\. Then`));
  const row = (await rowsOf(tier, leader.id)).find(({ id }) => id === member.id);
  assert.match(row?.problem ?? "", /has lost log entries that it acknowledged/);
  const status = await tier.ask(leader.id, "status");
  assert.match(
    status.out,
    new RegExp(`warning: coordinator ${member.id}: .*has lost log entries that it acknowledged`),
  );
  // The problem is still logged only once after several more polls.
  await delay(1_200);
  const times = leader.program().events.filter(isLostEntriesReport).length;
  assert.equal(times, 1);

  const atLeader = operatorAt(tier, leader.id, member.id);
  const { hint } = await problemAppears(atLeader, /has lost log entries/);
  await stopMember(member);
  await runHint(atLeader, hint, { only: /remove/ });
  // The same command is the first choice in the warning that is left.
  const evenNumber = await problemAppears(atLeader, /2 voting coordinators/);
  for (const each of [hint, evenNumber.hint]) assert.match(each, /duckctl coordinators add NEW_ID/);
  await addCoordinatorAsHinted(t, atLeader, evenNumber.hint, "c4");
  await problemClears(atLeader, /^coordinator/);
});

test("log verify advises replacing a member with a damaged log, and restoring a snapshot there needs confirmation", async (t) => {
  const tier = await startCoordinatorTier(t, { yaml: YAML, size: 1 });
  await tier.settled();
  const [only] = tier.members;
  const file = join(tier.folder, "saved.snapshot");
  assert.equal((await tier.duckctl("snapshot", "save", file)).code, 0);
  const member = await stopMember(only);
  const data = join(member.folder, "data");
  const alone = command(t, member, "snapshot", "restore", file);
  assert.equal(await alone.ended, 0, alone.text());
  const [segment = ""] = (await readdir(data)).filter((name) => name.endsWith(".wal"));
  await writeFile(join(data, segment), "damaged");

  assert.match(
    await printed(member, "log", "verify"),
    /DAMAGED: .*\nIf the other coordinators have a quorum, replace this one.*Only if the others are lost too/,
  );
  const unconfirmed = command(t, member, "snapshot", "restore", file);
  assert.equal(await unconfirmed.ended, 2, unconfirmed.text());
  assert.match(unconfirmed.text(), /--yes only if you have permanently lost the other coordinators/);
  const confirmed = command(t, member, "snapshot", "restore", file, "--yes");
  assert.equal(await confirmed.ended, 0, confirmed.text());
});

test("tier.json records that a log exists before it is opened, so that a wiped disk is not mistaken for a new one", async (t) => {
  const tier = await startCoordinatorTier(t, { yaml: YAML, size: 1, isStarted: false });
  const [only] = tier.members;
  assert.ok(only);

  await only.launch().event(({ event }) => event === "log.opened");

  const text = await readFile(join(only.folder, "data", "tier.json"), "utf8");
  const { hasLog, clusterId } = JSON.parse(text) as { hasLog: boolean; clusterId: string };
  assert.equal(hasLog, true);
  const started = await only.program().event(({ event }) => event === "coordinator.started");
  assert.deepEqual([started["cluster_id"], clusterId !== ""], [clusterId, true]);
});

async function stopMember(member: TierProcess | undefined): Promise<TierProcess> {
  assert.ok(member);
  member.program().signal("SIGTERM");
  await member.program().ended;
  return member;
}

function command(t: TestContext, member: TierProcess, ...args: readonly string[]) {
  const run = runProgram("duck-coordinator", [...args, "-c", member.file]);
  atEnd(t, () => run.kill());
  return run;
}

/** What `duck-coordinator` prints on the member's host. */
async function printed({ file }: TierProcess, ...args: readonly string[]): Promise<string> {
  const program = fileURLToPath(new URL("../../bin/duck-coordinator.js", import.meta.url));
  return new Promise((resolve) => {
    // The command exits with an error if it finds a problem, so ignore the exit code.
    execFile(process.execPath, [program, ...args, "-c", file], (_error, out) => resolve(out));
  });
}

async function rowsOf(tier: CoordinatorTier, id: string): Promise<readonly Row[]> {
  const { out } = await tier.ask(id, "coordinators", "list", "-o", "json");
  return JSON.parse(out || "[]") as Row[];
}

async function statusOf(tier: CoordinatorTier, id: string): Promise<Status> {
  const { out } = await tier.ask(id, "status", "-o", "json", "--stale");
  const { leaderId, term } = JSON.parse(out) as Status;
  return { leaderId, term };
}

async function incarnationOf({ folder }: TierProcess): Promise<string> {
  const text = await readFile(join(folder, "data", "tier.json"), "utf8");
  return (JSON.parse(text) as { incarnation: string }).incarnation;
}

/** An operator at one coordinator, who types `answer` at a prompt. */
function operatorAt(tier: CoordinatorTier, id: string, answer = "") {
  const options = { env: { DUCK_SERVER: tier.of(id).grpc }, prompt: async () => answer };
  return { prepare: tier.prepare, duckctl: (...args: readonly string[]) => runDuckctl(args, options) };
}
