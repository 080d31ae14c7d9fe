/** The rolling upgrade of docs/how-to/upgrading.md under traffic, with node failures at each mix of versions. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { VERSION } from "../../common/version.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { succeed } from "../support/duckctl.js";
import { startDeployment } from "./deployment.js";
import { UpgradeMonitor, queryDuckctl } from "./monitor.js";
import { THIS_CHECKOUT } from "./old-checkout.js";
import { createOperatorState, readOperatorState } from "./operator-state.js";

/** One for each injected failure: older releases wait for a minute between automatic failovers of one cluster. */
const REDIS_CLUSTERS = ["redis1", "redis2", "redis3", "redis4"];

export async function rollingUpgrade(context: Pick<TestContext, "after">, old: string): Promise<void> {
  const deployment = await startDeployment(context, old, REDIS_CLUSTERS);
  const { tier, agentIds, stop, startUpgraded, duckctlOf } = deployment;
  const oldDuckctl = (...args: readonly string[]) => duckctlOf(old, ...args);
  const monitor = await UpgradeMonitor.start(context, deployment);
  await createOperatorState(oldDuckctl);
  const state = await readOperatorState(oldDuckctl);
  const level = async () => (await queryDuckctl<{ featureLevel: number }>(deployment, "status")).featureLevel;
  const oldLevel = await level();
  const step = async (title: string, action: () => Promise<unknown>): Promise<void> => {
    await action();
    await monitor.verify();
    process.stdout.write(`ok  level ${await level()}  ${title}\n`);
  };
  const upgradeCoordinator = (id: string) =>
    step(`upgrade coordinator ${id}`, async () => {
      await stop(id);
      assert.equal(await level(), oldLevel, `the feature level rose before ${id} was upgraded`);
      await startUpgraded(id);
    });
  const transferLeader = (id: string) => succeed(tier, "coordinators", "transfer-leader", id);
  const failNodes = (mix: string) =>
    step(`a web server and a Redis primary fail: ${mix}`, () => monitor.failNodes());

  await step(`start ${(await oldDuckctl("version")).trim()}`, () => transferLeader("c3"));
  await upgradeCoordinator("c1");
  await failNodes("old leader, one new follower");
  await upgradeCoordinator("c2");
  // An election can happen at any time, so a new leader must work at the old level too.
  await step("transfer leadership to the new c1", () => transferLeader("c1"));
  await failNodes("new leader, one old follower");
  await step("transfer leadership back to the old c3", () => transferLeader("c3"));
  await upgradeCoordinator("c3");
  await step("the feature level is the new one", () => tier.settled(FEATURE_LEVEL));
  await failNodes("new coordinators, old agents");
  for (const id of agentIds) await step(`upgrade agent ${id}`, () => stop(id).then(() => startUpgraded(id)));
  await failNodes("all programs new");

  await step(
    `all programs are ${VERSION}; the old and the new duckctl show the same state as before`,
    async () => {
      for (const kind of ["coordinators", "agents"]) {
        const programs = await queryDuckctl<{ version: string }[]>(deployment, kind, "list");
        assert.deepEqual(new Set(programs.map(({ version }) => version)), new Set([VERSION]), kind);
      }
      for (const checkout of [old, THIS_CHECKOUT])
        assert.deepEqual(await readOperatorState((...args) => duckctlOf(checkout, ...args)), state);
    },
  );
  process.stdout.write(`passed: ${monitor.summary()}\n`);
}
