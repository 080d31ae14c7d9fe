import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../async/clock.js";
import { createAuthority } from "../../../test/support/certificates.js";
import { freePort } from "../../../test/support/free-port.js";
import { respondWith, startReceiver } from "../../../test/support/receiver.js";
import { OUTPUT_TAIL_BYTES } from "./action.js";
import { postMessage } from "./send.js";
import type { HttpMessage } from "./send.js";

const post = (url: string, more: Partial<HttpMessage> = {}, signal = new AbortController().signal) =>
  postMessage({ url, headers: {}, body: "{}", timeoutMs: 60_000, ...more }, { clock: systemClock, signal });

test("the response status determines the outcome, and the body becomes the output", async (t) => {
  const [date, later] = ["Thu, 01 Jan 2026 00:00:00 GMT", "Thu, 01 Jan 2026 00:01:30 GMT"];
  const { url, received } = await startReceiver(t, [
    respondWith(202, "queued"),
    respondWith(500, "oh"),
    respondWith(503, "", { "retry-after": "7" }),
    respondWith(429, "", { date, "retry-after": later }),
    respondWith(404),
    respondWith(308, "", { location: "http://127.0.0.1:1/elsewhere" }),
    respondWith(307, "", { location: "http://127.0.0.1:1/elsewhere" }),
  ]);
  const outcomes = [];
  for (let count = 0; count < 7; count++) outcomes.push(await post(url, { body: `${count}` }));

  const [accepted, broken, busy, limited, unknown, moved, redirected] = outcomes;
  assert.deepEqual(
    [accepted?.isSuccess, accepted?.outputTail, accepted?.error],
    [true, "202 Accepted\nqueued", ""],
  );
  assert.deepEqual(
    [broken?.isSuccess, broken?.retryAfterMs, broken?.outputTail.split("\n")[1]],
    [false, 0, "oh"],
  );
  assert.equal(broken?.error, `${url} returned 500 Internal Server Error`);
  assert.equal(busy?.retryAfterMs, 7_000);
  assert.equal(limited?.retryAfterMs, 90_000);
  assert.equal(unknown?.retryAfterMs, null);
  assert.match(moved?.error ?? "", /308 Permanent Redirect; redirects are not followed/);
  assert.deepEqual([moved?.retryAfterMs, redirected?.retryAfterMs], [null, 0]);
  assert.deepEqual(received.map(({ body }) => body).join(""), "0123456");
});

test("a receiver that hangs, refuses connections or sends an endless body does not block the action", async (t) => {
  const { url } = await startReceiver(t, [() => undefined]);
  const flooding = await startReceiver(t, [
    (response) => {
      const flood = (): void => {
        while (!response.destroyed && response.write("x".repeat(16_384)));
      };
      response.on("drain", flood);
      flood();
    },
  ]);
  const silent = await post(url, { timeoutMs: 50 });
  const endless = await post(flooding.url);
  const refused = await post(`http://127.0.0.1:${await freePort()}/token`);

  assert.equal(silent.error, `${url} did not respond within the timeout of 50ms`);
  assert.equal(endless.isSuccess, true);
  assert.ok(endless.outputTail.length < OUTPUT_TAIL_BYTES + 100);
  assert.match(
    refused.error,
    /^Cannot reach http:\/\/127\.0\.0\.1:\d+: connect ECONNREFUSED 127\.0\.0\.1:\d+$/,
  );
  assert.equal(refused.retryAfterMs, undefined);
});

test("a shutdown cancels the request", async (t) => {
  const stopping = new AbortController();
  const { url } = await startReceiver(t, [() => stopping.abort()]);

  assert.match((await post(url, {}, stopping.signal)).error, /was cancelled/);
});

test("the URL, headers and secrets that a receiver echoes are redacted from the outcome", async (t) => {
  const { url, received } = await startReceiver(t, [
    (response, { url: path, headers }) =>
      response
        .writeHead(404)
        .end(`Cannot POST ${path}: ${headers.authorization}, ${String(headers["x-key"])}, hunter5`),
  ]);
  const secretUrl = `${url.replace("//", "//duck:hunter1@")}/services/hunter2?token=hunter%2f3`;

  const { outputTail, error } = await post(secretUrl, {
    headers: { authorization: "Bearer hunter4", "x-key": "hunter6" },
    secrets: ["hunter5"],
  });
  const { outputTail: withLogin } = await post(secretUrl);

  assert.doesNotMatch(outputTail + error, /hunter/);
  assert.match(outputTail, /^404 Not Found\nCannot POST \(secret\): /);
  assert.match(withLogin, /: \(secret\), undefined, /);
  assert.equal(received[1]?.headers.authorization, `Basic ${btoa("duck:hunter1")}`);
});

test("a receiver's certificate is verified against the configured CA", async (t) => {
  const authority = createAuthority();
  t.after(() => authority.remove());
  const { url } = await startReceiver(t, [respondWith(200)], authority.issue(["IP:127.0.0.1"]));

  assert.equal((await post(url, { tls: { ca_file: authority.caFile } })).error, "");
  assert.match((await post(url)).error, /^Cannot reach https:.*certificate/);
  assert.match(
    (await post(url, { tls: { ca_file: "/nowhere.pem" } })).error,
    /tls\.ca_file "\/nowhere\.pem"/,
  );
});

test("a receiver at an IP address is verified against the name in the Host header", async (t) => {
  const authority = createAuthority();
  t.after(() => authority.remove());
  const { url } = await startReceiver(t, [respondWith(200)], authority.issue(["DNS:hooks.test"]));
  const tls = { ca_file: authority.caFile };

  assert.equal((await post(url, { tls, headers: { host: "hooks.test" } })).error, "");
  assert.match((await post(url, { tls, headers: { host: "other.test" } })).error, /^Cannot reach https:/);
});

test("the HTTP proxy in the environment is used", async (t) => {
  const { url, received } = await startReceiver(t, [respondWith(200)]);
  const before = process.env["http_proxy"];
  process.env["http_proxy"] = url;
  t.after(() =>
    before === undefined ? delete process.env["http_proxy"] : (process.env["http_proxy"] = before),
  );

  await post("http://hooks.example/x");

  assert.equal(received.length, 1);
});
