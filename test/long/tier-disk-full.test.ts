/**
 * A coordinator whose disk is full stops taking part, and every coordinator reports why. Needs root to mount a small
 * disk.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { SmallDisk } from "../support/small-disk.js";
import { atEnd } from "../support/at-end.js";
import { eventually, STABLE_LEADER, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { problemAppears, problemClears } from "../support/follow-hint.js";

type Row = { readonly id: string; readonly state: string; readonly role: string; readonly problem: string };
type Status = {
  readonly problems: readonly {
    readonly severity: string;
    readonly subject: string;
    readonly message: string;
    readonly hint: string;
  }[];
};

/** Large enough that the log alone causes no warning about free space. */
const DISK_MIB = 192;
const LOW = /^The file system of ".*data" is nearly full: 0 bytes of 201\.3 MB free/;
const FULL =
  /^Disk full since \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC: Cannot extend the log in ".*data": [\d.]+ \w+ free, [\d.]+ \w+ needed/;

test("every coordinator reports a member's full disk until space is freed", async (t) => {
  // Avoid elections, because each new leader logs the problem again.
  const disks = await tierOnSmallDisks(t, STABLE_LEADER);
  if (disks === null) return;
  const { tier, fill, free } = disks;
  const leader = await tier.leader();
  const follower = tier.members.find((each) => each !== leader) ?? assert.fail();
  fill(follower.id);

  // The current segment has room, so the follower still commits.
  await eventually("the leader warns about the follower's disk", async () =>
    (await problemsOf(tier, leader.id)).some(
      ({ subject, message }) => subject === `coordinator ${follower.id}` && LOW.test(message),
    ),
  );
  assert.equal((await rowsOf(tier, leader.id)).find(({ id }) => id === follower.id)?.state, "answers");
  const early = await (await fetch(`http://${leader.http}/metrics`)).text();
  assert.ok(early.includes(`raft_member_disk_low{coordinator="${follower.id}"} 1`));

  assert.match((await problemAppears(tier, /nearly full/)).hint, /^Free space/);
  free(follower.id);
  await problemClears(tier);
  fill(follower.id);

  await fillLog(tier, [follower.id]);

  for (const { id } of tier.members) {
    const row = await eventually(
      `${id} tells of the full disk`,
      async () =>
        (await rowsOf(tier, id)).find((each) => each.id === follower.id && each.state === "disk-full") ??
        null,
    );
    assert.match(row.problem, FULL);
    assert.match(row.problem, /Free space on that file system/);
    const status = await eventually(
      `${id} has it in the status`,
      async () =>
        (await problemsOf(tier, id)).find((each) => each.subject === `coordinator ${follower.id}`) ?? null,
    );
    assert.match(status.message, FULL);
    assert.match(status.hint, /Free space/);
    assert.equal(status.severity, "warning");
  }
  // On a busy machine the leader may have changed by now.
  const leading = await tier.leader();
  const tierProblem = (await problemsOf(tier, leading.id)).find(({ subject }) => subject === "coordinators");
  assert.match(tierProblem?.message ?? "", /is running but has been unavailable since .*disk full/);
  await eventually("the headline names the full disk", async () =>
    (await tier.ask(leading.id, "status")).out.includes(`Coordinator ${follower.id} has a full disk.`),
  );
  const metrics = await (await fetch(`http://${leading.http}/metrics`)).text();
  assert.match(
    metrics,
    new RegExp(`raft_member_trouble\\{coordinator="${follower.id}",kind="disk-full"\\} 1`),
  );
  assert.match(metrics, /raft_members_answering 2\n/);
  const logged = () =>
    leading
      .program()
      .events.filter(
        ({ event, coordinator, message }) =>
          event === "tier.member_problem" && coordinator === follower.id && FULL.test(message),
      );
  await eventually("the leader has logged it", async () => logged().length > 0);
  assert.equal(logged().length, 1, JSON.stringify(logged()));

  free(follower.id);
  await eventually("it answers again, and nothing is wrong", async () => {
    const row = (await rowsOf(tier, leading.id)).find(({ id }) => id === follower.id);
    return row?.state === "answers" && row.problem === "";
  });
  await problemClears(tier);
  assert.equal(logged().length, 1);
});

test("when a majority of the disks are full there is no leader, and each affected coordinator reports its own disk", async (t) => {
  const disks = await tierOnSmallDisks(t);
  if (disks === null) return;
  const { tier, fill, free } = disks;
  await tier.leader();
  const full = ["c1", "c2"];
  for (const id of full) fill(id);

  await fillLog(tier, full);

  // One more election may succeed while the disks fill up, so the first moment without a leader is not the final state.
  const statuses = await eventually("both have left the elections", async () => {
    const all = await Promise.all(
      full.map(async (id) => ({ id, status: (await tier.ask(id, "status")).out })),
    );
    return all.every(({ status }) => /No leader.*cannot take part in elections/.test(status)) && all;
  });

  for (const { id, status } of statuses) {
    assert.match(
      status,
      new RegExp(
        `coordinator "${id}" cannot take part in elections. Disk full since.*\\n.*\\n +try: Free space`,
      ),
    );
    assert.match(status, new RegExp(`Coordinator ${id} has a full disk\\.`));
    const { out } = await tier.ask(id, "coordinators", "list", "--stale", "-o", "wide");
    assert.match(out, new RegExp(`${id} +\\w+ +disk-full`));
    // The other coordinator still confirms the leader until its write has been blocked for an election timeout.
    await eventually(`${id} warns that its answer may be old`, async () =>
      /Disk full since/.test((await tier.ask(id, "coordinators", "list")).err),
    );
  }

  for (const id of full) free(id);
  await eventually("all answer", async () =>
    (await rowsOf(tier, "c1")).every(({ state, problem }) => state === "answers" && problem === ""),
  );
});

test("a leader with a full disk hands over before its log needs space", async (t) => {
  const disks = await tierOnSmallDisks(t, STABLE_LEADER);
  if (disks === null) return;
  const leader = await disks.tier.leader();

  disks.fill(leader.id);

  await leader.program().event(({ event }) => event === "tier.handed_over");
  assert.notEqual((await disks.tier.leader()).id, leader.id);
});

async function tierOnSmallDisks(
  t: TestContext,
  raft = "",
): Promise<{
  readonly tier: CoordinatorTier;
  readonly fill: (id: string) => void;
  readonly free: (id: string) => void;
} | null> {
  if (process.getuid?.() !== 0) {
    t.skip("only root may mount a small disk");
    return null;
  }
  const tier = await startCoordinatorTier(t, {
    yaml: "clusters: {web: {type: http}}",
    isStarted: false,
    raft: () => raft,
  });
  const disks = new Map(
    tier.members.map(({ id, folder }) => [id, new SmallDisk(join(folder, "data"), DISK_MIB)]),
  );
  for (const disk of disks.values()) {
    try {
      disk.mount();
    } catch (thrown) {
      t.skip(`no file system can be mounted here: ${String(thrown)}`);
      return null;
    }
    atEnd(t, () => disk.unmount());
  }
  for (const member of tier.members) member.launch();
  await Promise.all(
    tier.members.map((member) => member.program().event(({ event }) => event === "coordinator.started")),
  );
  await tier.settled();
  return { tier, fill: (id) => disks.get(id)?.fill(), free: (id) => disks.get(id)?.free() };
}

/**
 * Applies large, incompressible changes until these members need another log segment. If a majority of the disks are
 * full, the last change gets no response.
 */
async function fillLog(tier: CoordinatorTier, full: readonly string[]): Promise<void> {
  const file = join(tier.folder, "large.yaml");
  const isDiskFull = (id: string): boolean =>
    tier
      .of(id)
      .program()
      .events.some(({ event }) => event === "raft.disk_full");
  for (let change = 1; !full.every(isDiskFull); change++) {
    assert.ok(change <= 20, "twenty large changes left room");
    const lines = Array.from({ length: 4 * 1024 }, () => `# ${randomBytes(768).toString("base64")}`);
    writeFileSync(file, `clusters: {web: {type: http}, more${change}: {type: http}}\n${lines.join("\n")}\n`);
    await tier.duckctl("config", "apply", file, "--yes", "--timeout", "10s");
  }
}

async function rowsOf(tier: CoordinatorTier, id: string): Promise<readonly Row[]> {
  const { code, out } = await tier.ask(id, "coordinators", "list", "-o", "json");
  return code === 0 ? (JSON.parse(out) as Row[]) : [];
}

async function problemsOf(tier: CoordinatorTier, id: string): Promise<Status["problems"]> {
  const { code, out } = await tier.ask(id, "status", "-o", "json");
  return code === 0 ? (JSON.parse(out) as Status).problems : [];
}
