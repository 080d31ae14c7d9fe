/** The state in which every drill starts and must end. */
import assert from "node:assert/strict";

import { callOnce } from "../plain-client.js";
import { clusterIpOf, endpointsOf, eventually, read } from "./api.js";
import type { Pod } from "./api.js";
import type { Component, Release } from "./release.js";

type StatefulSet = {
  metadata: { generation: number };
  spec: { replicas: number };
  status: { observedGeneration?: number; updatedReplicas?: number };
};

export async function untilHealthy(release: Release): Promise<void> {
  await eventually(async () => {
    const coordinators = await readyPods(release, "coordinator");
    const servers = await readyPods(release, "redis");
    await checkServices(release, servers);
    const problems = await release.problems();
    assert.equal(problems, "", `The status has problems: ${problems}`);
    const status = await release.status();
    assert.equal(
      status.coordinators.length,
      coordinators.length,
      "The status must list one coordinator per pod",
    );
    assert.equal(status.agents.length, servers.length, "The status must list one agent per pod");
    assert.match(await release.duckctl("status", "--check"), /^No problems$/m);
  });
}

/** Moves the primary, so that the next fault hits it. */
export async function promote(release: Release, pod: Pod | undefined): Promise<void> {
  assert.ok(pod, "No Redis pod suits this drill");
  if ((await release.primary()).name === pod.name) return;
  await release.duckctl("nodes", "promote", release.name, `${release.hostOf(pod)}:6379`);
  await untilHealthy(release);
  assert.equal((await release.primary()).name, pod.name);
}

export async function untilReplaced(release: Release, former: readonly Pod[]): Promise<void> {
  await eventually(async () => {
    const current = await release.pods();
    for (const { name, uid } of former)
      assert.ok(
        current.some((pod) => pod.name === name && pod.uid !== uid),
        `${name} was not replaced`,
      );
  }, 300_000);
}

async function readyPods(release: Release, component: Component): Promise<readonly Pod[]> {
  const name = `${release.name}-${component}`;
  const { metadata, spec, status } = await read<StatefulSet>(`statefulsets/${name}`, "apis/apps");
  const pods = await release.pods(component);
  for (const pod of pods) assert.ok(pod.readySince, `${pod.name} is not ready`);
  assert.equal(pods.length, spec.replicas, `${name} has ${pods.length} of ${spec.replicas} pods`);
  assert.ok(
    status.observedGeneration === metadata.generation && status.updatedReplicas === spec.replicas,
    `${name} is still updating`,
  );
  return pods;
}

async function checkServices(release: Release, servers: readonly Pod[]): Promise<void> {
  const { name } = release;
  const primary = await release.primary(servers);
  assert.deepEqual(
    await endpointsOf(`${name}-primary`),
    [primary.ip],
    "The primary Service must route to the primary",
  );
  await callOnce(release.target(), "SET", "release", name);

  const replicas = servers.filter((pod) => pod !== primary).map(({ ip }) => ip);
  assert.deepEqual(
    await endpointsOf(`${name}-replicas`),
    replicas.sort(),
    "The replica Service must route to all replicas",
  );
  const history = await release.info(primary.ip, "master_replid");
  for (const ip of [...replicas, await clusterIpOf(`${name}-replicas`)]) {
    assert.equal(await release.info(ip, "master_link_status"), "up", `${ip} is not in sync`);
    assert.equal(await release.info(ip, "master_replid"), history, `${ip} replicates from another server`);
  }

  for (const ip of [...(await endpointsOf(`${name}-sentinel`)), await clusterIpOf(`${name}-sentinel`)]) {
    const reply = String(
      await callOnce(release.target(ip, 26379), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", name),
    );
    const expected = [primary.ip, release.hostOf(primary)].map((host) => `${host},6379`);
    assert.ok(
      expected.includes(reply),
      `The Sentinel endpoint ${ip} returns ${reply}, and the primary is ${primary.name}`,
    );
  }
}
