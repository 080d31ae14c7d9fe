import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDocument } from "yaml";

import { describeWithoutSecrets, hasSecrets, maskLine, maskSecrets, unmaskSecrets } from "./masks.js";

const TEXT = `clusters:
  shop: # the shop
    type: redis
    health_checks:
      - {type: basic, username: duck, password: "hunt: er2", password_file: /etc/pw}
      - {type: info, password: "\${REDIS_PASSWORD}"} # password: oldpass1
      - {type: info, password: 123456}
      - type: http
        headers: {Authorization: "Bearer \${TOKEN}", X-Own: hunter3, Cookie: "\${C:-hunter4}"}
        basic_auth: {username: a, password: hunter5}
    triggers:
      - on: [active]
        env: {PGPASS: hunter6}
        do:
          - type: shell
            commands: ["echo $PGPASS", "curl http://a:hunter9@b/", "curl -H 'Authorization: Bearer $TOKEN'"]
            env:
              OTHER: |
                hunter7
              LAST: hunter8
          - {type: webhook, url: "https://chat/hunter10", secret: [hunter11, "\${HOOK}"], secret_file: /etc/hook}
`;

test("masking hides every secret, keeps the rest of the text, and can be reversed", () => {
  const shown = maskSecrets(TEXT, "key");

  assert.doesNotMatch(shown, /hunt|123456|oldpass/);
  for (const kept of [
    "# the shop",
    "/etc/pw",
    "${REDIS_PASSWORD}",
    "Bearer ${TOKEN}",
    "username: duck",
    "Bearer $TOKEN",
    "/etc/hook",
    "${HOOK}",
  ]) {
    assert.ok(shown.includes(kept), kept);
  }
  assert.deepEqual(parseDocument(unmaskSecrets(shown, [TEXT], "key")).toJS(), parseDocument(TEXT).toJS());
});

test("a placeholder can be moved to another text, and an unknown one is rejected", () => {
  const shown = maskSecrets(TEXT, "key");
  const [placeholder = ""] = /masked-secret-\w+/.exec(shown) ?? [];

  assert.match(
    unmaskSecrets(`a: {password: ${placeholder}}`, ["clusters: {}", TEXT], "key"),
    /^a: \{password: "hunt: er2"\}$/,
  );
  assert.throws(() => unmaskSecrets(shown, [TEXT], "another key"), {
    code: "CONFIG_INVALID",
    message: /does not match a secret/,
  });
  assert.throws(() => unmaskSecrets(shown, ["clusters: {}"], "key"), { code: "CONFIG_INVALID" });
});

test("describeWithoutSecrets() hides the values of secret keys", () => {
  const check = {
    type: "http",
    options: { headers: { A: "hunter2" }, password: "hunter2", password_file: "/pw" },
  };

  assert.deepEqual(describeWithoutSecrets(check, ["clusters", "web", "checks", "http"]), {
    type: "http",
    options: { headers: { A: "(secret)" }, password: "(secret)", password_file: "/pw" },
  });
  assert.equal(describeWithoutSecrets("x", ["triggers", "t", "env", "A"]), "(secret)");
  const webhook = { type: "webhook", url: "https://chat/1", secrets: ["x"], secretFile: "/hook" };
  assert.deepEqual(describeWithoutSecrets([webhook], ["triggers", "t", "actions"]), [
    { type: "webhook", url: "(secret)", secrets: ["(secret)"], secretFile: "/hook" },
  ]);
});

test("notification URLs and keys are secrets, also in comments and in the model", () => {
  const text = `clusters:
  web:
    type: http
    health_checks: [{type: http, url: /health}]
    triggers:
      - do: {type: notify, via: slack, url: "https://hooks.slack.com/services/hunter1"}
      - do:
          - {type: notify, via: pagerduty, routing_key: hunter2}
          # - {type: notify, via: slack, url: "https://hooks.slack.com/services/hunter3"}
`;

  const shown = maskSecrets(text, "key");

  assert.doesNotMatch(shown, /hunter/);
  assert.match(shown, /url: \/health/);
  const action = { type: "notify", via: "slack", url: "https://x/hunter", url_file: "/etc/url" };
  assert.deepEqual(describeWithoutSecrets([action], ["clusters", "web", "triggers", "people", "actions"]), [
    { ...action, url: "(secret)" },
  ]);
});

test("a secret embedded in a URL, JSON text or command is detected", () => {
  for (const text of ["/health?access_token=hunter", '{"password": "hunter"}', "PGPASSWORD='hunter' psql"]) {
    assert.ok(hasSecrets({ text }), text);
    assert.doesNotMatch(maskSecrets(`text: ${JSON.stringify(text)}`, "key"), /hunter/);
  }
  for (const text of ["/tokens?page=1", "/health?token=${TOKEN}", 'PGPASSWORD="$PW" psql'])
    assert.ok(!hasSecrets({ text }), text);
});

test("credentials in load balancer directives are masked in the configuration and in rendered files", () => {
  for (const [prefix, secret] of [
    ["  stats auth ", "admin:hunter"],
    ["stats auth ", "admin:${PASSWORD:-hunter}"],
    ["user bob insecure-password ", "hunter"],
    ["user bob password ", "$6$hunter"],
    ["tcp-check send AUTH\\ ", "hunter\\r\\n"],
    ["http-request set-header Authorization ", '"Bearer hunter"'],
    ["http-check send hdr X-Api-Key ", "hunter"],
    ["proxy_set_header X-Auth-Token ", "hunter;"],
    ["proxy_pass http://", "bob:hunter@web;"],
    ["option httpchk GET /health?token=", "hunter&password=hunter"],
  ]) {
    const line = `${prefix}${secret}`;
    assert.equal(maskLine(line), `${prefix}(secret)`);
    assert.doesNotMatch(maskSecrets(`options: [${JSON.stringify(line)}]`, "key"), /hunter/);
    assert.deepEqual(describeWithoutSecrets([line], ["balancers", "edge", "options"]), ["(secret)"]);
  }
  for (const line of [
    "stats auth admin:${PASSWORD}",
    "proxy_set_header Authorization $http_authorization;",
    'proxy_set_header Authorization "";',
    "http-request set-header X-Token %[var(txn.token)]",
    "http-request set-header X-Forwarded-Proto https",
    "server auth 10.0.0.1:80 check",
  ])
    assert.equal(maskLine(line), line);
});
