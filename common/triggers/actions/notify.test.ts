import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createMailServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../async/clock.js";
import type { NotifyAction } from "../../config/schema/triggers/notify.js";
import type { FailoverReport } from "../../model/redis/failover.js";
import type { IncidentReport, IncidentPhase } from "../../model/incident.js";
import { formatAddress } from "../../model/address.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { freePort } from "../../../test/support/free-port.js";
import { listenForTest } from "../../../test/support/listening.js";
import { mailServer } from "../../../test/support/mail-server.js";
import { until } from "../../../test/support/until.js";
import { runNotify } from "./notify.js";

const SINCE_MS = Date.UTC(2026, 0, 1, 3, 7);
const COMMON = { type: "notify", timeoutMs: 10_000, retries: 0 } as const;

test("Slack gets escaped text and the command to acknowledge the incident", async (t) => {
  const { url, received } = await receiver(t, 200);

  const outcome = await run({ ...COMMON, via: "slack", url: `${url}/services/T1/secret` }, "opened");

  assert.deepEqual([outcome.isSuccess, outcome.error], [true, ""]);
  assert.equal(received[0]?.path, "/services/T1/secret");
  assert.deepEqual(received[0]?.body, {
    text: [
      "*web: 1 of 3 nodes down*",
      "10.0.0.1:80 in web is down (&lt;refused&gt;). 2 of 3 nodes remain. The incident began at 03:07:00 UTC.",
      "To acknowledge: `duckctl incidents ack 41`",
    ].join("\n"),
  });
});

test("Teams gets a card", async (t) => {
  const { url, received } = await receiver(t, 202);

  await run({ ...COMMON, via: "teams", url }, "over");

  const { type, attachments } = received[0]?.body as {
    type: string;
    attachments: readonly [{ contentType: string; content: { type: string; body: { text: string }[] } }];
  };
  assert.deepEqual(
    [type, attachments[0].contentType, attachments[0].content.type],
    ["message", "application/vnd.microsoft.card.adaptive", "AdaptiveCard"],
  );
  assert.equal(attachments[0].content.body[0]?.text, "web: resolved after 4 min 12 s");
});

test("PagerDuty gets all phases of an incident under one dedup key, with a routing key from a file", async (t) => {
  const { url, received } = await receiver(t, 202);
  const file = join(await temporaryFolder(t), "key");
  writeFileSync(file, "R0UT1NG\n");

  for (const phase of ["opened", "worse", "acknowledged", "over"] as const)
    await run({ ...COMMON, via: "pagerduty", url, routing_key_file: file }, phase);

  const events = received.map(({ body }) => body as Record<string, string>);
  assert.deepEqual(
    events.map((event) => event["event_action"]),
    ["trigger", "trigger", "acknowledge", "resolve"],
  );
  assert.deepEqual([...new Set(events.map((event) => event["routing_key"]))], ["R0UT1NG"]);
  assert.equal(new Set(events.map((event) => event["dedup_key"])).size, 1);
});

test("a generic URL gets the event and its title", async (t) => {
  const { url, received } = await receiver(t, 200);

  await run({ ...COMMON, via: "url", url }, "opened");

  const body = received[0]?.body as { title: string; type: string; incident: IncidentReport };
  assert.deepEqual([body.title, body.type, body.incident.id], ["web: 1 of 3 nodes down", "incident", "41"]);
});

test("an outcome contains neither a secret URL path nor a secret that the receiver echoes", async (t) => {
  const { url } = await receiver(t, 404);
  const port = await freePort();

  const refused = await run({ ...COMMON, via: "slack", url: `${url}/services/T1/hunter2secret` }, "opened");
  const unreachable = await run(
    { ...COMMON, via: "url", url: `http://127.0.0.1:${port}/hunter2secret` },
    "opened",
  );
  const missingFile = await run({ ...COMMON, via: "url", url_file: "/nowhere/url" }, "opened");

  assert.match(refused.error, /^http:\/\/127\.0\.0\.1:\d+ returned 404 Not Found$/);
  assert.match(unreachable.error, /^Cannot reach http:\/\/127\.0\.0\.1:\d+: .*ECONNREFUSED/);
  assert.match(missingFile.error, /^Cannot read url_file "\/nowhere\/url": no such file/);
  assert.match(refused.outputTail, /^404 Not Found\nno \(secret\)\n/);
  assert.doesNotMatch(JSON.stringify([refused, unreachable]), /hunter2/);
});

test("a request to an unresponsive receiver times out", async (t) => {
  const { url } = await receiver(t, null);

  const { error } = await run({ ...COMMON, via: "url", url, timeoutMs: 200 }, "opened");

  assert.match(error, / did not respond within the timeout of 200ms$/);
});

test("a mail reaches its server, after a login", async (t) => {
  const { server, mails } = await mailServer(t, "hunter2");
  const mail = {
    ...COMMON,
    via: "mail",
    server,
    username: "duck",
    from: "duck@example.com",
    to: ["ops@example.com"],
  } as const;

  const refused = await run({ ...mail, password: "hunter3" }, "opened");
  const { isSuccess, error } = await run({ ...mail, password: "hunter2" }, "opened");
  await run({ ...mail, password: "hunter2" }, "opened");
  await run({ ...mail, password: "hunter2" }, "over", SINCE_MS + 600_000);

  assert.match(refused.error, /^Cannot send mail through 127\.0\.0\.1:\d+: Invalid login/);
  assert.deepEqual([isSuccess, error, mails.length], [true, "", 3]);
  const ids = mails.map((each) => /^Message-ID: (<run_42-0_1_0\..*>)\r$/m.exec(each)?.[1]);
  assert.ok(ids[0] !== undefined && ids[0] === ids[1], "a retry has the same Message-ID");
  assert.ok(
    ids[2] !== undefined && ids[2] !== ids[0],
    "a later phase of the same run has another Message-ID",
  );
  assert.match(mails[0] ?? "", /^Subject: web: 1 of 3 nodes down\r$/m);
  assert.match(mails[0] ?? "", /^To: ops@example\.com\r$/m);
  assert.match(mails[0] ?? "", /10\.0\.0\.1:80 in web is down \(<refused>\)/);
});

test("a mail that times out leaves no connection open", async (t) => {
  let isClosed = false;
  const silent = createMailServer((socket) =>
    socket
      .on("close", () => (isClosed = true))
      .resume()
      .write("220 test\r\n"),
  );
  const server = `smtp://${formatAddress((await listenForTest(t, silent)).address)}`;

  const { error } = await run(
    { ...COMMON, via: "mail", server, from: "a@b.c", to: ["d@e.f"], timeoutMs: 300 },
    "opened",
  );

  assert.match(error, /no response within/);
  await until(() => isClosed, "its connection has ended");
});

test("every receiver gets the failover sentence, and no alert stays open", async (t) => {
  const { url, received } = await receiver(t, 202);
  const failover: FailoverReport = {
    id: "41",
    cluster: "cache",
    kind: "failover",
    outcome: "done",
    from: "a:1",
    to: "b:1",
    atMs: SINCE_MS,
    pauseMs: 2_400,
    reason: "a:1 exited",
    note: "",
    lostBytes: null,
    backups: [],
  };
  const event = { run: "42.0", type: "failover", cluster: "cache", atMs: SINCE_MS, failover };

  for (const via of ["slack", "teams", "url"] as const) await deliver({ ...COMMON, via, url }, event);
  await deliver({ ...COMMON, via: "alertmanager", url, labels: {} }, event);
  await deliver({ ...COMMON, via: "pagerduty", url, routing_key: "key" }, event);

  const sentence =
    "cache: failed over from a:1 to b:1 at 03:07:00 UTC; writes were unavailable for 2.4 s. Reason: a:1 exited.";
  assert.equal(received.filter(({ body }) => JSON.stringify(body).includes(sentence)).length, 6);
  const [alert] = received[4]?.body as readonly [{ endsAt: string }];
  const leftMs = Date.parse(alert.endsAt) - Date.now();
  assert.ok(leftMs > 0 && leftMs <= 300_000, "an old event still fires, and then expires");
  const pages = received.slice(5).map(({ body }) => body as { event_action: string; dedup_key: string });
  assert.deepEqual(
    pages.map((page) => [page.event_action, page.dedup_key]),
    ["trigger", "resolve"].map((action) => [action, pages[0]?.dedup_key]),
  );
});

function run(action: NotifyAction, phase: IncidentPhase, atMs = SINCE_MS + 300_000) {
  const example = { addr: "10.0.0.1:80", state: "down", cause: "<refused>" } as const;
  const incident: IncidentReport = {
    id: "41",
    phase,
    sinceMs: SINCE_MS,
    untilMs: phase === "over" ? SINCE_MS + 252_000 : null,
    clusters: [{ name: "web", nodes: 3, lost: 1, examples: [example], lacksPrimary: false }],
    acknowledged: phase === "acknowledged" ? { by: 'api:user "anna"', atMs: SINCE_MS, untilMs: null } : null,
  };
  return deliver(action, { run: "42.0", type: "incident", cluster: "web", atMs, incident });
}

function deliver(action: NotifyAction, event: object) {
  return runNotify(action, {
    key: "run_42-0_1_0",
    input: JSON.stringify({ ...event, activeAddrs: [], allAddrs: [], node: null }),
    env: {},
    clock: systemClock,
    signal: new AbortController().signal,
  });
}

type Received = { readonly path: string; readonly body: unknown };

/** @param status Null for a receiver that never responds. */
async function receiver(t: TestContext, status: number | null) {
  const received: Received[] = [];
  const server = createServer((request, response) => {
    const path = request.url ?? "";
    void text(request).then((body) => {
      received.push({ path, body: JSON.parse(body) });
      if (status !== null) response.writeHead(status).end(`no ${path}`);
    });
  });
  const { address } = await listenForTest(t, server);
  return { url: `http://${formatAddress(address)}`, received };
}
