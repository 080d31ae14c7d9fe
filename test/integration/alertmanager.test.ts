/** Alertmanager's contract with its clients, checked against the real program. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { AlertmanagerAction } from "../../common/config/schema/triggers/notify.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import { silentLogger } from "../../common/logging/logger.js";
import { FEATURE_LEVEL, SINCE } from "../../coordinator/state/features.js";
import { AlertResender } from "../../coordinator/triggers/alert-resender.js";
import { dueAlerts } from "../../coordinator/triggers/due-alerts.js";
import { eventJson } from "../../coordinator/triggers/environment.js";
import { postAlerts } from "../../common/triggers/actions/alertmanager.js";
import { runNotify } from "../../common/triggers/actions/notify.js";
import { startAlertmanager } from "../support/alertmanager.js";
import { atEnd } from "../support/at-end.js";
import { clusterOf, nodeOf, triggerOf } from "../support/cluster-config.js";
import { IncidentTier } from "../support/incident-tier.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import { until } from "../support/until.js";
import { longTest } from "../support/effort.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const NODES = ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"];
const signal = new AbortController().signal;

test("an alert fires, expires and resolves by Alertmanager's clock, however skewed the coordinator's clock is", async (t) => {
  const { url, alerts } = await startAlertmanager(t);

  for (const offsetMs of [0, 5, 250, 1_900, 2_500, 5 * HOUR_MS, -250, -10 * MINUTE_MS, -5 * HOUR_MS]) {
    const clock = { ...systemClock, wallMs: () => Date.now() + offsetMs };
    const sinceMs = clock.wallMs();
    const clusters = [{ name: "web", nodes: 1, lost: 0, examples: [], lacksPrimary: true }];
    const report = (phase: string): Promise<void> => {
      const incident = { id: String(offsetMs), phase, sinceMs, untilMs: null, acknowledged: null, clusters };
      return deliver(receiverAt(url), { type: "incident", atMs: clock.wallMs(), incident }, clock);
    };

    const beforeMs = Date.now();
    await report("opened");
    const [alert] = await alerts();
    const endsMs = Date.parse(alert?.endsAt ?? "");
    assert.ok(
      endsMs > beforeMs + 4 * MINUTE_MS && endsMs <= Date.now() + 5 * MINUTE_MS,
      `offset ${offsetMs}`,
    );
    assert.ok(Date.parse(alert?.startsAt ?? "") <= Date.now(), `offset ${offsetMs}`);
    await report("over");
    assert.deepEqual(await alerts(), [], `offset ${offsetMs}`);
  }
});

longTest("different events are different alerts, and a repeated event is the same alert", async (t) => {
  const { url, alerts } = await startAlertmanager(t);
  const node = (addr: string): object => ({ addr, to: "down", cause: "ünï \u0000 \ud83d" });
  const failover = {
    id: "7",
    cluster: "web",
    kind: "failover",
    outcome: "done",
    from: "a:1",
    to: "b:1",
    atMs: 0,
    pauseMs: null,
    reason: "",
    note: "",
    lostBytes: null,
    backups: [],
  };
  const events = [
    { type: "state", node: node("a:1") },
    { type: "state", node: node("b:1") },
    { type: "state", node: node("b:1"), index: 8 },
    { type: "state", node: node("b:1"), cluster: "api" },
    { type: "primary", node: node("b:1") },
    { type: "active" },
    { type: "active", atMs: 1 },
    { type: "nodes" },
    { type: "failover", failover },
  ];
  const action = { ...receiverAt(`${url}/api/v2/alerts/`), labels: { node: "mine", empty: "" } };

  for (const event of [...events, ...events, { type: "active", test: "A test" }])
    await deliver(action, event);

  const firing = await alerts();
  assert.equal(firing.length, events.length + 1);
  assert.ok(firing.every(({ labels }) => labels["node"] === "mine"));
});

test("a rejected alert fails with Alertmanager's reason, and does not keep the others from arriving", async (t) => {
  const { url, alerts } = await startAlertmanager(t);
  const labelSets = [{}, ...Array.from({ length: 100 }, (_, at) => ({ at: String(at) }))];
  const many = labelSets.map((labels) => ({
    labels,
    annotations: {},
    sinceMs: 0,
    end: { expiresInMs: HOUR_MS },
  }));

  const { error, retryAfterMs } = await postAlerts(receiverAt(url), many, { clock: systemClock, signal });

  assert.match(error, /returned 400 Bad Request: .*at least one label/);
  assert.equal(retryAfterMs, null);
  assert.equal((await alerts()).length, 100);
});

longTest(
  "the leader resends to every Alertmanager, reports one that is down, and repeats the resolution",
  async (t) => {
    const [one, two] = await Promise.all([startAlertmanager(t), startAlertmanager(t)]);
    const tier = tierWithIncident([triggerTo("one", one.url), triggerTo("two", two.url)]);
    const [run] = tier.machine.view.runs.values();
    assert.ok(run !== undefined);
    await deliver(receiverAt(one.url), JSON.parse(eventJson(run)) as object);
    const labels = (await one.alerts()).map((alert) => alert.labels);
    const { resender, leadership, endInterval } = startResender(t, tier);

    await resender.resend();
    assert.deepEqual(await two.alerts(), []);
    leadership.isLeader = true;
    await resender.resend();
    for (const { alerts } of [one, two])
      assert.deepEqual(
        (await alerts()).map((alert) => alert.labels),
        labels,
      );

    await one.stop();
    await resender.resend();
    assert.deepEqual(
      resender.failures().map(({ trigger }) => trigger),
      ["one"],
    );
    leadership.isLeader = false;
    assert.deepEqual(resender.failures(), [], "a former leader has nothing to resend");
    leadership.isLeader = true;
    await one.start();
    endInterval();
    await until(() => resender.failures().length === 0, "the resend succeeds");
    assert.equal((await one.alerts()).length, 1);

    tier.judge("web", "healthy", NODES);
    tier.pass(2 * MINUTE_MS);
    await resender.resend();
    assert.deepEqual([await one.alerts(), await two.alerts()], [[], []]);
    tier.pass(5 * MINUTE_MS);
    assert.deepEqual(dueAlerts(tier.machine.view, tier.atMs), []);
  },
);

test("an incident that is resolved during a resend is sent again as resolved", async (t) => {
  const { url, received } = await startReceiver(t, [
    (response) => {
      tier.judge("web", "healthy", NODES);
      tier.pass(2 * MINUTE_MS);
      response.end();
    },
    respondWith(200),
  ]);
  const tier: IncidentTier = tierWithIncident([triggerTo("alerts", url)]);
  const { resender, leadership } = startResender(t, tier);
  leadership.isLeader = true;

  await resender.resend();

  assert.match(received.at(-1)?.body ?? "", /resolved after/);
});

test("a new leader resends without waiting, also an incident that it had not yet applied", async (t) => {
  const { url, received } = await startReceiver(t, [respondWith(200)]);
  const replica = {
    state: tierWithIncident([]).machine.view,
    readBarrier: async (): Promise<void> => {
      replica.state = tierWithIncident([triggerTo("alerts", url)]).machine.view;
    },
  };

  const clock = { ...systemClock, after: () => () => undefined };
  const resender = new AlertResender({ replica, isLeader: () => true, clock, logger: silentLogger });
  atEnd(t, () => resender.close());

  await until(() => received.some(({ body }) => body.includes("ClusterduckIncident")), "the alert arrives");
});

test("an escalation is resent only after it was due, and an event only while its alert fires", () => {
  const late = { ...triggerTo("late", "http://late"), escalateAfterMs: 10 * MINUTE_MS };
  const tier = tierWithIncident([late, { ...triggerTo("each", "http://each"), on: ["state"] }]);
  const due = (): readonly string[] => [
    ...new Set(dueAlerts(tier.machine.view, tier.atMs).map(({ trigger }) => trigger)),
  ];

  assert.deepEqual(due(), ["each"]);
  tier.pass(10 * MINUTE_MS);
  assert.deepEqual(due(), ["late"]);
});

test("an alert that counts nodes is not resent with the numbers of a later event", () => {
  const tier = tierWithIncident([{ ...triggerTo("count", "http://count"), on: ["active"] }]);
  const summaries = (): unknown =>
    dueAlerts(tier.machine.view, tier.atMs).map(({ alert }) => alert.annotations["summary"]);
  assert.deepEqual(summaries(), ["web now has 2 of 3 nodes in rotation"]);

  tier.judge("web", "healthy", NODES.slice(0, 1));
  tier.pass(MINUTE_MS);

  assert.deepEqual(summaries(), ["web now has 3 of 3 nodes in rotation"]);
});

test("two installations with the same incident ID have different labels", () => {
  const triggers = [triggerTo("alerts", "http://alerts")];
  const [one, other] = [tierWithIncident(triggers), tierWithIncident(triggers, { afterMs: 1_000 })].map(
    ({ machine, atMs }) => dueAlerts(machine.view, atMs)[0]?.alert.labels,
  );

  assert.ok(one?.["incident"]);
  assert.equal(one["incident"], other?.["incident"]);
  assert.notDeepEqual(one, other);
});

test("an incident that older coordinators reported keeps its labels, and outlasts a leader that does not resend", () => {
  const tier = tierWithIncident([triggerTo("alerts", "http://alerts")], { level: SINCE.resentAlerts - 1 });
  const [before] = dueAlerts(tier.machine.view, tier.atMs);

  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
  tier.judge("web", "healthy", NODES);
  tier.pass(2 * MINUTE_MS);

  assert.deepEqual(Object.keys(before?.alert.labels ?? {}), ["alertname", "cluster", "incident"]);
  assert.deepEqual(before?.alert.end, { expiresInMs: 24 * HOUR_MS });
  assert.deepEqual(dueAlerts(tier.machine.view, tier.atMs)[0]?.alert.labels, before.alert.labels);
});

function receiverAt(url: string): AlertmanagerAction {
  return { type: "notify", via: "alertmanager", url, labels: {}, timeoutMs: MINUTE_MS, retries: 0 };
}

function triggerTo(id: string, url: string): TriggerConfig {
  return { ...triggerOf(id, ["incident"]), actions: [receiverAt(url)] };
}

/** An installation with an incident that has been open for a minute. */
function tierWithIncident(
  triggers: ClusterConfig["triggers"],
  { level = FEATURE_LEVEL, afterMs = 0 } = {},
): IncidentTier {
  const tier = new IncidentTier(
    clusterOf({ name: "web", nodes: NODES.map((addr) => nodeOf(addr)), triggers }),
    level,
  );
  tier.atMs += afterMs;
  tier.judge("web", "down", NODES.slice(0, 1));
  tier.pass(MINUTE_MS);
  return tier;
}

function startResender(t: TestContext, tier: IncidentTier) {
  const leadership = { isLeader: false };
  let onInterval = (): void => undefined;
  const after: Clock["after"] = (_durationMs, callback) => {
    onInterval = callback;
    return () => undefined;
  };
  const resender = new AlertResender({
    replica: { state: tier.machine.view, readBarrier: () => Promise.resolve() },
    isLeader: () => leadership.isLeader,
    clock: { ...systemClock, wallMs: () => tier.atMs, after },
    logger: silentLogger,
  });
  atEnd(t, () => resender.close());
  return { resender, leadership, endInterval: () => onInterval() };
}

async function deliver(action: AlertmanagerAction, event: object, clock = systemClock): Promise<void> {
  const defaults = {
    run: "7.0",
    cluster: "web",
    index: 7,
    atMs: 0,
    activeAddrs: [],
    allAddrs: [],
    node: null,
  };
  const input = JSON.stringify({ ...defaults, ...event });
  assert.equal((await runNotify(action, { key: "key", env: {}, input, clock, signal })).error, "");
}
