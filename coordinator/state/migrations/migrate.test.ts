import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import type { ReplicatedConfig } from "../../../common/config/model.js";
import { withoutFields } from "../../../test/support/cluster-config.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { StateMachine } from "../machine.js";
import type { CommandResult } from "../model.js";

const YAML = "clusters: {web: {type: tcp, balancers: {edge: {type: haproxy, path: /lb.cfg, reload: none}}}}";
const CURRENT = parse(YAML);
const LEVEL_1 = withoutFields(CURRENT, "template", "check", "health");

test("a configuration from an older log or snapshot equals the same file parsed today", () => {
  const machine = machineAt(1);

  configure(machine, LEVEL_1, YAML);

  assert.deepEqual(machine.view.config.value, CURRENT);
  assert.deepEqual(restoreMachine(snapshotOf(machine)).view.config.value, CURRENT);
});

test("a rollback returns to migrated settings, and snapshots keep the stored form for older coordinators", () => {
  const machine = machineAt(14);
  const changed = YAML.replace("reload:", "algorithm: source, reload:");
  configure(machine, LEVEL_1, YAML);
  configure(machine, withoutFields(parse(changed), "template", "check", "health"), changed);

  const restored = restoreMachine(snapshotOf(machine));

  assert.deepEqual(restored.view.rollouts.get("edge")?.before, CURRENT.balancers["edge"]);
  assert.doesNotMatch(Buffer.from(snapshotOf(restored)).toString(), /"(template|check|health)"/);
  assert.deepEqual(snapshotOf(restored), snapshotOf(machine));
});

test("an entry that only adds the defaults stays a revision, so later entries that refer to it are accepted", () => {
  // A level 14 coordinator writes such an entry when it first starts on level 1 data.
  const machine = machineAt(14);
  configure(machine, LEVEL_1, YAML);
  const restored = restoreMachine(snapshotOf(machine));

  for (const each of [machine, restored]) {
    configure(each, CURRENT, YAML);
    const result = configure(each, parse("clusters: {}"), "clusters: {}", each.view.index);

    assert.deepEqual(result, { isAccepted: true });
  }
});

test("added defaults count as a change of the load balancer only while older coordinators see one", () => {
  const changed = YAML.replace("type: tcp", "type: tcp, min_active_nodes: 1");
  const outcomes = [14, 15].map((level) => {
    const machine = machineAt(level);
    configure(machine, LEVEL_1, YAML);
    configure(machine, parse(changed), changed);
    return [machine.view.config.origin?.what, machine.view.rollouts.size];
  });

  assert.deepEqual(outcomes, [
    ['changed "web"; changed balancer "edge"', 1],
    ['changed "web"', 0],
  ]);
});

function parse(yaml: string): ReplicatedConfig {
  return parseConfigText(yaml, "test.yaml").replicated;
}

function machineAt(level: number): StateMachine {
  const machine = new StateMachine();
  apply(machine, { type: "raiseFeatureLevel", level, version: "test" });
  return machine;
}

function configure(
  machine: StateMachine,
  config: ReplicatedConfig,
  yaml: string,
  ifRevision: number | null = null,
): CommandResult {
  return apply(machine, { type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision });
}

function apply(machine: StateMachine, command: Command): CommandResult {
  const payload = encodeCommand({ atMs: 1, by: "test", command });
  return machine.apply({ index: machine.view.index + 1, term: 1, payload }).result;
}
