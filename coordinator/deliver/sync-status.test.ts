import assert from "node:assert/strict";
import { test } from "node:test";

import type { DeliveryRecord } from "../state/proxies/model.js";
import { NOT_CONNECTED } from "../state/proxies/deliveries.js";
import { withCommittedRecords, committedStatus } from "./sync-status.js";
import type { ProxySyncStatus } from "./sync-status.js";

const APPLIED: DeliveryRecord = {
  balancer: "edge",
  target: "edge-1",
  wantedGeneration: "aa",
  appliedGeneration: "aa",
  error: "",
  atMs: 1_000,
};
const PROXY: ProxySyncStatus = {
  target: "edge-1",
  wantedGeneration: "aa",
  appliedGeneration: "aa",
  observedGeneration: "aa",
  state: "converged",
  error: "",
  warnings: [],
  lagMs: 0,
  method: "reload",
  durationMs: 1,
  health: null,
  ageMs: 3,
};

test("every coordinator reports the same age of a delivery, including a new leader", () => {
  const state = { deliveries: new Map([["edge@edge-1", APPLIED]]), rollouts: new Map() };
  const balancer = {
    name: "edge",
    wantedGeneration: "aa",
    config: "",
    warnings: [],
    refusals: [],
    proxies: [PROXY],
    unclaimed: "",
  };
  const ageAt = (isLeader: boolean): number | undefined =>
    withCommittedRecords([balancer], state, { isLeader, coordinatorId: "c1", nowMs: 61_000 })[0]?.proxies[0]
      ?.ageMs;

  assert.deepEqual([ageAt(true), ageAt(false)], [60_000, 60_000]);
});

test("a proxy that has applied nothing is not in sync on a coordinator that has rendered nothing", () => {
  const deliveries = new Map([["edge@edge-1", { ...APPLIED, appliedGeneration: "" }]]);

  const { state } = committedStatus("edge", { ...PROXY, wantedGeneration: "" }, { deliveries, nowMs: 2_000 });

  assert.equal(state, "pending");
});

test("a disconnected proxy has no lag until a newer generation is wanted", () => {
  const deliveries = new Map([["edge@edge-1", { ...APPLIED, error: NOT_CONNECTED }]]);
  const lagOf = (wantedGeneration: string, lagMs: number): number =>
    committedStatus("edge", { ...PROXY, wantedGeneration, lagMs }, { deliveries, nowMs: 61_000 }).lagMs;

  assert.deepEqual([lagOf("aa", 600_000), lagOf("bb", 5_000)], [0, 5_000]);
});

test("a disconnected proxy is recognized by the text that released versions store", () => {
  const deliveries = new Map([["edge@edge-1", { ...APPLIED, error: "It is connected to no coordinator" }]]);

  const { state, error } = committedStatus("edge", PROXY, { deliveries, nowMs: 61_000 });

  assert.deepEqual([state, error], ["unreachable", "The proxy is not connected to any coordinator"]);
});
