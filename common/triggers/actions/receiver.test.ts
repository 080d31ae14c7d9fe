import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../async/clock.js";
import { parseConfigText } from "../../config/load.js";
import { describeWithoutSecrets, maskSecrets } from "../../config/secrets/masks.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { createAuthority } from "../../../test/support/certificates.js";
import { respondWith, startReceiver } from "../../../test/support/receiver.js";
import type { ActionOutcome } from "./action.js";
import { runNotify } from "./notify.js";

test("headers come from the configuration, the environment and a file, and appear in no output", async (t) => {
  const authority = createAuthority();
  t.after(() => authority.remove());
  const { url, received } = await startReceiver(
    t,
    [(response, { headers }) => void response.writeHead(401).end(JSON.stringify(headers))],
    authority.issue(["IP:127.0.0.1"]),
  );
  const file = join(await temporaryFolder(t), "headers");
  writeFileSync(file, "x-api-key: hunter-file\r\n\nX-Scope: hunter:scope\n");
  const headers = 'headers: {Authorization: "Bearer ${TOKEN}", X-Api-Key: hunter-old, X-Team: hunter-inline}';

  for (const via of ["url", "alertmanager"]) {
    const receiver = `via: ${via}, url: "${url}/base?tenant=1", ${headers}, headers_file: ${file}, tls: {ca_file: ${authority.caFile}}`;
    const outcome = await notify(receiver);

    const sent = received.at(-1)?.headers ?? {};
    assert.deepEqual(
      [sent.authorization, sent["x-api-key"], sent["x-scope"], sent["x-team"]],
      ["Bearer hunter-env", "hunter-file", "hunter:scope", "hunter-inline"],
    );
    assert.match(sent["user-agent"] ?? "", /^clusterduck\//);
    assert.match(outcome.error, /returned 401/);
    const shown = [
      outcome,
      maskSecrets(yamlOf(receiver), "key"),
      describeWithoutSecrets(JSON.parse(JSON.stringify(configOf(receiver))) as null, []),
    ];
    assert.doesNotMatch(JSON.stringify(shown), /hunter/);
  }
  assert.equal(received.at(-1)?.url, "/base/api/v2/alerts?tenant=1");
});

test("an invalid header is reported by its line or name, without its value", async (t) => {
  const file = join(await temporaryFolder(t), "headers");

  for (const line of ["hunter2", "Bearer hunter2: a", "Content-Length: hunter2", "X-Key: hunter2\u0001"]) {
    writeFileSync(file, `X-Team: shop\n${line}\n`);
    const { error } = await notify(`via: url, url: "http://127.0.0.1:1/", headers_file: ${file}`);

    assert.match(error, /^Cannot use headers_file ".*": line 2 /);
    assert.doesNotMatch(error, /hunter/);
  }
  assert.throws(
    () => configOf('via: url, url_file: /url, headers: {X-Key: "hunter2\\n"}'),
    (thrown: Error) =>
      thrown.message.includes("X-Key") && !JSON.stringify([thrown, thrown.message]).includes("hunter"),
  );
});

test("an error inside a 200 response is a failure, and is retried if it is temporary", async (t) => {
  const teams = "Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error";
  const page = "<!doctype html><html><body>Sign in</body></html>";
  const cases = [
    ["teams", "1", "delivered"],
    ["teams", `${teams} 429 with ContextId 1`, "retried"],
    ["teams", `${teams} 413 with ContextId 1`, "failed"],
    ["slack", "ok", "delivered"],
    ["slack", '{"success":true}', "delivered"],
    ["slack", '{"ok":false,"error":"not_authed"}', "failed"],
    ["slack", page, "failed"],
    ["alertmanager", page, "failed"],
    ["url", page, "delivered"],
  ] as const;

  for (const [via, body, expected] of cases) {
    const { url } = await startReceiver(t, [respondWith(200, body)]);
    const { isSuccess, retryAfterMs } = await notify(`via: ${via}, url: "${url}"`);

    assert.equal(isSuccess ? "delivered" : retryAfterMs === null ? "failed" : "retried", expected, body);
  }
});

test("Retry-After may be a fraction, or a date on the receiver's clock", async (t) => {
  const { url } = await startReceiver(t, [
    respondWith(429, "", { "retry-after": "1.5" }),
    respondWith(429, "", {
      date: "Thu, 01 Jan 2026 00:00:00 GMT",
      "retry-after": "Thu, 01 Jan 2026 00:01:30 GMT",
    }),
  ]);

  for (const waitMs of [1_500, 90_000])
    assert.equal((await notify(`via: slack, url: "${url}"`)).retryAfterMs, waitMs);
});

function yamlOf(receiver: string): string {
  return `notifications: {it: {${receiver}}}\nclusters: {web: {type: http}}`;
}

function configOf(receiver: string) {
  return parseConfigText(yamlOf(receiver), "/etc/duck.yaml", { TOKEN: "hunter-env" }).replicated;
}

function notify(receiver: string): Promise<ActionOutcome> {
  const action = configOf(receiver).notifications?.["it"];
  assert.ok(action !== undefined);
  const input = JSON.stringify({
    type: "nodes",
    cluster: "web",
    atMs: 0,
    activeAddrs: [],
    allAddrs: [],
    node: null,
  });
  return runNotify(action, {
    key: "key",
    env: {},
    input,
    clock: systemClock,
    signal: new AbortController().signal,
  });
}
