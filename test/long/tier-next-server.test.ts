/** duckctl tries the next server when the first is unusable, and reports changes whose outcome is unknown. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import {
  eventually,
  STABLE_LEADER,
  USES_ETCD_STORE,
  startCoordinatorTier,
} from "../support/coordinator-tier.js";
import { runDuckctl } from "../support/duckctl.js";
import type { CliResult } from "../support/duckctl.js";
import { sharedTier } from "../support/shared-tier.js";

const YAML = "clusters: {web: {type: tcp}}";
const tierToIsolate = sharedTier({ yaml: YAML });

test("duckctl skips a removed coordinator for changes and reads, and reports a lost response as an unknown outcome", async (t) => {
  // The leader must stay in office for as long as duckctl waits.
  const raft = () => (USES_ETCD_STORE ? "" : STABLE_LEADER);
  const tier = await startCoordinatorTier(t, { yaml: YAML, raft });
  await tier.settled();
  const [first, second] = [tier.of("c1"), tier.of("c2")];
  const duckctl = (...args: readonly string[]): Promise<CliResult> =>
    runDuckctl(["-s", `${first.grpc},${second.grpc}`, ...args]);
  assert.equal((await tier.ask("c2", "coordinators", "remove", "c1", "--yes")).code, 0);
  await eventually("c1 has no leader any more", async () =>
    /no leader/i.test((await tier.ask("c1", "status", "--stale")).out),
  );
  // c1 may have been the leader, and duckctl does not wait while there is none.
  await eventually("c2 has one", async () => (await tier.ask("c2", "clusters", "list")).err === "");

  const added = await duckctl("nodes", "add", "web", "10.0.0.1:80");
  const listed = await duckctl("nodes", "list", "web", "-o", "name");
  const tree = await duckctl("ls", "clusters");

  assert.deepEqual([added.code, listed.code, tree.code], [0, 0, 0], added.err + listed.err + tree.err);
  assert.match(listed.out, /10\.0\.0\.1:80/);

  // With etcd, a write does not need another coordinator.
  if (USES_ETCD_STORE) return;
  const leader = await tier.leader(["c2", "c3"]);
  const follower = tier.of(leader.id === "c2" ? "c3" : "c2");
  follower.program().signal("SIGSTOP");
  atEnd(t, () => void follower.program().signal("SIGCONT"));
  const unknown = await tier.ask(leader.id, "--timeout", "2s", "nodes", "add", "web", "10.0.0.2:80");
  assert.equal(unknown.code, 4, unknown.err);
  assert.match(unknown.err, /may or may not have been applied/);
  assert.match(unknown.err, /duckctl events/);
});

for (const role of ["leader", "follower"]) {
  test(`duckctl skips an isolated ${role} as long as the next server has a leader`, async (t) => {
    if (USES_ETCD_STORE) return t.skip("with etcd one coordinator suffices to lead");
    const tier = await startCoordinatorTier(t, { yaml: YAML, size: 1 });
    await tier.settled();
    const alone = await tierToIsolate();
    const leader = await alone.leader();
    const isSurvivor = ({ id }: { readonly id: string }): boolean =>
      (id === leader.id) === (role === "leader");
    const survivor = alone.members.find(isSurvivor) ?? leader;
    const lost = alone.members.filter((member) => member !== survivor);
    // To the survivor, this looks the same as a partition.
    await Promise.all(lost.map((member) => member.program().kill()));
    const servers = [survivor.grpc, tier.of("c1").grpc];

    const added = await runDuckctl(["-s", servers.join(","), "nodes", "add", "web", "10.0.0.1:80"]);
    const staleRead = await runDuckctl([
      "-s",
      [survivor, ...lost].map(({ grpc }) => grpc).join(","),
      "nodes",
      "list",
      "web",
    ]);

    assert.equal(added.code, 0, added.err);
    assert.match((await tier.duckctl("nodes", "list", "web", "-o", "name")).out, /10\.0\.0\.1:80/);
    assert.equal(staleRead.code, 0);
    assert.match(
      staleRead.err,
      new RegExp(`No leader in term \\d+: ${lost[0]?.id ?? ""} .*has been unreachable`),
    );
    assert.match(staleRead.err, new RegExp(`showing stale data from ${survivor.id} as of`));
  });
}
