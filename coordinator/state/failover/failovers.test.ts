import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { withTerms } from "../../../test/support/failover-views.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { MAX_FINISHED_FAILOVERS, MAX_FAILOVER_STEPS } from "../bounds.js";
import { configLossesOf } from "../config/config-losses.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { FEATURE_LEVEL } from "../features.js";
import { primaryRecord } from "./primary.js";
import { StateMachine } from "../machine.js";
import type { FailoverStep } from "./model.js";

test("steps and data loss can be added to a failover after it has ended, up to a limit", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");
  apply({ type: "beginFailover", cluster: "cache", from: "a:1", to: "b:1" });
  const id = String(machine.view.index);
  const step = (text: string): FailoverStep => ({ atMs: 1, text });
  apply({ type: "noteFailover", id, steps: [step("one")] });
  apply({ type: "endFailover", id, isDone: true, note: "", pauseMs: null });

  const many = Array.from({ length: MAX_FAILOVER_STEPS }, (_, at) => step(`more ${at}`));
  const { events } = apply({ type: "noteFailover", id, steps: many, lostBytes: 53 });

  const record = restoreMachine(snapshotOf(machine)).view.failovers.get(id);
  assert.equal(record?.steps?.length, MAX_FAILOVER_STEPS);
  assert.deepEqual(record.steps[0], step("one"));
  assert.equal(record.lostBytes, 53);
  assert.match(events.map(({ message }) => message).join(), /Data loss: 53 bytes of writes never reached/);
});

test("a late proposal of a deposed leader does not bring back earlier lease terms", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");
  apply({ type: "beginFailover", cluster: "cache", from: null, to: "a:1" });
  const id = String(machine.view.index);
  const note = (revision: number, promotable: string[]) =>
    apply({
      type: "noteFailover",
      id,
      steps: [],
      replication: withTerms({ revision, promotable }).record.replication,
    });
  note(1, ["b:1"]);
  note(2, []);

  note(2, ["b:1"]);

  assert.deepEqual(machine.view.failovers.get(id).replication.terms.promotable, []);
});

test("a late proposal of a deposed leader does not call the target of a failover untouched", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");
  apply({ type: "beginFailover", cluster: "cache", from: null, to: "a:1" });
  const { index, term } = machine.view;
  const abort = {
    type: "endFailover",
    id: String(index),
    isDone: false,
    note: "",
    pauseMs: null,
    isUntouched: true,
  };

  assert.throws(() => apply({ ...abort, term: term - 1 }), /aborted in term 0/);
  assert.equal(machine.view.failovers.get(abort.id).end, null);

  apply({ ...abort, term });
  assert.equal(machine.view.failovers.get(abort.id).end.isUntouched, true);
});

test("the record of the current primary survives any number of aborted failovers", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");

  for (let at = 0; at < 2 * MAX_FINISHED_FAILOVERS; at++) {
    apply({ type: "beginFailover", cluster: "cache", from: null, to: at === 0 ? "a:1" : "b:1" });
    apply({ type: "endFailover", id: String(machine.view.index), isDone: at === 0, note: "", pauseMs: null });
  }

  assert.equal(primaryRecord(machine.view, "cache")?.to, "a:1");
  assert.equal(machine.view.failovers.size, MAX_FINISHED_FAILOVERS + 2);
});

test("only the committed primary gets traffic, and a new primary gets none until one is committed", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");
  const isIn = (): readonly boolean[] =>
    [...machine.view.nodes.values()].map(({ rotation }) => rotation.place === "in");
  const transitions = [...machine.view.nodes.values()].map(({ cluster, addr, epoch }) => ({
    node: { cluster, addr },
    epoch,
    from: "unknown",
    to: "healthy",
    cause: "",
    role: "primary",
    isConclusive: false,
    ballots: [],
  })) as unknown as Extract<Command, { type: "cut" }>["transitions"];
  apply({ type: "cut", transitions });
  assert.deepEqual(isIn(), [false, false]);

  apply({ type: "beginFailover", cluster: "cache", from: null, to: "b:1" });
  apply({
    type: "endFailover",
    id: String(machine.view.index),
    isDone: true,
    note: "",
    pauseMs: null,
  });

  assert.deepEqual(isIn(), [false, true]);
});

test("a primary trigger fires for every new primary, but not for an aborted change or the same primary", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");
  const change = (to: string, isDone: boolean): void => {
    apply({ type: "beginFailover", cluster: "cache", from: null, to });
    apply({ type: "endFailover", id: String(machine.view.index), isDone, note: "", pauseMs: null });
  };

  change("a:1", true);
  change("b:1", false);
  change("a:1", true);
  change("b:1", true);

  const runs = [...machine.view.runs.values()];
  assert.deepEqual(
    runs.map(({ event: { type, node } }) => [type, node?.addr]),
    [
      ["primary", "a:1"],
      ["primary", "b:1"],
    ],
  );
});

test("removing the primary from the configuration counts as a loss, but removing a replica does not", () => {
  const { machine } = withPrimary("a:1", "b:1", "c:1");
  const lossesWith = (...nodes: readonly string[]) =>
    configLossesOf(machine.view, cacheOf(...nodes).machine.view.config.value);

  assert.deepEqual(lossesWith("b:1", "c:1"), ['the primary a:1 of cluster "cache"']);
  assert.deepEqual(lossesWith("a:1", "b:1"), []);
});

test("a primary trigger's active addresses contain the new primary and not the old one", () => {
  const { machine, apply } = withPrimary("a:1", "b:1");

  for (const to of ["a:1", "b:1"]) {
    apply({ type: "beginFailover", cluster: "cache", from: null, to });
    apply({ type: "endFailover", id: String(machine.view.index), isDone: true, note: "", pauseMs: null });
  }

  assert.deepEqual(
    [...machine.view.runs.values()].map(({ event }) => event.activeAddrs),
    [["a:1"], ["b:1"]],
  );
});

test("the end of a drain keeps an interim primary only if its priority allows that", () => {
  const interimAfterDrain = (choice: object) => {
    const { machine, apply } = cacheOf("a:1", "b:1");
    const node = { cluster: "cache", addr: "b:1" };
    apply({ type: "setOverlay", node, overlay: { kind: "drain", reason: "", untilMs: null } });
    apply({ type: "beginFailover", cluster: "cache", from: null, to: "b:1", isInterim: true, ...choice });
    apply({ type: "endFailover", id: String(machine.view.index), isDone: true, note: "", pauseMs: null });
    apply({ type: "setOverlay", node, overlay: null });
    return primaryRecord(machine.view, "cache").isInterim;
  };

  assert.deepEqual([interimAfterDrain({}), interimAfterDrain({ hasPriorityZero: true })], [undefined, true]);
});

test("the confirmation of a rename names the new cluster", () => {
  const { machine } = withPrimary("a:1", "b:1");
  const yaml =
    "clusters: {orders: {type: redis, failover: auto, nodes: [a:1, b:1], health_checks: [{type: info}]}}";

  const lossOf = (text) => configLossesOf(machine.view, parseConfigText(text, "test.yaml", {}).replicated)[0];

  assert.match(lossOf(yaml), /^cluster "cache" .*, whose primary continues in the new cluster "orders"$/);
  assert.doesNotMatch(lossOf(yaml.replace("auto", "manual")), /continues/);
});

/** A cluster whose health checks have found one primary, with the replicas on standby. */
function withPrimary(primary: string, ...replicas: readonly string[]) {
  const { machine, apply } = cacheOf(primary, ...replicas);
  const transitions = [...machine.view.nodes.values()].map(({ cluster, addr, epoch }) => ({
    ...({ node: { cluster, addr }, epoch, from: "unknown", to: "healthy", cause: "" } as const),
    ...(addr === primary
      ? ({ role: "primary" } as const)
      : ({ role: "replica", standby: "a replica" } as const)),
    isConclusive: false,
    ballots: [],
  }));
  apply({ type: "cut", transitions });
  return { machine, apply };
}

/** A cluster with `failover: auto`. */
function cacheOf(...nodes: readonly string[]) {
  const machine = new StateMachine();
  const apply = (command: Command) => {
    const payload = encodeCommand({ atMs: 1_000, by: "test", command });
    const applied = machine.apply({ index: machine.view.index + 1, term: 1, payload });
    assert.ok(applied.result.isAccepted, JSON.stringify(applied.result));
    return applied;
  };
  const yaml = `clusters: {cache: {type: redis, failover: auto, nodes: ${JSON.stringify(nodes)}, health_checks: [{type: info}], triggers: [{on: primary, do: {type: shell, commands: "true"}}]}}`;
  const config = parseConfigText(yaml, "test.yaml", {}).replicated;
  apply({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" });
  apply({ type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null });
  return { machine, apply };
}
