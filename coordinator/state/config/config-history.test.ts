import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterOf } from "../../../test/support/cluster-config.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { MAX_FORMER_CONFIGS } from "../bounds.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { SINCE } from "../features.js";
import { StateMachine } from "../machine.js";

test("former configurations are kept up to the limit, once all coordinators support that", () => {
  const machine = new StateMachine();
  const apply = (command: Command, by = "api:ann"): void => {
    const payload = encodeCommand({ atMs: 1_000, by, command });
    machine.apply({ index: machine.view.index + 1, term: 1, payload });
  };
  const configure = (yaml: string, reason?: string): void => {
    const config = { clusters: { [yaml]: clusterOf({ name: yaml }) }, balancers: {} };
    const text = { config, yaml, source: "api", fileHash: "", ifRevision: null } as const;
    apply({ type: "applyConfig", ...text, ...(reason === undefined ? {} : { reason }) });
  };
  configure("a");
  configure("b");
  assert.equal(machine.view.formerConfigs.length, 0);
  assert.equal(machine.view.config.origin, undefined);

  apply({ type: "raiseFeatureLevel", level: SINCE.configHistory, version: "1" });
  configure("c", "for fun");

  const [former] = machine.view.formerConfigs;
  const author = { atMs: 1_000, by: "api:ann" };
  assert.deepEqual(former, {
    revision: 2,
    source: "api",
    yaml: "b",
    origin: { ...author, reason: "", what: "" },
  });
  assert.deepEqual(machine.view.config.origin, {
    ...author,
    reason: "for fun",
    what: 'added "c"; removed "b"',
  });
  for (let at = 0; at <= MAX_FORMER_CONFIGS; at++) configure(`d${at}`);
  assert.equal(machine.view.formerConfigs.length, MAX_FORMER_CONFIGS);
  assert.equal(machine.view.formerConfigs.at(-1)?.yaml, `d${MAX_FORMER_CONFIGS - 1}`);
  const restored = restoreMachine(snapshotOf(machine));
  assert.deepEqual(restored.view.formerConfigs, machine.view.formerConfigs);
  assert.deepEqual(snapshotOf(restored), snapshotOf(machine));
});
