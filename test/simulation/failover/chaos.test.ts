/** `npm run chaos -- --simulate` on fixed seeds: on this tree, and on copies with a bug that the judge must find. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { TestContext } from "node:test";

import { hunt } from "../../chaos/hunt.js";
import { parseOptions } from "../../chaos/options.js";
import { Simulators } from "../../chaos/simulators.js";
import { temporaryFolder } from "../../support/at-end.js";
import { longTest } from "../../support/effort.js";
import { ROOT, runNode, withMutatedTree } from "../mutant-tree.js";
import { MUTANTS, mutate } from "./mutants.js";

/** The rule, the bug, and the first of the seeds that are tried. */
const BUGS = [
  ["one-writer", "an agent ignores the end of a lease"],
  // Replicas must differ by a confirmed write at a failover, which about 3 of 100 schedules achieve.
  ["confirmed-writes", "the replica with the least data is promoted", 66],
  ["last-copy", "a diverged dataset is overwritten"],
  ["no-refusal", "the lease ignores down_after"],
  ["writable-in-time", "no replica is eligible"],
  ["invariants", "the leader does not wait for a lease to expire"],
  ["honest-status", "status ignores the nodes"],
] as const;

/** Not among `MUTANTS`, because the scenarios do not run `status`. */
const STATUS_MUTANT = [
  "status ignores the nodes",
  "coordinator/api/status/problems/node-problems.ts",
  "if (nodes.length === 0) return needed",
  "if (true) return needed",
] as const;

/** Starting a simulator costs more than playing a schedule, so the tests share one. */
const thisTree = new Simulators();
after(() => thisTree.close());

async function simulate(
  t: TestContext,
  tree: Simulators,
  seeds: string,
  ...more: readonly string[]
): Promise<string> {
  const options = parseOptions([
    "--simulate",
    "--no-shrink",
    "--seeds",
    seeds,
    "--logs",
    await temporaryFolder(t),
    ...more,
  ]);
  let output = "";
  await hunt({ ...options, play: (schedule) => tree.play(schedule), print: (text) => void (output += text) });
  return output;
}

/** Each seed and the rule that it violates. */
function violationsIn(output: string): readonly string[] {
  const found = output
    .split(/^seed /m)
    .flatMap((section) =>
      [...section.matchAll(/^ {2}([a-z-]+), at /gm)].map(([, rule]) => `${Number.parseInt(section)} ${rule}`),
    );
  return [...new Set(found)];
}

test("simulated clients write, confirm and fail over without a violation", async (t) => {
  const output = await runNode(ROOT, [
    "test/chaos/chaos-program.ts",
    "--simulate",
    "--seeds",
    "3-4",
    "--logs",
    await temporaryFolder(t),
  ]);

  assert.deepEqual(violationsIn(output), []);
  for (const total of ["Failovers and switchovers", "Writes acknowledged", "Writes confirmed by WAIT 1"])
    assert.match(output, new RegExp(`^${total} +[1-9]`, "m"));
});

longTest("random schedules violate no rule", async (t) => {
  const output = await simulate(t, thisTree, "1-35,1000001-1000010,3000040-3000069");

  assert.match(output, /^Schedules +75$/m);
  assert.deepEqual(violationsIn(output), [], output);
});

for (const replicas of ["1", "2"])
  longTest(`wait_replicas: ${replicas} keeps the confirmed writes that are lost without it`, async (t) => {
    const output = await simulate(t, thisTree, "1-10", "--wait-replicas", replicas);

    assert.match(output, /^Schedules +10 +10$/m);
    assert.deepEqual(violationsIn(output), [], output);
    assert.match(output, /^ {2}lost despite a survivor +0 +[1-9]/m);
  });

/** Schedules that once found a bug, as options of `npm run chaos -- --simulate --seeds`. */
const REGRESSIONS = {
  "a flushed replica keeps its offset": "1742 --faults 1,4",
  "the replica that is ahead has just resynced": "772 --faults 2,3,4",
  "the link to the leader fails": "325 --faults 1",
  "a link flaps, and then the host is lost": "948 --faults 1,4,5",
  "the replicas stall before the primary is lost": "1809 --faults 2,5",
  "the coordinators are overloaded after the first promotion": "192 --faults 1",
  "an agent wakes behind a partition": "443",
  "an agent starts beside a stalled primary": "531 --faults 1,2",
  "only another coordinator reaches the replica": "567",
  "the primary loses power during a full sync": "754",
  "the coordinators read old reports after a stall": "1344 --faults 1,5",
  "a primary stalls before its agent has seen its promotion": "1486",
  "a new leader has not examined the servers": "3465 --faults 1,3",
  "the new primary's agent hears from the leader late": "1185 --faults 2,3",
  "writes arrive late from a stalled primary": "4524",
  "an agent wakes to an outdated refusal": "13034 --faults 1,4,5,6",
  "a new primary restarts with less than its predecessor has": "14327 --faults 1,5,6",
  "a new leader has never seen the predecessor of a restarted primary": "14327",
  "the first primary loses power while the leader attaches its replicas": "19201",
  "the primary waits for a replica before it shuts down": "20130",
  "a restarted replica has the same data as one that was stalled": "11296",
  "a former primary has restarted when its successor loses power": "10737",
  "an agent wakes just after a short network gap": "14429",
  "a deposed leader's command outlasts a partition": "14532 --faults 1,3,4",
  "a full sync arrives after its primary has restarted empty": "14014",
  "the target vanishes with its agent before its promotion": "7124 --wait-replicas 1",
  "the only coordinator that reaches a replica is down for a moment": "10980 --wait-replicas 1",
  "a new leader has seen only the unsynced end of the primary's AOF": "11138 --wait-replicas 1",
  "a stray write of an unfenced start outlasts the next primary": "10604 --wait-replicas 2",
  "a new leader is the only coordinator that cannot reach the fenced primary": "20149 --wait-replicas 1",
  "the coordinator that took over the leadership loses power": "20014 --wait-replicas 2",
  "a stalled replica that flushes before a sync wakes beside a restarted primary": "21330 --wait-replicas 1",
  "such a replica wakes when its former primary has become a replica": "20474 --wait-replicas 1",
  "stalled replicas catch up after the primary and the leader have lost power": "20385 --wait-replicas 2",
  "the cluster is renamed while two hosts are lost": "1000314",
  "the cluster is renamed while its primary is partitioned": "1000369",
  "the cluster is renamed just after a failover, and both servers restart": "1001110",
  "the cluster is renamed while its primary is frozen": "1002213 --wait-replicas 1",
  "a primary without an agent restarts fenced, and then shuts down": "1000127",
  "a replica without an agent restarts, and its primary is replaced": "1003495",
  "a port is blocked while a coordinator is missing": "1000256",
  "a port is blocked while the coordinators are overloaded": "1003633",
  "a port is blocked while the clients are idle": "1000006",
  "the only promotable replica is empty": "1000349",
  "the link to the only server flaps during its promotion": "1000397",
  "only other coordinators reach a node that was just added": "1000441",
  "the leader is lost before it commits that a replica is promotable": "1001150",
  "the best replica for a switchover has a blocked port": "1002288 --wait-replicas 1",
  "the link of a primary with min-replicas-to-write flaps": "1003614",
  "a primary loses power while it shuts down": "1003805",
  "a primary and its agent vanish together, and only their host returns": "1005095",
  "a replica waits for its sync when a primary with min-replicas-to-write is lost": "1005412",
  "a new leader sees the primary for a moment, and its only replica lags": "3972264 --wait-replicas 1",
  "a lagging replica catches up while there is no leader": "3001084",
  "the cluster is renamed while a replica has lost its primary": "3002291 --wait-replicas 1",
  "a firewall resets all connections of the primary": "3000390 --faults 1",
  "the replicas crash, and the primary is lost while it rejects writes": "1000101 --faults 1,6",
  "the replicas stall, and the primary is lost while it rejects writes": "3000143",
  "the primary crashes while it rejects writes during a full sync": "1001245",
  "the coordinators pause in turn when the primary is lost": "1005790",
  "a replica has a blocked port when a primary with min-replicas-to-write is lost": "3005033",
  "the best replica was drained, and the promotable one has restarted": "1003584",
  "a new primary restarts from a snapshot that lacks only its last moment": "3010013",
  "a primary loses the end of its AOF while there is no leader": "3010002",
  "an operator replaces a primary with min-replicas-to-write that still has a lease": "3010327",
  "the link of a primary that rejects writes flaps, and its replicas have restarted": "3010395",
  "a primary without a promotable replica restarts fenced, and then loses power": "3010850",
  "a stalled replica that flushes before a sync misses its primary's restart from an RDB file": "3011670",
  "another coordinator reaches the last replica only after several surveys": "3011259",
  "four servers need a backup, and one of them has no agent": "3011419",
  "a firewall rejects connections to a primary whose agent is overloaded": "3021298",
  "a firewall rejects connections to a primary whose link flaps": "3020853",
  "a new primary crashes while its predecessor is still in a script": "3011925",
  "a former primary wakes without its agent while its successor is stalled": "3400042",
  "a drained replica is promoted, and its drain ends before another server has caught up": "3401200",
  "the only node restarts unfenced, and gets a replica later": "3400057",
  "the agent of a primary with min-replicas-to-write reports, but receives nothing": "3400685",
  "a stalled coordinator reads an agent's last reports after a rename": "3400742",
  "the cluster is renamed when only an agent has seen that a replica has caught up": "3400374",
  "a primary and its agent exit when its replicas have long lost their links": "3402238 --wait-replicas 1",
  "all ports are blocked just after a switchover": "3401788",
  "a primary exits during a script": "3401284",
  "a replica is drained while the other is stalled, and the primary is partitioned": "3021104",
  "a firewall resets the primary's connections, and one replica notices that late": "3500046",
  "a coordinator reads an agent's old stream after its new one": "3501293",
  "the leader cannot reach the primary's host, and the only other coordinator can": "3501823",
  "the new primary's port is blocked just after a switchover": "3501596",
  "the primary's link is up for a moment every few seconds": "3501240",
  "the primary crashes just after a partition in which it accepted writes": "3505658",
  "the leader changes while the failover waits for data": "3507617",
  "an isolated primary is reachable again when a successor returns": "3507159",
  "the leader cannot reach a replica that is in sync, and is lost with the primary":
    "3509260 --faults 1,3,4,6,8",
  "the primary restarts without a fence after a minute without a leader": "3509449 --faults 1,3,4,5,7",
  "the chosen replica restarts empty before its promotion": "3509960",
  "a deposed leader's evidence is committed after its successor's": "3601199 --faults 1,2,3,4,6",
  "a former primary returns to a leader that has never seen it, and its agent hangs":
    "3600865 --faults 1,2,4",
  "a former primary restarts from a snapshot, without a fence or an agent": "3600161 --faults 8,9",
  "a firewall resets the connections of a primary that had lost its replica": "3611689 --faults 1,3",
  "an agent returns to a primary that has restarted and was promoted": "3611074 --faults 2,3,4,5,6",
  "a starved agent misses the promotion of its restarted server": "3611277 --faults 1,2,3,4,5,6",
  "the cluster is renamed while the agent of its primary hangs, and the primary restarts":
    "3611271 --faults 2,5,6,7,11",
  "the primary's host returns after the wait for data": "3611187 --faults 1,2,3,4,5,7",
  "the replicas restart without their agents long before the primary is lost": "3610287 --faults 2,3,6,7",
  "the primary stalls just before a switchover": "3610406 --faults 1,2,3,4",
  "the port of the only node is blocked": "3610923 --faults 2,4,6",
  "no coordinator reaches all servers, and one server waits for a role": "3610796 --faults 3,4,5",
  "the old primary is removed during the failover": "3612122 --wait-replicas 1 --faults 1,2,3,6",
  "all servers restart unfenced, and a former primary has diverged": "3612804 --wait-replicas 1 --faults 1,3",
  "all servers shut down, and the primary's host loses power meanwhile":
    "20673 --wait-replicas 2 --faults 1,2,4,5",
  "the primary receives nothing, and its agent reports the fence": "3621892 --faults 3,4",
  "a host dies slowly": "3620801 --faults 4,6",
  "the last replica of an isolated primary is removed": "3630068 --faults 1,3,6",
  "a firewall rejects a replica for a moment, and then the primary for good": "3630096 --faults 6,8",
  "the leader is on the host of an isolated primary whose agent is starved": "3631182 --faults 1,3,4",
  "an isolated primary runs a script": "3631716 --faults 1,3",
  "a replica that never synced has more keys than the restarted primary": "3640954 --faults 2,3,4,6,8",
  "one of two coordinators cannot reach a restarted primary": "3640423 --faults 1,2,3,5,7,8",
  "the port of a primary is blocked during a script": "3640579 --faults 3,4,6",
  "the cluster is renamed during a script, and its primary is partitioned": "3801116",
  "a new leader inherits a replica that is far behind, and the primary loses power": "3801043",
  "such a replica is stalled": "3801142",
  "a host loses power while its only replica is partitioned": "3800386",
  "the first primary is lost before a leader has recorded its replication ID": "3800874",
  "that primary returns long before the next leader": "3810473",
  "a replica catches up just as the leader and the primary stop": "3661413",
  "the replicas resync after a long script, and the primary crashes": "3661311",
  "a primary without an agent exits just before the next leader is elected": "3661947",
  "all servers stop while the leader is starved, and the primary's host stays off": "3661325",
  "the primary receives nothing, and only a drained replica is in sync": "3661737",
  "a replica's port is blocked just after its sync, and the primary is partitioned": "3660815",
  "the leader's link flaps while a primary with min-replicas-to-write waits for a fenced replica": "3661163",
  "the backup fails that such a primary waits for": "3661447",
  "such a primary lists connections that its replicas have closed": "3810336",
  "such a primary loses power with the leader while it rejects writes": "3801790",
  "the primary crashes as an operator switches over to an empty replica": "3660323",
  "a stalled server restarts unseen by its agent": "3661983",
  "a primary that had lost power is isolated just after its return": "3660109",
  "status is asked between two gaps of a flapping link": "3801178",
  "status is asked just after a script, behind a blocked port": "3800517",
  "only another coordinator reaches a replica of the former primary": "3822673",
  "status is asked just after all hosts wake, and a new leader is behind a blocked port": "3910953",
  "status is asked just after the promotion of a server behind a blocked port": "3821205",
  "the last replica of a primary behind a blocked port is removed": "3910567",
  "the best server restarts again during the wait for data": "3821673",
  "status is asked when a script ends on a primary behind a blocked port": "3971485",
  "a replica has been partitioned under three leaders when the primary is lost": "4002677 --wait-replicas 1",
  "a partitioned replica of an idle primary lacks one ping": "4002260 --wait-replicas 1",
  "the disks of two primaries stall within a minute": "4000943",
  "an operator promotes a replica while the port of the leader's own primary is blocked": "4201499",
  "the leader changes as the primary's port is blocked": "4101000",
  "the replicas lose power during a switchover, and the primary resumes": "5003536 --faults 1,2",
  "the replicas resync after a script on a primary with min-replicas-to-write": "5001611 --faults 2,5,7",
  "a primary loses power with the leader after a burst that made it reject writes": "4301605 --faults 3,7,8",
  "the cluster is renamed just after a firewall has reset the primary's connections":
    "4301229 --faults 4,5,6",
  "such a firewall drops all packets later": "5100285 --faults 1,2,4,7",
  "a new primary crashes, its replica is outdated, and its predecessor has restarted":
    "5005395 --faults 6,7,8",
  "a script ends behind a blocked port under a new leader": "4202604 --wait-replicas 1 --no-setting-off",
  "the coordinators are starved while the primary's port is blocked": "4100797 --faults 5,6,10",
  "the leader's link flaps while a server needs a backup": "5000258 --faults 6,7",
  "a primary with min-replicas-to-write loses its replicas during one short gap": "5200648 --wait-replicas 1",
  "a restarted primary accepts writes before it has a backlog, and loses power when idle": "5300290",
  "a primary restarts fenced, and shuts down with the leader": "5401416 --faults 4,10,12",
  "such a primary shuts down while no majority runs": "5400878 --faults 3,5,7,11",
  "a primary crashes with its agent while its replicas are partitioned or stalled":
    "5402174 --wait-replicas 1 --no-setting-off --faults 2,5,6",
  "the leader reaches neither the only server nor its host's coordinator after a restart": "5500060",
  "the nodes change while a replica that flushes before a sync is stalled": "5600525 --faults 2,6,7",
  "a primary restarts fenced with its agent, and is lost under the next leader": "5500363",
  "a replica has lagged since before the last election when the primary's port is blocked": "5601088",
  "a coordinator is elected after a partition in which a new primary worked and lost power": "5711330",
};

for (const [situation, options] of Object.entries(REGRESSIONS))
  longTest(`no rule is violated when ${situation}`, async (t) => {
    const [seed = "", ...more] = options.split(" ");

    const output = await simulate(t, thisTree, seed, ...more);

    assert.match(output, /^Schedules( +1)+$/m);
    assert.deepEqual(violationsIn(output), [], output);
  });

longTest("a seed gives the same run every time, whatever was played before it", async (t) => {
  const totals = async (seeds: string) =>
    (await simulate(t, thisTree, seeds)).replace(/^[^]*\nSchedules/, "");

  assert.equal(await totals("9,4"), await totals("4,9"));
});

/** The first violation of the rule in 35 schedules. */
async function firstViolation(
  t: TestContext,
  folder: string,
  rule: string,
  firstSeed: number,
): Promise<string> {
  const tree = new Simulators(folder);
  try {
    for (let seed = firstSeed; seed < firstSeed + 35; seed++) {
      const found = violationsIn(await simulate(t, tree, String(seed))).find((each) =>
        each.endsWith(` ${rule}`),
      );
      if (found !== undefined) return found;
    }
  } finally {
    tree.close();
  }
  return assert.fail(`No schedule violates ${rule}`);
}

for (const [rule, name, firstSeed = 1] of BUGS)
  longTest(`random schedules violate ${rule} if ${name}`, async (t) => {
    const mutant = [...MUTANTS, STATUS_MUTANT].find((each) => each[0] === name);
    assert.ok(mutant !== undefined);

    const found = await withMutatedTree(mutate(mutant), (folder) =>
      firstViolation(t, folder, rule, firstSeed),
    );

    const withoutBug = await simulate(t, thisTree, String(Number.parseInt(found)));
    assert.match(withoutBug, /^Schedules +1$/m);
    assert.deepEqual(violationsIn(withoutBug), []);
  });
