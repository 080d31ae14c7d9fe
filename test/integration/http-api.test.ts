/** What the HTTP port answers, held against its own description, and events that are resumed. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { z } from "zod";

import type { CloudEvent } from "../../common/events/cloud-event.js";
import { succeed } from "../support/duckctl.js";
import { startTestTier } from "../support/test-tier.js";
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
let tier: TestTier;
let token: string;
let description: Description;

before(async () => {
  tier = await startTestTier({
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
  description = (await (await ask("/openapi.json")).json()) as Description;
});

after(() => tier.stop());

function ask(path: string, options: RequestInit = {}): Promise<Response> {
  const headers = { authorization: `Bearer ${token}`, accept: "application/json", ...options.headers };
  return fetch(`http://${tier.coordinator.httpAddress ?? ""}/api/v1${path}`, { ...options, headers });
}

function change(path: string, body: object, headers: Record<string, string> = {}): Promise<Response> {
  return ask(path, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
  });
}

/** @throws ZodError that names the place. */
function assertIsDescribed(operation: Operation, status: "200" | "default", answer: unknown): void {
  const [content] = Object.values(operation.responses[status]?.content ?? {});
  const whole = { ...(content?.schema as object), $defs: description.components.schemas };
  const text = JSON.stringify(whole).replaceAll("#/components/schemas/", "#/$defs/");
  z.fromJSONSchema(JSON.parse(text) as Schema).parse(answer);
}

test("every answer is as the description says, of what is there and of what is not", async () => {
  const places: Readonly<Record<string, string>> = { cluster: "web", addr: NODE };
  const reads = Object.entries(description.paths).flatMap(([path, { get }]) =>
    get === undefined ? [] : [{ path, get }],
  );
  assert.ok(reads.length > 15);
  const { revision: first } = (await (await ask("/config")).json()) as { readonly revision: string };
  for (const { path, get } of reads) {
    const filled = path.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      encodeURIComponent(places[name] ?? (path.startsWith("/balancers") ? "edge" : "web")),
    );
    // There is nothing from before the first one.
    const found = await ask(path === "/config/diff" ? `${filled}?from=${first}` : filled);
    assert.equal(found.status, 200, path);
    // What a coordinator writes in its own log, and who asks, it knows itself.
    if (path !== "/log" && path !== "/session") assert.match(found.headers.get("age") ?? "", /^\d$/, path);
    assertIsDescribed(get, "200", await found.json());

    const strange = await ask(`${filled}?strange=1`);
    assert.equal(strange.status, 400, path);
    assert.match(strange.headers.get("content-type") ?? "", /^application\/problem\+json/);
    assertIsDescribed(get, "default", await strange.json());
  }
});

test("a node is named by its address, also where that is a path", async () => {
  const response = await ask(`/nodes/web/${encodeURIComponent("unix:/run/a.sock")}`);

  assert.equal(((await response.json()) as { addr: string }).addr, "unix:/run/a.sock");
  assert.equal((await ask("/nodes/web/127.0.0.1:10")).status, 404);
});

test("a configuration is applied on top of the revision that was read, and on no other", async () => {
  const { headers, body } = {
    headers: (await ask("/config")).headers,
    body: await (await ask("/config")).json(),
  };
  const { yaml } = body as { yaml: string };
  const revision = headers.get("etag") ?? "";
  const next = yaml.replace("nodes: [", 'nodes: ["127.0.0.1:11", ');

  assert.equal((await change("/config", { yaml: next }, { "if-match": revision })).status, 200);
  const late = await change("/config", { yaml }, { "if-match": revision });

  assert.equal(late.status, 412);
  assert.notEqual((await ask("/config")).headers.get("etag"), revision);
});

test("only a configuration may be as long as a file", async () => {
  const long = "#".repeat(1024 * 1024);

  const drained = await change(`/nodes/web/${NODE}/drain`, { reason: long });
  const applied = await change("/config", { yaml: long }, { "if-match": '"0"' });

  assert.equal(drained.status, 413);
  assert.notEqual(applied.status, 413);
});

test("a configuration with a huge list is refused, as text and as JSON", async () => {
  const list = Array<number>(200_000).fill(1);

  const asText = await change("/config", { yaml: `a: "\\""\nclusters: ${JSON.stringify(list)}` });
  const asJson = await change("/config", { clusters: list });

  assert.match(await asText.text(), /more than 100000 entries/);
  assert.equal(asJson.status, 400);
  assert.match(await asJson.text(), /outside of strings/);
});

test("whoever resumes after an index misses nothing and hears nothing twice, also after a restart", async () => {
  const since = Number((await ask("/nodes")).headers.get("clusterduck-index"));
  const first = await follow(since);
  await change(`/nodes/web/${NODE}/disable`, { reason: "test" });
  await first.until((seen) => seen.some(({ events }) => isOverlay(events, "disabled")));
  first.stop();
  const disabled = first.changes.find(({ events }) => isOverlay(events, "disabled"));
  assert.equal(disabled?.nodes.find(({ addr }) => addr === NODE)?.overlay, "disabled");

  await change(`/nodes/web/${NODE}/enable`, {});
  await tier.restart();
  const second = await follow(first.lastIndex());
  await change(`/nodes/web/${NODE}/drain`, {});
  await second.until((seen) => seen.some(({ events }) => isOverlay(events, "drain")));
  second.stop();

  const heard = [...first.changes, ...second.changes].map(({ index }) => index);
  const kept = (await (await ask(`/events?since=${since}`)).json()) as Change[];
  assert.deepEqual(
    heard,
    kept.map(({ index }) => index).filter((index) => index <= (heard.at(-1) ?? 0)),
  );
});

type Change = {
  readonly index: number;
  readonly events: readonly CloudEvent[];
  readonly nodes: readonly { readonly addr: string; readonly overlay: string }[];
};

function isOverlay(events: Change["events"], word: string): boolean {
  return events.some(({ type, data }) => type === "overlay" && data.message.startsWith(word));
}

/** Reads the stream of events from after an index on. */
async function follow(since: number) {
  const end = new AbortController();
  const response = await ask("/events", {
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
