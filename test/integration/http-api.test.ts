/** Validates the REST API's responses against its OpenAPI description, and resumes the event stream. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { z } from "zod";

import type { CloudEvent } from "../../common/events/cloud-event.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startTestTier, testLogger } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";

type Schema = Parameters<typeof z.fromJSONSchema>[0];
type Operation = {
  readonly parameters: readonly { readonly name: string; readonly in: string; readonly required?: boolean }[];
  readonly responses: Readonly<
    Record<string, { readonly content: Readonly<Record<string, { readonly schema: Schema }>> }>
  >;
};
type Description = {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
};

const NODE = "127.0.0.1:9";
const logger = testLogger();
let tier: TestTier;
let token: string;
let description: Description;

before(async () => {
  tier = await startTestTier({
    logger,
    withAgent: true,
    yaml: `
clusters:
  web:
    type: tcp
    pass_without_checks: true
    nodes: ["${NODE}", "unix:/run/a.sock"]
    triggers: [{name: note, on: [active], do: [{type: shell, commands: ["true"]}]}]
    balancers:
      - {type: haproxy, name: edge, mode: file, path: FOLDER/haproxy.cfg, program: /bin/true, bind: "127.0.0.1:1", reload: none}
`,
  });
  token = (await succeed(tier, "access", "create", "test", "--role", "admin")).trim();
  description = (await (await callApi("/openapi.json")).json()) as Description;
});

after(() => tier.stop());

function callApi(path: string, options: RequestInit = {}): Promise<Response> {
  const headers = { authorization: `Bearer ${token}`, accept: "application/json", ...options.headers };
  return fetch(`http://${tier.coordinator.httpAddress ?? ""}/api/v1${path}`, { ...options, headers });
}

function post(path: string, body: object, headers: Record<string, string> = {}): Promise<Response> {
  return callApi(path, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
  });
}

/** @throws ZodError with the path of the mismatch. */
function assertIsDescribed(operation: Operation, status: "200" | "default", answer: unknown): void {
  const [content] = Object.values(operation.responses[status]?.content ?? {});
  const whole = { ...(content?.schema as object), $defs: description.components.schemas };
  const text = JSON.stringify(whole).replaceAll("#/components/schemas/", "#/$defs/");
  z.fromJSONSchema(JSON.parse(text) as Schema).parse(answer);
}

test("every GET response matches the OpenAPI description, for both success and error", async () => {
  const pathParameters: Readonly<Record<string, string>> = { cluster: "web", addr: NODE };
  const reads = Object.entries(description.paths).flatMap(([path, { get }]) =>
    get === undefined ? [] : [{ path, get }],
  );
  assert.ok(reads.length > 15);
  const { revision: first } = (await (await callApi("/config")).json()) as { readonly revision: string };
  for (const { path, get } of reads) {
    const filled = path.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      encodeURIComponent(pathParameters[name] ?? (path.startsWith("/balancers") ? "edge" : "web")),
    );
    // `from` is needed, because the first revision has no predecessor to compare with.
    const found = await callApi(path === "/config/diff" ? `${filled}?from=${first}` : filled);
    assert.equal(found.status, 200, path);
    // /log and /session return the coordinator's local data, so they have no Age header.
    if (path !== "/log" && path !== "/session") assert.match(found.headers.get("age") ?? "", /^\d$/, path);
    assertIsDescribed(get, "200", await found.json());

    const invalid = await callApi(`${filled}?strange=1`);
    assert.equal(invalid.status, 400, path);
    assert.match(invalid.headers.get("content-type") ?? "", /^application\/problem\+json/);
    assertIsDescribed(get, "default", await invalid.json());
  }
});

test("a node is identified by its address, even if that is a socket path", async () => {
  const response = await callApi(`/nodes/web/${encodeURIComponent("unix:/run/a.sock")}`);

  assert.equal(((await response.json()) as { addr: string }).addr, "unix:/run/a.sock");
  assert.equal((await callApi("/nodes/web/127.0.0.1:10")).status, 404);
});

test("a configuration is applied only if If-Match names the current revision", async () => {
  const { headers, body } = {
    headers: (await callApi("/config")).headers,
    body: await (await callApi("/config")).json(),
  };
  const { yaml } = body as { yaml: string };
  const revision = headers.get("etag") ?? "";
  const next = yaml.replace("nodes: [", 'nodes: ["127.0.0.1:11", ');

  assert.equal((await post("/config", { yaml: next }, { "if-match": revision })).status, 200);
  const late = await post("/config", { yaml }, { "if-match": revision });

  assert.equal(late.status, 412);
  assert.notEqual((await callApi("/config")).headers.get("etag"), revision);
});

longTest("only the configuration endpoint accepts a large body", async () => {
  const long = "#".repeat(1024 * 1024);

  const drained = await post(`/nodes/web/${NODE}/drain`, { reason: long });
  const applied = await post("/config", { yaml: long }, { "if-match": '"0"' });

  assert.equal(drained.status, 413);
  assert.notEqual(applied.status, 413);
});

longTest("a configuration with a huge list is refused, as text and as JSON", async () => {
  const list = Array<number>(200_000).fill(1);

  const asText = await post("/config", { yaml: `a: "\\""\nclusters: ${JSON.stringify(list)}` });
  const asJson = await post("/config", { clusters: list });

  assert.match(await asText.text(), /more than 100000 entries/);
  assert.equal(asJson.status, 400);
  assert.match(await asJson.text(), /outside of strings/);
});

longTest(
  "a client that resumes after an index gets every event exactly once, also after a restart",
  async () => {
    const since = Number((await callApi("/nodes")).headers.get("clusterduck-index"));
    const first = await follow(since);
    await post(`/nodes/web/${NODE}/disable`, { reason: "test" });
    await first.until((seen) => seen.some(({ events }) => isOverlay(events, "disabled")));
    first.stop();
    const disabled = first.changes.find(({ events }) => isOverlay(events, "disabled"));
    assert.equal(disabled?.nodes.find(({ addr }) => addr === NODE)?.overlay, "disabled");

    await post(`/nodes/web/${NODE}/enable`, {});
    await tier.restart();
    const second = await follow(first.lastIndex());
    await post(`/nodes/web/${NODE}/drain`, {});
    await second.until((seen) => seen.some(({ events }) => isOverlay(events, "drain")));
    second.stop();

    const received = [...first.changes, ...second.changes].map(({ index }) => index);
    const stored = (await (await callApi(`/events?since=${since}`)).json()) as Change[];
    assert.deepEqual(
      received,
      stored.map(({ index }) => index).filter((index) => index <= (received.at(-1) ?? 0)),
    );
  },
);

type Change = {
  readonly index: number;
  readonly events: readonly CloudEvent[];
  readonly nodes: readonly { readonly addr: string; readonly overlay: string }[];
};

function isOverlay(events: Change["events"], word: string): boolean {
  return events.some(({ type, data }) => type === "overlay" && data.message.startsWith(word));
}

/** Reads the event stream, starting after the given index. */
async function follow(since: number) {
  const end = new AbortController();
  const response = await callApi("/events", {
    signal: end.signal,
    headers: { accept: "text/event-stream", "last-event-id": String(since) },
  });
  assert.ok(response.body !== null);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const changes: Change[] = [];
  let text = "";
  const until = async (isEnough: (seen: readonly Change[]) => boolean): Promise<readonly Change[]> => {
    while (!isEnough(changes)) {
      const { value, done } = await reader.read();
      assert.ok(!done, "the stream goes on");
      const messages = `${text}${value}`.split("\n\n");
      text = messages.pop() ?? "";
      for (const message of messages) {
        const [, data] = /^id: \d+\nevent: change\ndata: (.*)$/.exec(message) ?? [];
        if (data !== undefined) changes.push(JSON.parse(data) as Change);
      }
    }
    return changes;
  };
  return { changes, until, lastIndex: () => changes.at(-1)?.index ?? since, stop: () => end.abort() };
}

test("/history accepts one time as since, and rejects other values", async () => {
  const time = "2026-03-05T03:10:00Z";
  assert.match(await (await callApi(`/history?since=${time}`)).text(), /"cluster":"web"/);

  for (const since of ["5", "2026-13-45T00:00:00Z", `${time}&since=${time}`]) {
    const response = await callApi(`/history?since=${since}`);
    assert.equal(response.status, 400, since);
    assert.match(await response.text(), /a time like/);
  }
});

test("/log streams the lines that are logged after the client has connected", async () => {
  const { body } = await callApi("/log", { headers: { accept: "text/event-stream" } });
  assert.ok(body);
  const line = /^data: \{.*a new line.*\}\n\n/m;

  logger.info("config.postponed", { message: "a new line" });

  let text = "";
  for await (const chunk of body.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    if (line.test(text)) break;
  }
  assert.match(text, line);
});
