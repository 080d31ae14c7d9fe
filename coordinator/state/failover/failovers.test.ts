import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { MAX_FAILOVERS, MAX_FAILOVER_STEPS } from "../bounds.js";
import { lossesOf } from "../config/apply-config.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { FEATURE_LEVEL } from "../features.js";
import { primaryRecord } from "./primary.js";
import { StateMachine } from "../machine.js";
import type { FailoverStep } from "../model.js";

test("steps and cost are added to a change of the primary, also after it is over, up to a limit", () => {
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

test("who leads is not forgotten, however many failovers are told of afterwards", () => {
  const { machine, apply } = cacheOf("a:1", "b:1");

  for (let at = 0; at < 2 * MAX_FAILOVERS; at++) {
    apply({ type: "beginFailover", cluster: "cache", from: null, to: at === 0 ? "a:1" : "b:1" });
    apply({ type: "endFailover", id: String(machine.view.index), isDone: at === 0, note: "", pauseMs: null });
  }

  assert.equal(primaryRecord(machine.view, "cache")?.to, "a:1");
  assert.equal(machine.view.failovers.size, MAX_FAILOVERS + 2);
});

test("a second primary gets no traffic while the chosen one leads, and a new one none before anybody is chosen", () => {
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

test("a trigger waits for another primary, whoever has asked for it, and hears of no change that came to nothing", () => {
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

test("a configuration without the primary is a loss, one without a replica is none", () => {
  const { machine } = ledBy("a:1", "b:1", "c:1");
  const lossesWith = (...nodes: readonly string[]) =>
    lossesOf(machine.view, cacheOf(...nodes).machine.view.config.value);

  assert.deepEqual(lossesWith("b:1", "c:1"), ['the primary a:1 of cluster "cache"']);
  assert.deepEqual(lossesWith("a:1", "b:1"), []);
});

test("who is told of another primary finds it among the active addresses, and not the old one", () => {
  const { machine, apply } = ledBy("a:1", "b:1");

  for (const to of ["a:1", "b:1"]) {
    apply({ type: "beginFailover", cluster: "cache", from: null, to });
    apply({ type: "endFailover", id: String(machine.view.index), isDone: true, note: "", pauseMs: null });
  }

  assert.deepEqual(
    [...machine.view.runs.values()].map(({ event }) => event.activeAddrs),
    [["a:1"], ["b:1"]],
  );
});

/** As checks have found it that ask for the primary. */
function ledBy(primary: string, ...replicas: readonly string[]) {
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
