/**
 * What happens to a trigger's command when the leader that started it is killed or stopped, with three coordinators.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import { eventually, USES_ETCD_STORE } from "../support/coordinator-tier.js";
import { longTest } from "../support/effort.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { sharedTier } from "../support/shared-tier.js";

type Run = {
  readonly id: string;
  readonly outcome: string;
  readonly exitCode: number | null;
  readonly attempts: number;
  readonly outputTail: string;
  readonly error: string;
};

const WAITS = 'echo x >> "$CLUSTER.begun"; while [ ! -e "$CLUSTER.go" ]; do sleep 0.2; done';
/** The action of each test's cluster. */
const ACTIONS = {
  returning: `retries: 2, timeout: 5m, commands: ['${WAITS}; echo last words']`,
  lost: `timeout: 10s, commands: ['${WAITS}']`,
  stopped: `commands: ['${WAITS}; echo last words']`,
};
const CLUSTERS = Object.entries(ACTIONS).map(
  ([name, action]) =>
    `${name}: {type: tcp, pass_without_checks: true, triggers: [{name: t, on: [nodes], do: [{type: shell, cwd: FOLDER, ${action}}]}]}`,
);

describe("a running trigger command", () => {
  const runningTier = sharedTier({
    yaml: `clusters: {${CLUSTERS.join(", ")}}`,
    // A long election timeout keeps the same leader until the test stops it, even on a busy machine.
    raft: () => (USES_ETCD_STORE ? "" : "heartbeat_interval: 300ms, election_timeout: 3s"),
  });

  longTest(
    "a killed leader's command keeps running, is not repeated by the new leader, and is recorded when its coordinator is back",
    async () => {
      const { tier, cluster, begun, finish } = await startRun(await runningTier(), "returning");

      const old = await tier.leader();
      await old.program().kill();
      const successor = await tier.leader(othersThan(tier, old.id));
      await addNode(tier, cluster, "10.0.0.2:80");
      const without = await eventually("both runs are listed", async () => {
        const found = await runsOf(tier, cluster);
        return found.length >= 2 && found;
      });
      await old.start();
      await eventually("it is back", async () =>
        ["follower", "leader"].includes((await rolesOf(tier)).get(old.id) ?? ""),
      );
      finish();
      const runs = await eventually("both have ended", async () => {
        const found = await runsOf(tier, cluster);
        return found.length === 2 && found.every(({ outcome }) => outcome === "succeeded") && found;
      });

      assert.deepEqual(
        without.map(({ outcome, attempts }) => [outcome, attempts]),
        [
          ["started", 1],
          ["pending", 0],
        ],
      );
      assert.deepEqual(
        runs.map(({ attempts, exitCode, outputTail }) => [attempts, exitCode, outputTail]),
        [
          [1, 0, "last words\n"],
          [1, 0, "last words\n"],
        ],
      );
      assert.equal(begun().length, 2, "one command for each event");
      assert.notEqual(successor.id, old.id);
    },
  );

  longTest(
    "a run whose coordinator does not come back fails at its timeout, and the next run proceeds",
    async () => {
      const { tier, cluster, begun, finish } = await startRun(await runningTier(), "lost");

      const old = await tier.leader();
      await old.program().kill();
      await tier.leader(othersThan(tier, old.id));
      finish();
      await addNode(tier, cluster, "10.0.0.2:80");
      const runs = await eventually("the next run has ended", async () => {
        const found = await runsOf(tier, cluster);
        return found[1]?.outcome === "succeeded" && found;
      });

      assert.equal(runs[0]?.outcome, "failed");
      assert.match(runs[0].error, /did not report a result in time/);
      assert.deepEqual([runs[0].attempts, begun().length], [1, 2]);
    },
  );

  longTest("a leader that gets SIGTERM records its run and transfers the leadership", async () => {
    const { tier, cluster, begun, finish } = await startRun(await runningTier(), "stopped");

    const old = await tier.leader();
    old.program().signal("SIGTERM");
    await old.program().event(({ event }) => event === "coordinator.stopping");
    finish();
    assert.equal(await old.program().ended, 0);
    await addNode(tier, cluster, "10.0.0.2:80");
    const runs = await eventually("both have ended", async () => {
      const found = await runsOf(tier, cluster);
      return found.length === 2 && found.every(({ outcome }) => outcome === "succeeded") && found;
    });

    assert.equal(runs[0]?.outputTail, "last words\n");
    assert.deepEqual(
      runs.map(({ attempts }) => attempts),
      [1, 1],
    );
    assert.equal(begun().length, 2);
    assert.ok(old.program().events.some(({ event }) => event === "tier.handed_over"));
  });
});

/** Adds a node to the cluster and waits until the leader's trigger command is running. `finish` lets commands exit. */
async function startRun(tier: CoordinatorTier, cluster: keyof typeof ACTIONS) {
  const begun = (): readonly string[] => linesOf(join(tier.folder, `${cluster}.begun`));
  await addNode(tier, cluster, "10.0.0.1:80");
  await eventually("the command begins", async () => begun().length === 1);
  return { tier, cluster, begun, finish: () => writeFileSync(join(tier.folder, `${cluster}.go`), "") };
}

/** Retries, because the request may first go to a leader that has just stopped. */
async function addNode(tier: CoordinatorTier, cluster: string, addr: string): Promise<void> {
  await eventually(`${addr} is added`, async () => {
    const { code } = await tier.duckctl("nodes", "add", cluster, addr, "--if-absent");
    return code === 0;
  });
}

/** Returns the runs in the order of their events. */
async function runsOf(tier: CoordinatorTier, cluster: string): Promise<readonly Run[]> {
  const { out } = await tier.duckctl("triggers", "runs", cluster, "-o", "json");
  const runs = JSON.parse(out || "[]") as Run[];
  return [...runs].sort((left, right) => Number(left.id) - Number(right.id));
}

async function rolesOf(tier: CoordinatorTier): Promise<ReadonlyMap<string, string>> {
  const { out } = await tier.duckctl("coordinators", "list", "-o", "json");
  const rows = JSON.parse(out || "[]") as { id: string; role: string }[];
  return new Map(rows.map(({ id, role }) => [id, role]));
}

function othersThan(tier: CoordinatorTier, id: string): readonly string[] {
  return tier.members.map((member) => member.id).filter((each) => each !== id);
}

function linesOf(path: string): readonly string[] {
  try {
    return readFileSync(path, "utf8").trim().split("\n");
  } catch {
    return [];
  }
}
