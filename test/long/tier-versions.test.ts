/** A tier with two versions. The older program is built from these sources with a lower feature level. */
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { createGrpcClient } from "../../common/grpc/client.js";
import { VERSION } from "../../common/version.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "../support/at-end.js";
import {
  eventually,
  STABLE_LEADER,
  USES_ETCD_STORE,
  startCoordinatorTier,
} from "../support/coordinator-tier.js";
import type { CoordinatorTier, TierProcess } from "../support/coordinator-tier.js";
import { olderPrograms } from "../support/older-programs.js";
import { runProgram } from "../support/program.js";

const OLD = "0.9.0";

type Status = {
  readonly featureLevel: number;
  readonly coordinators: readonly { id: string; state: string; version: string; featureLevel: number }[];
};

test("two versions work together, the feature level rises after the last upgrade, and an old version is then refused", async (t) => {
  const older = await olderPrograms(t, { version: OLD, featureLevel: 0 });
  const isOld = new Set(["c1", "c2"]);
  const tier = await startCoordinatorTier(t, {
    yaml: "clusters: {web: {type: tcp}}",
    programs: (id) => (isOld.has(id) ? older : undefined),
    // At level 0, a change that is interrupted by an election is not retried.
    raft: () => STABLE_LEADER,
  });
  await tier.settled(0);
  await eventually(
    "all have reported their version",
    async () => levelsOf(await statusOf(tier)) === `c1:0 c2:0 c3:${FEATURE_LEVEL}`,
  );

  for (const [at, { id }] of tier.members.entries()) {
    const added = await tier.ask(id, "nodes", "add", "web", `10.0.0.${at + 1}:80`);
    assert.equal(added.code, 0, added.err);
  }
  // A newer leader does not use features that an older member would not understand.
  await eventually(
    "c3 leads",
    async () => (await tier.duckctl("coordinators", "transfer-leader", "c3")).code === 0,
  );
  assert.match(await addTwice(t, tier.of("c3"), "10.0.1.1:80"), /^CONFLICT/);

  await upgrade(tier.of("c1"), isOld);
  await eventually(
    "c1 reports its feature level",
    async () => levelsOf(await statusOf(tier)) === `c1:${FEATURE_LEVEL} c2:0 c3:${FEATURE_LEVEL}`,
  );
  assert.equal((await tier.duckctl("nodes", "add", "web", "10.0.0.4:80")).code, 0);
  assert.equal((await statusOf(tier)).featureLevel, 0);

  await upgrade(tier.of("c2"), isOld);
  await eventually("the level rises", async () => (await statusOf(tier)).featureLevel === FEATURE_LEVEL);
  await eventually("all know it", async () => {
    const levels = await Promise.all(
      tier.members.map(async ({ id }) => (await statusOf(tier, id)).featureLevel),
    );
    return levels.every((level) => level === FEATURE_LEVEL);
  });
  assert.equal(await addTwice(t, tier.of("c1"), "10.0.1.2:80"), "the same index");

  await eventually(
    "c3 has applied it",
    async () => (await tier.ask("c3", "nodes", "list", "web")).err === "",
  );
  const third = tier.of("c3");
  third.program().signal("SIGTERM");
  await third.program().ended;
  isOld.add("c3");
  const refused = third.launch();
  assert.notEqual(await refused.ended, 0);
  assert.match(
    refused.text(),
    new RegExp(
      `version ${escaped(OLD)} \\(feature level 0\\).*level ${FEATURE_LEVEL}.* version ${escaped(VERSION)}`,
    ),
  );
  assert.match(
    refused.text(),
    new RegExp(`Upgrade this coordinator to version ${escaped(VERSION)} or newer`, "i"),
  );
  isOld.delete("c3");
  await third.start();

  const newcomer = await tier.prepare("c4");
  if (USES_ETCD_STORE) {
    isOld.add("c4");
    assert.notEqual(await newcomer.launch().ended, 0);
    assert.match(
      newcomer.program().text(),
      new RegExp(`Upgrade this coordinator to version ${escaped(VERSION)}`, "i"),
    );
    assert.doesNotMatch(levelsOf(await statusOf(tier)), /c4/, "who was refused counts as no voter");
    return;
  }
  const { out } = await tier.duckctl("tokens", "create", "c4", "-o", "name");
  const args = ["join", tier.of("c1").raft, "--token", out.trim(), "-c", newcomer.file];
  const join = runProgram("duck-coordinator", args, process.env, [], older);
  assert.notEqual(await join.ended, 0);
  assert.match(
    join.text(),
    new RegExp(`"c4" runs version ${escaped(OLD)} .*level ${FEATURE_LEVEL}.* version ${escaped(VERSION)}`),
  );
});

async function upgrade(member: TierProcess, isOld: Set<string>): Promise<void> {
  member.program().signal("SIGTERM");
  assert.equal(await member.program().ended, 0);
  isOld.delete(member.id);
  await member.start();
}

async function statusOf(tier: CoordinatorTier, id?: string): Promise<Status> {
  const args = ["status", "-o", "json"];
  const { out } = await (id === undefined ? tier.duckctl(...args) : tier.ask(id, ...args));
  return JSON.parse(out) as Status;
}

function levelsOf({ coordinators }: Status): string {
  return coordinators
    .map(({ id, version, featureLevel }) => `${id}:${version === "" ? "?" : featureLevel}`)
    .join(" ");
}

/** Adds a node twice with the same request ID, and describes the result of the second attempt. */
async function addTwice(t: TestContext, member: TierProcess, addr: string): Promise<string> {
  const client = createGrpcClient(ControlService, member.grpc);
  atEnd(t, () => client.close());
  const request = { node: { cluster: "web", addr }, requestId: `r-${addr.replaceAll(/[.:]/g, "-")}` };
  const first = await client.call.addNode(request);
  try {
    const second = await client.call.addNode(request);
    return second.index === first.index && !second.isUnchanged ? "the same index" : "another index";
  } catch (thrown) {
    return (thrown as { readonly code: string }).code;
  }
}

function escaped(text: string): string {
  return text.replaceAll(".", "\\.");
}
