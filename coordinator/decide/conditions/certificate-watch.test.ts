import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { EXPIRY_FACT } from "../../../common/model/node-certificate.js";
import type { Observation } from "../../../common/model/observation.js";
import { DAY_MS } from "../../../common/text/duration.js";
import { IncidentTier } from "../../../test/support/incident-tier.js";
import { NodeCertificateWatch } from "./certificate-watch.js";
import { certificatesOf } from "./certificates.js";
import type { NodeCertificates } from "./certificates.js";
import type { Evidence } from "../../evidence/evidence.js";

const [A, B, C] = ["10.0.0.1:443", "10.0.0.2:443", "10.0.0.3:443"];
const [D, E] = ["10.0.0.4:443", "10.0.0.5:443"];
const NO_RESPONSE: NodeCertificates = { seen: [], isComplete: false };

test("nodes whose certificates expire on one day share one report, and another day gets its own", () => {
  const { show, pass, messages, runs } = setUp();
  show(A, 13.9);
  show(B, 14.2);
  show(C, 90);

  pass(60);
  show(C, 3);
  pass(60);

  assert.deepEqual(messages(), [
    `The TLS certificate of ${A} and ${B} in web expires on 2026-01-15 at 00:43:00 UTC`,
    `The TLS certificate of ${C} in web expires on 2026-01-04 at 03:07:00 UTC`,
  ]);
  assert.deepEqual(runs(), ["chat expiring", "chat expiring"]);
});

test("a report is resolved only when every node has shown a new certificate for the settle time", () => {
  const { show, pass, runs, shown, changeLeader } = setUp();
  for (const addr of [A, B]) show(addr, 5);
  pass(60);

  show(A, 90);
  shown.set(B, NO_RESPONSE);
  changeLeader();
  pass(60);
  for (const days of [90, 5, 90, 5]) {
    show(B, days);
    pass(20);
  }
  assert.deepEqual(runs(), ["chat expiring"]);

  show(B, 90);
  pass(60);
  assert.deepEqual(runs(), ["chat expiring", "chat resolved"]);
});

test("an incident does not replace a certificate report that waits for delivery", () => {
  const { tier, show, pass, runs } = setUp();
  show(A, 5);
  pass(20, "wait");

  tier.judge("web", "down", [B]);
  pass(20, "wait");

  assert.deepEqual(runs(), ["chat expiring", "chat incident", "script incident"]);
});

test("only the last 3 days on which certificates have expired are reported, and older ones after a renewal", () => {
  const { show, pass, runs, messages } = setUp([A, B, C, D, E]);
  for (const [addr, days] of [
    [A, -400],
    [B, -300],
    [C, -200],
    [D, -100],
    [E, 5],
  ] as const)
    show(addr, days);
  const reported = (): unknown => messages().map((message) => /of (\S+)/.exec(message)?.[1]);

  pass(60);
  assert.deepEqual(reported(), [B, C, D, E]);

  show(E, -1);
  pass(60);
  assert.equal(
    runs().filter((run) => run === "chat resolved").length,
    1,
    "the report of B stays open, although it is now the fourth day",
  );

  for (const addr of [D, E]) show(addr, 90);
  pass(60);
  assert.ok(messages().some((message) => message.includes(`${A} in web expired on`)));
});

test("a node that is down keeps its last certificate, unless another observer sees a new one", () => {
  const check = { id: "tcp", options: { tls: true } };
  const passed = (endsAtMs: number): Observation => ({
    outcome: "passed",
    latencyMs: 1,
    facts: { [EXPIRY_FACT]: new Date(endsAtMs).toISOString() },
  });
  const refused: Observation = { outcome: "failed", reason: "refused", detail: "", latencyMs: 1 };
  const evidence = (observation: Observation, facts = observation.facts) =>
    ({
      check,
      status: observation === refused ? "failing" : "passing",
      history: { report: { observation }, facts },
    }) as unknown as Evidence;
  const down = evidence(refused, passed(1_000).facts);

  assert.deepEqual(certificatesOf([down]), { seen: [{ endsAtMs: 1_000, days: 14 }], isComplete: false });
  assert.deepEqual(certificatesOf([down, evidence(passed(2_000))]), {
    seen: [{ endsAtMs: 2_000, days: 14 }],
    isComplete: true,
  });
});

function setUp(addrs = [A, B, C]) {
  const { clusters } = parseConfigText(
    `notifications:
  chat: {via: url, url_file: /url}
  late: {via: url, url_file: /url, escalate_after: 1h}
clusters:
  web:
    type: tcp
    nodes: ${JSON.stringify(addrs)}
    health_checks: [{type: tcp, tls: true}]
    triggers: [{name: script, on: incident, do: {type: shell, commands: "true"}}]
`,
    "/duck.yaml",
    {},
  ).replicated;
  const tier = new IncidentTier(...Object.values(clusters));
  const { view } = tier.machine;
  const startMs = tier.atMs;
  const shown = new Map<string, NodeCertificates>();
  const newWatch = () => new NodeCertificateWatch(({ addr }) => shown.get(addr) ?? NO_RESPONSE);
  let watch = newWatch();
  return {
    tier,
    shown,
    show: (addr: string, daysLeft: number) =>
      shown.set(addr, {
        seen: [{ endsAtMs: startMs + Math.round(daysLeft * DAY_MS), days: 14 }],
        isComplete: true,
      }),
    changeLeader: () => (watch = newWatch()),
    pass: (seconds: number, how: "pass" | "wait" = "pass") => {
      for (let second = 0; second < seconds; second++) {
        for (const command of watch.changes(view, tier.atMs)) tier.propose(command);
        tier[how](1_000);
      }
    },
    messages: () =>
      view.events.filter(({ type }) => type.startsWith("node_certificate.")).map(({ message }) => message),
    runs: () =>
      [...view.runs.values()]
        .map(({ trigger, event }) => `${trigger} ${event.certificate?.phase ?? event.type}`)
        .sort(),
  };
}
