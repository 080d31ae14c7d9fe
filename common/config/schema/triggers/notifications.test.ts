/** The top-level `notifications` section: loading, plans, secrets and merging. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { diffConfig } from "../../diff.js";
import { parseConfigText } from "../../load.js";
import { mergeConfigs } from "../../yaml/merge.js";
import type { ReplicatedConfig } from "../../model.js";
import { ConfigError } from "../../problems/problem.js";
import type { ConfigProblem } from "../../problems/problem.js";
import { maskSecrets, unmaskSecrets } from "../../secrets/masks.js";

const TEXT = `notifications:
  pager: {via: pagerduty, routing_key: hunter1, escalate_after: 15m}
  chat: {via: slack, url: "https://chat/hunter2"}
clusters:
  web: {type: http}
  db: {type: tcp, triggers: [{do: {type: notify, via: teams, url_file: /url}}]}
  staging: {type: http, notifications: chat}
  lab: {type: http, notifications: false}
`;

const read = (text: string): ReplicatedConfig => parseConfigText(text, "/a.yaml", {}).replicated;

function problemsOf(text: string): readonly ConfigProblem[] {
  try {
    read(text);
  } catch (thrown) {
    assert.ok(thrown instanceof ConfigError, String(thrown));
    return thrown.problems;
  }
  return [];
}

test("every cluster gets the shared receivers in addition to its triggers, unless it selects some or none", () => {
  const { clusters } = read(TEXT);

  const ids = Object.values(clusters).map(({ name, triggers }) => [name, triggers.map(({ id }) => id)]);

  assert.deepEqual(Object.fromEntries(ids), {
    web: ["chat", "pager"],
    db: ["incident", "chat", "pager"],
    staging: ["chat"],
    lab: [],
  });
});

test("a shared receiver is the same as an incident trigger written in the cluster", () => {
  const written = read(`clusters: {web: {type: http, triggers: [
    {name: chat, do: {type: notify, via: slack, url: "https://chat/hunter2"}},
    {name: pager, escalate_after: 15m, do: {type: notify, via: pagerduty, routing_key: hunter1}}]}}`);

  assert.deepEqual(read(TEXT).clusters["web"], written.clusters["web"]);
  assert.ok(!("notifications" in written));
});

test("an unnamed trigger does not take the name of a receiver", () => {
  const { clusters } = read(TEXT.replace("pager:", "incident:"));

  assert.deepEqual(
    clusters["db"]?.triggers.map(({ id }) => id),
    ["incident-2", "chat", "incident"],
  );
});

test("a top-level cluster named notifications is still a cluster", () => {
  const text = "notifications: {type: http, health_checks: [{type: http, url: /health}]}\n";

  assert.deepEqual(Object.keys(read(text).clusters), ["notifications"]);
  assert.equal(maskSecrets(text, "key"), text);
});

test("mistakes are reported with their path and without the secret", () => {
  const url = "url: 'https://chat/hunter'";
  const cases: readonly (readonly [string, RegExp])[] = [
    [
      TEXT.replace("notifications: chat", "notifications: [chta]"),
      /^clusters.staging.notifications\[0\]: unknown receiver "chta"/,
    ],
    [TEXT.replace("[{do:", "[{name: chat, do:"), /^clusters.db.triggers\[0\].name: duplicate name "chat"/],
    [
      "clusters: {web: {type: http, notifications: {via: slack}}}",
      /^clusters.web.notifications: .* use triggers$/,
    ],
    ["notifications:\n  chat: https://chat/hunter", /^notifications.chat: /],
    ["notifications:\n  chat:\n    via: slack\n    webhook: https://chat/hunter", /^notifications.chat/],
    [
      "web:\n  type: http\n  triggers:\n  - do:\n      type: notify\n      via: slack\n      hook: https://chat/hunter",
      /^web.triggers/,
    ],
    [`notifications:\n- via: slack\n  ${url}`, /^notifications: expected receivers by name/],
    [`notifications:\n  via: slack\n  ${url}`, /^notifications.via: expected receivers by name/],
    [
      `notifications:\n  chat:\n    via: slak\n    ${url}`,
      /^notifications.chat.via: "slak" is not an allowed value/,
    ],
    [
      `notifications:\n  chat:\n    via: slack\n    ${url}\n    url_file: /url`,
      /^notifications.chat: needs exactly one of url/,
    ],
    [
      `web:\n  type: http\n  triggers:\n  - do:\n      type: notify\n      via: slack\n      ${url}\n      url_file: /url`,
      /^web.triggers\[0\].do: needs exactly one of url/,
    ],
  ];

  for (const [text, expected] of cases) {
    const problems = problemsOf(text);

    assert.match(`${problems[0]?.path}: ${problems[0]?.message}`, expected);
    assert.doesNotMatch(JSON.stringify(problems), /hunter/);
  }
});

test("a plan shows a changed receiver once, under its own key and without its secret", () => {
  const changed = TEXT.replace("hunter2", "hunter3").replace("15m", "5m").replace("notifications: false", "");

  assert.deepEqual(diffConfig(read(TEXT), read(changed)), [
    { kind: "remove", path: "clusters.lab.notifications", before: false, after: null },
    { kind: "change", path: "notifications.chat.url", before: "(secret)", after: "(changed, not shown)" },
    { kind: "change", path: "notifications.pager.escalate_after", before: "15m", after: "5m" },
  ]);
});

test("receivers are a change even if there is no cluster yet, so that applying stores them", () => {
  const changes = diffConfig(read("clusters: {}"), read(TEXT.slice(0, TEXT.indexOf("clusters:"))));

  assert.deepEqual(
    changes.map(({ kind, path }) => `${kind} ${path}`),
    ["add notifications.chat", "add notifications.pager"],
  );
  assert.doesNotMatch(JSON.stringify(changes), /hunter/);
});

test("the secrets of receivers are masked, and the masked text can be applied", () => {
  const shown = maskSecrets(TEXT, "key");

  assert.doesNotMatch(shown, /hunter/);
  assert.deepEqual(read(unmaskSecrets(shown, [TEXT], "key")), read(TEXT));
});

test("reloading an edited file keeps receivers that were applied through the API", () => {
  const base = "clusters:\n  web: {type: http}\n";
  const section = "notifications:\n  chat: {via: slack, url_file: /url}\n";
  const ours = `${base}  api: {type: grpc}\n`;

  const outcome = mergeConfigs({ base, ours, theirs: base + section });

  assert.ok(outcome.kind === "merged");
  assert.deepEqual(read(outcome.text), read(ours + section));
  assert.deepEqual(
    mergeConfigs({
      base: base + section,
      ours: base + section.replace("/url", "/a"),
      theirs: base + section.replace("/url", "/b"),
    }),
    { kind: "conflict", paths: ["notifications.chat.url_file"] },
  );
});

test("a receiver named tls is masked like any other", () => {
  assert.doesNotMatch(
    maskSecrets("notifications: {tls: {via: slack, url: 'https://chat/hunter'}}", "key"),
    /hunter/,
  );
});
