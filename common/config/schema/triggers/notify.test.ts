import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../load.js";
import { ConfigError } from "../../problems/problem.js";

const parse = (trigger: string) =>
  parseConfigText(`clusters: {web: {type: http, triggers: [${trigger}]}}`, "/etc/duck.yaml", {}).replicated
    .clusters["web"]?.triggers[0];

function problemsOf(trigger: string): readonly string[] {
  try {
    parse(trigger);
  } catch (thrown) {
    assert.ok(thrown instanceof ConfigError, String(thrown));
    return thrown.problems.map(
      ({ path, message }) => `${path.replace("clusters.web.triggers[0]", "")}: ${message}`,
    );
  }
  return [];
}

test("a trigger with only notify actions runs on incidents, and can wait for an acknowledgement", () => {
  const trigger = parse(
    "{escalate_after: 15m, do: {type: notify, via: pagerduty, routing_key_file: /etc/key}}",
  );

  assert.deepEqual(trigger, {
    id: "incident",
    on: ["incident"],
    throttleMs: 0,
    env: {},
    escalateAfterMs: 900_000,
    actions: [
      {
        type: "notify",
        via: "pagerduty",
        url: "https://events.pagerduty.com/v2/enqueue",
        routing_key_file: "/etc/key",
        timeoutMs: 10_000,
        retries: 20,
      },
    ],
  });
});

test("mail has a longer default timeout than other receivers", () => {
  const timeoutOf = (action: string): unknown => {
    const [found] = parse(`{do: {type: notify, ${action}}}`)?.actions ?? [];
    return found?.type === "notify" ? found.timeoutMs : found;
  };

  assert.equal(timeoutOf("via: mail, from: a@b, to: c@d"), 60_000);
  assert.equal(timeoutOf("via: mail, from: a@b, to: c@d, timeout: 5s"), 5_000);
  assert.equal(timeoutOf("via: slack, url: 'http://a/'"), 10_000);
});

test("a receiver with a missing or invalid destination or password is rejected", () => {
  assert.deepEqual(problemsOf("{do: {type: notify, via: slack}}"), [
    ".do: needs exactly one of url and url_file",
  ]);
  assert.deepEqual(problemsOf("{do: {type: notify, via: slack, url: hooks.slack.com}}"), [
    ".do.url: is not a valid URL: use https://HOST/PATH",
  ]);
  assert.deepEqual(problemsOf("{do: {type: notify, via: mail, from: a@b, to: c@d, server: mail}}"), [
    ".do.server: is not a valid SMTP server URL: use smtp://HOST:587 or smtps://HOST",
  ]);
  assert.deepEqual(problemsOf("{do: {type: notify, via: mail, from: a@b, to: c@d, username: duck}}"), [
    ".do: needs exactly one of password and password_file",
  ]);
});

test("settings that conflict with on: incident, or require it, are rejected", () => {
  const url = "do: {type: notify, via: url, url: 'http://a/'}";

  assert.deepEqual(problemsOf("{do: {type: shell, commands: a}}"), [
    ".on: is missing: use incident, nodes, changed, active, state or primary",
  ]);
  assert.deepEqual(problemsOf(`{on: [incident, active], ${url}}`), [
    ".on: incident cannot be combined with other events: use a separate trigger for it",
  ]);
  assert.deepEqual(problemsOf(`{throttle: 1m, ${url}}`), [
    ".throttle: cannot be used with on: incident, which already groups events: remove it",
  ]);
  assert.deepEqual(problemsOf(`{on: active, escalate_after: 1m, ${url}}`), [
    ".escalate_after: applies only to on: incident, because only incidents can be acknowledged",
  ]);
});
