/** Coordinators that keep their IDs and addresses but not their data, as the pods of a StatefulSet do. */
import assert from "node:assert/strict";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { readTierFile } from "../../coordinator/members/tier-file.js";
import { eventually, startCoordinatorTier, USES_ETCD_STORE } from "../support/coordinator-tier.js";
import type { TierProcess } from "../support/coordinator-tier.js";
import { runProgram } from "../support/program.js";

const YAML = "clusters: { web: { type: tcp, nodes: [] } }";
/** No test waits this long, so a replacement is always due to the address. */
const RAFT = "passphrase: a-passphrase-for-this-test, replace_dead_after: 1h";

const dataOf = ({ folder }: TierProcess): string => join(folder, "data");
const rejoinIndexOf = async (member: TierProcess): Promise<number> =>
  (await readTierFile(dataOf(member)))?.rejoinIndex ?? 0;

/** Kills the coordinator and gives it a freshly formatted volume. Returns the path of the old one. */
async function loseVolume(member: TierProcess): Promise<string> {
  await member.program().kill();
  const old = `${dataOf(member)}-${await rejoinIndexOf(member)}`;
  renameSync(dataOf(member), old);
  mkdirSync(join(dataOf(member), "lost+found"), { recursive: true });
  chmodSync(dataOf(member), 0o2775);
  return old;
}

function ready({ id, http }: TierProcess): Promise<true> {
  return eventually(`${id} to be ready`, () =>
    fetch(`http://${http}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
}

function logged(member: TierProcess, text: RegExp): Promise<unknown> {
  return member.program().event((line) => text.test(JSON.stringify(line)));
}

test("coordinators rejoin under their IDs without an operator", { skip: USES_ETCD_STORE }, async (t) => {
  const tier = await startCoordinatorTier(t, { yaml: YAML, raft: () => RAFT });
  const members = [...tier.members];
  await tier.settled();
  assert.equal((await tier.duckctl("nodes", "add", "web", "127.0.0.1:9")).code, 0);
  const first = await tier.leader();
  const others = members.filter((each) => each !== first);
  const assertComplete = async (): Promise<void> => {
    await Promise.all(members.map(ready));
    const { out } = await tier.duckctl("coordinators", "list", "-o", "json");
    const rows = JSON.parse(out) as { id: string; role: string }[];
    assert.deepEqual(
      rows.filter(({ role }) => role !== "learner").map(({ id }) => id),
      ["c1", "c2", "c3"],
    );
    for (const { id } of members)
      assert.match((await tier.ask(id, "nodes", "list", "web", "--stale")).out, /127\.0\.0\.1:9\b/);
  };
  let oldVolume = "";

  await t.test("a second process does not displace a live member", async () => {
    const twin = await tier.prepare("twin", { bootstrap: members.map(({ raft }) => raft) });
    writeFileSync(twin.file, readFileSync(twin.file, "utf8").replace("id: twin", `id: ${others[0]?.id}`));

    twin.launch();

    await logged(twin, /is a member with another data directory/);
    await twin.program().kill();
    await assertComplete();
  });

  await t.test("the leader loses its volume", async () => {
    oldVolume = await loseVolume(first);

    first.launch();

    await assertComplete();
    assert.ok((await rejoinIndexOf(first)) > 0);
    assert.doesNotMatch((await tier.duckctl("status")).out, /c\d~|Rejected/);
  });

  await t.test("its old volume returns, and is set aside", async () => {
    const before = await rejoinIndexOf(first);
    await first.program().kill();
    rmSync(dataOf(first), { recursive: true });
    renameSync(oldVolume, dataOf(first));
    for (const file of readdirSync(dataOf(first))) chmodSync(join(dataOf(first), file), 0o770);

    first.launch();

    await assertComplete();
    assert.ok((await rejoinIndexOf(first)) > before);
    // Its stop did not wait for a leader.
    assert.doesNotMatch(JSON.stringify(first.program().events), /no leader was confirmed/);
    const aside = readdirSync(dataOf(first)).find((file) => file.startsWith("replaced-")) ?? "none";
    assert.ok(existsSync(join(dataOf(first), aside, "tier.json")));
    assert.ok(readdirSync(join(dataOf(first), aside)).length > 1);
  });

  await t.test("two that lose their volumes wait until the survivor is recovered", async () => {
    await Promise.all(others.map(loseVolume));
    for (const member of others) member.launch();
    for (const member of others) await logged(member, /waiting to join.*recover-quorum/);
    for (const member of others) assert.equal((await readTierFile(dataOf(member)))?.clusterId, "");

    const recovery = runProgram("duck-coordinator", [
      "recover-quorum",
      "--at-next-start",
      "--yes",
      "-c",
      first.file,
    ]);
    assert.equal(await recovery.ended, 0, recovery.text());
    await first.program().kill();
    first.launch();

    await assertComplete();
  });

  await t.test(
    "commands take the coordinator's ID, and a removed coordinator stays out while it runs",
    async () => {
      const [target = first] = others;
      await eventually(
        "the transfer",
        async () => (await tier.duckctl("coordinators", "transfer-leader", target.id)).code === 0,
      );

      const removal = await tier.ask(target.id, "coordinators", "remove", first.id, "--yes");

      assert.equal(removal.code, 0, removal.err);
      await logged(first, /tier\.no_leader/);
      assert.equal((await fetch(`http://${first.http}/readyz`)).status, 503);
      assert.equal((await readTierFile(dataOf(first)))?.isRemoved, undefined);
    },
  );
});
