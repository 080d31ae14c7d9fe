/** Changes that Kubernetes announces to the pods. */
import assert from "node:assert/strict";

import { eventually, kubectl, read, readSecret } from "./api.js";
import { SWITCHOVER, UNDISTURBED } from "./drill.js";
import type { Drill } from "./drill.js";
import { promote, untilHealthy, untilReplaced } from "./health.js";
import type { Component, Release } from "./release.js";

export const PLANNED_DRILLS: readonly Drill[] = [
  {
    name: "rolling-update",
    title: "Rolling update",
    goal: SWITCHOVER,
    // The last pod is replaced first, so the primary has to move twice.
    prepare: async (release) => promote(release, (await release.pods("redis")).at(-1)),
    async run(release) {
      const servers = await release.pods("redis");
      await kubectl("rollout", "restart", "statefulset/cache-redis");
      await untilReplaced(release, servers);
    },
  },
  {
    name: "drain",
    title: "Primary's node drained",
    goal: SWITCHOVER,
    async run(release) {
      const { node } = await release.primary();
      await kubectl("drain", node, "--delete-emptydir-data", "--timeout=4m");
      await untilHealthy(release);
      assert.ok(
        (await release.pods()).every((pod) => pod.node !== node),
        `${node} still has pods`,
      );
      await kubectl("uncordon", node);
    },
  },
  {
    name: "delete-primary",
    title: "Primary's pod deleted",
    goal: SWITCHOVER,
    async run(release) {
      const primary = await release.primary();
      await kubectl("delete", "pod", primary.name);
      await untilReplaced(release, [primary]);
    },
  },
  {
    name: "helm-upgrade",
    title: "`helm upgrade` of all pods",
    goal: SWITCHOVER,
    async run(release) {
      const readSecrets = (): Promise<unknown> => Promise.all(["cache-auth", "cache-trust"].map(readSecret));
      const [pods, secrets] = [await release.pods(), await readSecrets()];
      const annotation = `podAnnotations.drill=at-${Date.now()}`;
      await release.upgrade(`redis.${annotation}`, `coordinator.${annotation}`);
      assert.deepEqual(await readSecrets(), secrets, "The upgrade changed a Secret");
      await untilReplaced(release, pods);
    },
  },
];

export const RECONFIGURATION_DRILLS: readonly Drill[] = [
  {
    name: "scale-redis",
    title: "Redis scaled to 5, 2 and 3",
    goal: SWITCHOVER,
    async run(release) {
      await scale(release, "redis", 5);
      // The primary and two of its possible successors then stop together.
      await promote(release, (await release.pods("redis")).at(-1));
      const moves = async (): Promise<readonly { id: string }[]> =>
        JSON.parse(await release.duckctl("failovers", "list", "-o", "json")) as { id: string }[];
      const [before] = await moves();
      await scale(release, "redis", 2);
      assert.equal((await moves())[1]?.id, before?.id, "The primary did not move exactly once");
      await scale(release, "redis", 3);
    },
  },
  {
    name: "scale-coordinators",
    title: "Coordinators scaled to 5, 1 and 3",
    goal: UNDISTURBED,
    async run(release) {
      await scale(release, "coordinator", 5);
      await scale(release, "coordinator", 1);
      await scale(release, "coordinator", 3);
    },
  },
  {
    name: "config-map",
    title: "Valid and invalid ConfigMap",
    goal: UNDISTURBED,
    async run(release) {
      const pods = await release.pods();
      const { configRevision } = await release.status();
      await release.upgrade("failoverPolicy.backups=7");
      await eventually(async () =>
        assert.ok((await release.status()).configRevision > configRevision, "The change was not loaded"),
      );
      await untilHealthy(release);
      const active = await release.duckctl("config", "show");
      assert.match(active, /backups: 7/);

      const { data } = await read<{ data: { "clusterduck.yaml": string } }>("configmaps/cache-coordinator");
      await writeConfigMap(data["clusterduck.yaml"].replace("backups: 7", "backups: many"));
      await eventually(async () => assert.match(await release.problems(), /backups/));
      assert.equal(await release.duckctl("config", "show"), active);
      await writeConfigMap(data["clusterduck.yaml"]);
      await untilHealthy(release);
      assert.deepEqual(await release.pods(), pods);
    },
  },
];

async function scale(release: Release, component: Component, count: number): Promise<void> {
  await release.upgrade(`${component}.replicaCount=${count}`);
  await untilHealthy(release);
  assert.equal((await release.pods(component)).length, count);
}

async function writeConfigMap(text: string): Promise<void> {
  const patch = JSON.stringify({ data: { "clusterduck.yaml": text } });
  await kubectl("patch", "configmap", "cache-coordinator", "--patch", patch);
}
