/** Faults that come without notice. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";

import { lab } from "../lab.js";
import { callOnce } from "../plain-client.js";
import { NODES, eventually, kubectl, read } from "./api.js";
import type { Pod } from "./api.js";
import { SWITCHOVER, UNDISTURBED } from "./drill.js";
import type { Drill } from "./drill.js";
import { promote, untilHealthy, untilReplaced } from "./health.js";
import type { Release } from "./release.js";

/** The default, which the chart keeps. */
const DOWN_AFTER_MS = 5_000;
/** Longer than the primary's lease, the readiness probes' threshold and the DNS cache. */
const OUTAGE_MS = 35_000;

export const FAILURE_DRILLS: readonly Drill[] = [
  {
    name: "kill-redis",
    title: "Redis killed",
    goal: { pauseMs: 3_000 },
    run: (release) => killRedis(release),
  },
  {
    name: "wait-replicas",
    title: "`wait_replicas: 1` set, Redis killed, then unset",
    goal: { pauseMs: 3_000 },
    async run(release) {
      const set = async (count: number): Promise<void> => {
        const servers = await release.pods("redis");
        await release.upgrade(`failoverPolicy.wait_replicas=${count}`);
        await untilReplaced(release, servers);
      };
      await set(1);
      await eventually(async () => assert.match(await release.duckctl("config", "show"), /wait_replicas: 1/));
      await untilHealthy(release);
      assert.deepEqual(await callOnce(release.target(), "CONFIG", "GET", "appendfsync"), [
        "appendfsync",
        "always",
      ]);
      await killRedis(release);
      await untilHealthy(release);
      assert.match(
        await release.duckctl("failovers", "show"),
        /failed over[^]*Confirmed writes: proven complete/,
      );
      await set(0);
    },
  },
  {
    name: "delete-coordinators",
    title: "All coordinators deleted",
    goal: UNDISTURBED,
    async run(release) {
      const servers = await release.pods("redis");
      // The cordon keeps the replacements pending.
      await kubectl("cordon", ...NODES);
      await kubectl("delete", "pods", "-l", "app.kubernetes.io/component=coordinator");
      await delay(OUTAGE_MS);
      assert.ok(
        (await release.pods("coordinator")).every(({ node }) => node === ""),
        "A coordinator is running",
      );
      await kubectl("uncordon", ...NODES);
      await untilHealthy(release);
      // A pod that was unready in between has a later readySince.
      assert.deepEqual(await release.pods("redis"), servers);
    },
  },
  powerOffDrill({ name: "power-off", title: "Primary's node powered off", hasLeader: false }),
  {
    name: "stop-api",
    title: "API server stopped",
    goal: UNDISTURBED,
    run: (release) => withoutApiServer(release, () => delay(OUTAGE_MS)),
  },
  {
    name: "coordinator-volume",
    title: "Leader's volume lost",
    goal: UNDISTURBED,
    async run(release) {
      const leader = await release.leader();
      await loseVolume(release, leader);
      // It must join as a new Raft member, because it has forgotten its votes.
      assert.match(await kubectl("logs", leader.name), /"tier\.joined"/);
    },
  },
  powerOffDrill({
    name: "power-off-leader",
    title: "Node of primary and leader powered off",
    hasLeader: true,
  }),
  {
    name: "delete-all",
    title: "All pods deleted together",
    goal: { lost: 0 },
    async run(release) {
      const pods = await release.pods();
      await kubectl("delete", "pods", "--all", "--wait=false");
      await untilReplaced(release, pods);
    },
  },
  {
    name: "redis-volume",
    title: "Primary's pod and volume deleted",
    goal: SWITCHOVER,
    run: async (release) => loseVolume(release, await release.primary()),
  },
  {
    name: "failover-without-api",
    title: "Failover without the API server",
    // The Service cannot change until the API server is back.
    goal: {},
    async run(release) {
      const primary = await release.primary();
      const replicas = (await release.pods("redis")).filter(({ name }) => name !== primary.name);
      await withoutApiServer(release, async () => {
        await assert.rejects(
          callOnce(release.target(primary.ip), "SHUTDOWN", "NOSAVE", "NOW"),
          /closed|ECONNRESET/,
        );
        await eventually(async () =>
          callOnce(release.target((await release.primary(replicas)).ip), "SET", "promoted", 1),
        );
      });
    },
  },
];

function powerOffDrill({
  name,
  title,
  hasLeader,
}: {
  name: string;
  title: string;
  hasLeader: boolean;
}): Drill {
  return {
    name,
    title,
    goal: { pauseMs: DOWN_AFTER_MS + 5_000 },
    async prepare(release) {
      await spreadPods(release);
      const leader = await release.leader();
      const candidates = [await release.primary(), ...(await release.pods("redis"))];
      await promote(
        release,
        candidates.find(({ node }) => (node === leader.node) === hasLeader),
      );
    },
    async run(release, traffic) {
      const primary = await release.primary();
      assert.equal(
        (await release.leader()).node === primary.node,
        hasLeader,
        "The leader moved before the fault",
      );
      await lab(["power-off", primary.node]);
      try {
        await traffic.untilWriting();
      } finally {
        // The former primary returns with its data while the clients still write.
        await lab(["power-on", primary.node]);
      }
      await untilRestarted(release, primary);
    },
  };
}

/** After a drain, two pods of a StatefulSet share a node, and Kubernetes never moves them back. */
async function spreadPods(release: Release): Promise<void> {
  for (const component of ["coordinator", "redis"] as const)
    await eventually(async () => {
      const pods = await release.pods(component);
      const crowded = pods.find((pod) => pods.some((other) => other !== pod && other.node === pod.node));
      if (crowded === undefined) return;
      await kubectl("delete", "pod", crowded.name);
      await untilHealthy(release);
      assert.fail(`${crowded.name} keeps sharing a node`);
    });
}

async function untilRestarted(release: Release, { name, restarts }: Pod): Promise<void> {
  await eventually(async () =>
    assert.ok(
      (await release.pods()).some((pod) => pod.name === name && pod.restarts > restarts),
      `${name} did not restart`,
    ),
  );
}

async function withoutApiServer(release: Release, action: () => Promise<void>): Promise<void> {
  await lab(["stop-api"]);
  try {
    await action();
    await eventually(async () => assert.match(await release.problems(), /Kubernetes|API server/i));
    await assert.rejects(release.pods(), /ECONNREFUSED/);
  } finally {
    await lab(["start-api"]);
  }
}

async function loseVolume(release: Release, pod: Pod): Promise<void> {
  const claim = `persistentvolumeclaims/data-${pod.name}`;
  const volume = async (): Promise<string> =>
    (await read<{ spec: { volumeName: string } }>(claim)).spec.volumeName;
  const former = await volume();
  await kubectl("delete", claim, `pods/${pod.name}`, "--wait=false");
  await untilReplaced(release, [pod]);
  await untilHealthy(release);
  assert.notEqual(await volume(), former, `${pod.name} kept its volume`);
}

export async function killRedis(release: Release, among?: readonly Pod[]): Promise<void> {
  const primary = await release.primary(among);
  const pid = Number(await release.info(primary.ip, "process_id"));
  await kubectl("exec", primary.name, "-c", "agent", "--", "sh", "-c", `kill -9 ${pid}`);
  await untilRestarted(release, primary);
}
