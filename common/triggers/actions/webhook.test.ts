import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../async/clock.js";
import type { WebhookAction } from "../../config/schema/triggers/action.js";
import { respondWith, startReceiver } from "../../../test/support/receiver.js";
import type { ReceivedRequest } from "../../../test/support/receiver.js";
import { runWebhook } from "./webhook.js";

/** From the tests of the Standard Webhooks libraries. */
const SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

const post = (
  overrides: Partial<WebhookAction>,
  more: { readonly key?: string; readonly nowMs?: number } = {},
) =>
  runWebhook(
    {
      type: "webhook",
      url: "",
      secrets: [],
      secretFile: null,
      headers: {},
      timeoutMs: 60_000,
      retries: 0,
      ...overrides,
    },
    {
      key: more.key ?? "run_1",
      env: {},
      input: '{"type":"active"}\n',
      clock: { ...systemClock, wallMs: () => more.nowMs ?? Date.now() },
      signal: new AbortController().signal,
    },
  );

/** Computes the signature as a receiver would. */
function signedWith(key: Buffer, { headers, body }: ReceivedRequest): string {
  const signed = `${String(headers["webhook-id"])}.${String(headers["webhook-timestamp"])}.${body}`;
  return `v1,${createHmac("sha256", key).update(signed).digest("base64")}`;
}

test("each attempt gets a new Standard Webhooks signature and the same webhook-id", async (t) => {
  const { url, received } = await startReceiver(t, [respondWith(500), respondWith(204)]);
  const key = Buffer.from(SECRET.slice("whsec_".length), "base64");

  const first = await post({ url, secrets: [SECRET] }, { nowMs: 1_674_087_231_500 });
  const second = await post({ url, secrets: [SECRET] }, { nowMs: 1_674_087_233_000 });

  assert.deepEqual([first.isSuccess, second.isSuccess], [false, true]);
  assert.deepEqual(
    received.map(({ headers }) => [headers["webhook-id"], headers["webhook-timestamp"]]),
    [
      ["run_1", "1674087231"],
      ["run_1", "1674087233"],
    ],
  );
  for (const each of received) {
    assert.equal(each.headers["webhook-signature"], signedWith(key, each));
    assert.equal(each.headers["content-type"], "application/json");
    assert.equal(each.body, '{"type":"active"}');
  }
});

test("every secret in the file signs the message, and the file is read for each message", async (t) => {
  const { url, received } = await startReceiver(t, [respondWith(200)]);
  const directory = await mkdtemp(join(tmpdir(), "clusterduck-webhook-"));
  t.after(() => rm(directory, { recursive: true }));
  const secretFile = join(directory, "secret");
  const plain = "not base64!";

  await writeFile(secretFile, `${SECRET}\n${plain}\n`);
  await post({ url, secretFile });
  await writeFile(secretFile, plain);
  await post({ url, secretFile });
  await post({ url, headers: { Authorization: "Bearer x", "Content-Type": "application/cloudevents+json" } });
  const missing = await post({ url, secretFile: "/nowhere" });

  const [both, one, unsigned] = received as [ReceivedRequest, ReceivedRequest, ReceivedRequest];
  const keys = [Buffer.from(SECRET.slice("whsec_".length), "base64"), Buffer.from(plain)];
  assert.equal(both.headers["webhook-signature"], keys.map((key) => signedWith(key, both)).join(" "));
  assert.equal(one.headers["webhook-signature"], signedWith(Buffer.from(plain), one));
  assert.equal(unsigned.headers["webhook-signature"], undefined);
  assert.deepEqual(
    [unsigned.headers.authorization, unsigned.headers["content-type"]],
    ["Bearer x", "application/cloudevents+json"],
  );
  assert.match(missing.error, /secret_file "\/nowhere": no such file/);
  assert.equal(received.length, 3);
});
