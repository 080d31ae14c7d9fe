import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { ClusterduckError } from "../../common/errors.js";
import { silentLogger } from "../../common/logging/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { until } from "../../test/support/until.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { FEATURE_LEVEL } from "../state/features.js";
import { ConfigFileSync } from "./config-file-sync.js";
import { PROJECTION_DELAY_MAX_MS } from "./projected-versions.js";

/** Coordinators 1 to 3 have version "o" of a ConfigMap, and 4 has a new volume. A version is the tag of a cluster. */
async function sharedConfigMap(t: TestContext) {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" }, "leader");
  let applied = "";
  replica.onApplied(() => (applied += replica.state.config.value.clusters["web"]?.tags?.[0] ?? ""));
  const parse = (text: string, pod = "") => ({
    text,
    config: parseConfigText(text, "/c.yaml", { POD: pod }),
  });
  const file = (version: string, { more = "", pod = "" } = {}) => ({
    ...parse(`clusters: {web: {type: tcp, tags: ["${version}"]}${more}}`, pod),
    projectedAtMs: clock.wallMs(),
  });
  const syncs = new Map<string, ConfigFileSync>();
  const folder = await temporaryFolder(t);
  /** Starts a coordinator with the data directory of its previous run, if any. */
  const restart = (id: string): ConfigFileSync => {
    syncs.get(id)?.close();
    mkdirSync(join(folder, id), { recursive: true });
    const sync = new ConfigFileSync({
      coordinatorId: id,
      directory: join(folder, id),
      source: { path: "/c.yaml", read: () => assert.fail(), parse: async (text) => parse(text) },
      isAlone: false,
      extensions: {},
      replica,
      clock,
      logger: silentLogger,
      signal: t.signal,
    });
    syncs.set(id, sync);
    return sync;
  };
  for (const id of "1234") restart(id);
  const of = (id: string): ConfigFileSync => syncs.get(id) ?? assert.fail();
  /** In "1a 2b", coordinator 1 receives version "a", and then coordinator 2 receives "b". */
  const deliver = async (steps: string): Promise<void> => {
    for (const step of steps.split(" ")) {
      await clock.advance(10_000);
      await of(step.charAt(0)).apply(file(step.slice(1), { pod: step.charAt(0) }), { isAgreed: false });
    }
  };
  await deliver("1o 2o 3o");
  return { clock, replica, file, of, restart, deliver, applied: () => applied };
}

for (const [name, steps, expected] of [
  ["late copies", "1a 1b 2a 3a 2b 3b", "oab"],
  ["a skipped version", "1a 2b 3b 1b", "oab"],
  ["a rollback", "1a 2a 3a 2o 1o 3o", "oao"],
  ["a rollback that overtakes the edit", "1a 1o 2a 2o", "oao"],
  ["a late replay of a rollback", "1a 1b 1a 2a 2b 2a 3a", "oaba"],
  ["a restart with the old version", "1a 2o 2a 3a", "oa"],
  ["a new volume with the old version", "1a 4o 4a 2a 3a", "oa"],
  ["a variable that differs between pods", "1${POD} 4${POD} 2${POD} 1${POD} 3${POD}", "o123"],
] as const) {
  test(`each version of a ConfigMap is applied in order: ${name}`, async (t) => {
    const { clock, of, deliver, applied } = await sharedConfigMap(t);

    await deliver(steps);
    await clock.advance(PROJECTION_DELAY_MAX_MS);

    assert.equal(applied(), expected);
    for (const id of "1234") assert.equal(of(id).fileProblem, null);
  });
}

test("a new volume brings a new version, and a stale volume is reported until its pod restarts", async (t) => {
  const { clock, of, file, restart, deliver, applied } = await sharedConfigMap(t);
  const problem = () => of("1").fileProblem?.message;

  await deliver("4a");
  assert.deepEqual([applied(), problem()], ["oa", undefined]);
  await clock.advance(PROJECTION_DELAY_MAX_MS);

  assert.match(problem() ?? "", /differs from the version/);
  assert.match(of("1").fileProblem?.hint ?? "", /^Restart this pod/);

  await restart("1").applyAtStart(file("a"));
  await clock.advance(PROJECTION_DELAY_MAX_MS);

  assert.deepEqual([applied(), problem()], ["oa", undefined]);
});

test("a rollback that only a coordinator without the edit receives is applied after the delay", async (t) => {
  const { clock, of, file, deliver, applied } = await sharedConfigMap(t);
  await deliver("1a 4o");
  assert.equal(applied(), "oa");

  await clock.advance(PROJECTION_DELAY_MAX_MS);

  await until(() => applied() === "oao", "the rollback");
  assert.deepEqual(await of("4").apply(file("o"), { isAgreed: false }), { hasChanged: false });
});

test("a version that waited for a leader does not replace a later one", async (t) => {
  const { clock, replica, of, file, deliver, applied } = await sharedConfigMap(t);
  const earlier = file("a");
  const barrier = t.mock.method(replica, "readBarrier", () =>
    Promise.reject(new ClusterduckError("NOT_LEADER", "no leader")),
  );
  const starting = of("4").applyAtStart(earlier);
  await clock.settle();
  barrier.mock.restore();
  clock.stepWall(1);

  await of("4").apply(file("b"), { isAgreed: false });
  await deliver("1b");
  await starting;
  await of("2").apply(earlier, { isAgreed: false });

  assert.equal(applied(), "ob");
});

test("changes made through the API survive a ConfigMap's edits, or conflict with them", async (t) => {
  const { replica, file, deliver } = await sharedConfigMap(t);
  const applyByApi = (version: string) => {
    const { text: yaml, config } = file(version, { more: ", api: {type: tcp}" });
    return replica.propose(
      { type: "applyConfig", config: config.replicated, yaml, source: "api", fileHash: "", ifRevision: null },
      "admin",
    );
  };

  await applyByApi("o");
  await deliver("1a 2b");
  await applyByApi("x");
  await assert.rejects(deliver("2c"), /clusters\.web\.tags changed both/);
  await applyByApi("c");
  await deliver("2c 3d");

  const { web, api } = replica.state.config.value.clusters;
  assert.deepEqual([web?.tags, api?.name], [["d"], "api"]);
});
