import assert from "node:assert/strict";
import { test } from "node:test";

import type { JsonObject } from "../../../common/config/model.js";
import { XDS_KINDS } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { snapshotOf } from "./snapshot.js";
import type { Snapshot } from "./snapshot.js";
import { Subscriptions } from "./subscriptions.js";
import type { Answer, Form, SubscriptionRequest } from "./subscriptions.js";

/** Clusters with a number that stands for what they say of themselves, and one for their endpoints. */
type World = Readonly<Record<string, { readonly cluster?: number; readonly endpoints?: number }>>;

function snapshot(world: World): Snapshot {
  const names = Object.keys(world);
  const text = JSON.stringify({
    clusters: names.map((name) => ({ name, number: world[name]?.cluster ?? 0 })),
    endpoints: names.map((name) => ({ cluster_name: name, number: world[name]?.endpoints ?? 0 })),
    listeners: names.map((name): JsonObject => ({ name: `${name}@:80` })),
    routes: names.map((name): JsonObject => ({ name })),
    secrets: [],
  });
  return snapshotOf(text, text, null);
}

/** An Envoy: subscribes to what it is told of, and acknowledges, unless it finds something wrong. */
class Client {
  readonly stream: Subscriptions;
  readonly seen: string[] = [];
  /** Why it refuses a resource, by kind and name. */
  readonly refuses = new Map<string, string>();
  /** What it has, by kind and name. */
  readonly has: Record<XdsKind, Map<string, string>> = emptyWorld();
  readonly #form: Form;
  readonly #nonces = new Map<XdsKind, string>();

  constructor(form: Form, before?: Client) {
    this.#form = form;
    this.stream = new Subscriptions(form);
    if (before !== undefined) for (const kind of XDS_KINDS) this.has[kind] = new Map(before.has[kind]);
  }

  /** The first requests of a stream: with what it has from earlier ones. */
  open(): this {
    for (const kind of XDS_KINDS) {
      const isWild = kind === "clusters" || kind === "listeners";
      if (!isWild && this.has[kind].size === 0) continue;
      const held = this.#form === "changes" ? Object.fromEntries(this.has[kind]) : {};
      this.#send(kind, { names: isWild ? [] : [...this.has[kind].keys()], held });
    }
    return this;
  }

  /** Takes answers until there are none. */
  drain(): readonly string[] {
    const from = this.seen.length;
    for (let answer = this.stream.next(); answer !== null; answer = this.stream.next()) {
      assert.ok(this.seen.length < 200, "it goes on for ever");
      this.take(answer);
    }
    return this.seen.slice(from);
  }

  take(answer: Answer): void {
    const { kind, nonce, resources, removed } = answer;
    const names = resources.map(({ name }) => name);
    this.seen.push(`${kind}: ${[...names, ...removed.map((name) => `-${name}`)].join(" ")}`.trim());
    this.#nonces.set(kind, nonce);
    const isWhole = this.#form === "all" && (kind === "clusters" || kind === "listeners");
    const gone = isWhole ? [...this.has[kind].keys()].filter((name) => !names.includes(name)) : removed;
    for (const name of gone) this.has[kind].delete(name);
    const bad = names.map((name) => this.refuses.get(`${kind} ${name}`)).find((why) => why !== undefined);
    for (const { name, version } of resources)
      if (!this.refuses.has(`${kind} ${name}`)) this.has[kind].set(name, version);
    const follows = FOLLOWS[kind];
    if (follows !== undefined)
      this.#follow(
        follows,
        resources.map(({ follower }) => follower),
        gone,
      );
    if (bad === undefined) this.#send(kind, {});
    else this.#send(kind, { error: bad });
  }

  #follow(kind: XdsKind, added: readonly string[], gone: readonly string[]): void {
    const wanted = new Set(this.has[kind].keys());
    const fresh = added.filter((name) => !wanted.has(name));
    const dropped = gone.map((name) => name.split("@")[0] ?? name).filter((name) => wanted.has(name));
    for (const name of dropped) this.has[kind].delete(name);
    for (const name of fresh) this.has[kind].set(name, "");
    if (fresh.length + dropped.length > 0) this.#send(kind, { names: fresh, dropped });
  }

  #send(kind: XdsKind, request: Partial<SubscriptionRequest>): void {
    const isWild = kind === "clusters" || kind === "listeners";
    const all = isWild ? [] : [...this.has[kind].keys()];
    this.stream.request({
      kind,
      nonce: this.#nonces.get(kind) ?? "",
      error: null,
      names: [],
      dropped: [],
      held: {},
      ...request,
      ...(this.#form === "all" ? { names: all } : {}),
    });
  }
}

const FOLLOWS: Readonly<Partial<Record<XdsKind, XdsKind>>> = { clusters: "endpoints", listeners: "routes" };

function emptyWorld(): Record<XdsKind, Map<string, string>> {
  return {
    clusters: new Map(),
    endpoints: new Map(),
    listeners: new Map(),
    routes: new Map(),
    secrets: new Map(),
  };
}

function connected(form: Form, world: World, before?: Client): Client {
  const client = new Client(form, before).open();
  client.stream.want(snapshot(world));
  return client;
}

for (const form of ["changes", "all"] as const) {
  test(`${form}: a new Envoy gets everything, each after what it refers to`, () => {
    const client = new Client(form).open();
    assert.deepEqual(client.drain(), [], "nothing is known yet, and nothing is said");

    const world = snapshot({ a: {}, b: {} });
    client.stream.want(world);

    assert.deepEqual(client.drain(), [
      "clusters: a b",
      "endpoints: a b",
      "listeners: a@:80 b@:80",
      "routes: a b",
    ]);
    assert.equal(client.stream.acknowledged, world.generation);
    assert.equal(client.stream.error, "");
  });

  test(`${form}: changed endpoints go alone`, () => {
    const client = connected(form, { a: {}, b: {} });
    client.drain();

    client.stream.want(snapshot({ a: {}, b: { endpoints: 1 } }));

    assert.deepEqual(client.drain(), ["endpoints: b"]);
  });

  test(`${form}: a changed cluster is followed by its endpoints, though they are as they were`, () => {
    const client = connected(form, { a: {}, b: {} });
    client.drain();

    client.stream.want(snapshot({ a: { cluster: 1 }, b: {} }));

    assert.deepEqual(client.drain(), [form === "all" ? "clusters: a b" : "clusters: a", "endpoints: a"]);
  });

  test(`${form}: what is added comes first, and a cluster goes when nothing leads to it any more`, () => {
    const client = connected(form, { a: {}, b: {} });
    client.drain();

    client.stream.want(snapshot({ b: {}, c: {} }));

    const seen = client.drain();
    assert.deepEqual(
      seen,
      form === "all"
        ? ["clusters: b c a", "endpoints: c", "listeners: b@:80 c@:80", "routes: c", "clusters: b c"]
        : ["clusters: c", "endpoints: c", "listeners: c@:80 -a@:80", "routes: c", "clusters: -a"],
    );
    assert.deepEqual([...client.has.clusters.keys()].sort(), ["b", "c"]);
  });

  test(`${form}: a cluster that went and came back as it was is sent with its endpoints`, () => {
    const client = connected(form, { a: {}, b: {} });
    client.drain();
    client.stream.want(snapshot({ b: {} }));
    client.drain();

    client.stream.want(snapshot({ a: {}, b: {} }));

    assert.ok(client.drain().includes("endpoints: a"));
    assert.equal(client.has.endpoints.size, 2);
  });

  test(`${form}: a name that was dropped and is asked for again is answered at an equal version`, () => {
    const client = connected(form, { a: {}, b: {} });
    client.drain();
    const ask = (names: readonly string[], dropped: readonly string[], nonce: string): void =>
      client.stream.request({ kind: "endpoints", nonce, error: null, names, dropped, held: {} });
    const last = "2";

    ask(form === "all" ? ["a"] : [], ["b"], last);
    assert.deepEqual(client.drain(), []);
    ask(form === "all" ? ["a", "b"] : ["b"], [], last);

    assert.deepEqual(client.drain(), ["endpoints: b"]);
  });

  test(`${form}: a name that does not exist is answered, once`, () => {
    const client = connected(form, { a: {} });
    client.drain();

    client.stream.request({
      kind: "endpoints",
      nonce: "2",
      error: null,
      dropped: [],
      held: {},
      names: form === "all" ? ["a", "gone"] : ["gone"],
    });

    assert.deepEqual(client.drain(), [form === "all" ? "endpoints:" : "endpoints: -gone"]);
    assert.deepEqual(client.drain(), []);
  });

  test(`${form}: another coordinator sends again only what may have been lost with the first one's stream`, () => {
    const first = connected(form, { a: {}, b: {} });
    first.drain();

    const second = connected(form, { a: {}, b: {} }, first);

    const rest = ["endpoints: a b", "routes: a b"];
    assert.deepEqual(
      second.drain(),
      form === "changes"
        ? rest
        : ["clusters: a b", "endpoints: a b", "listeners: a@:80 b@:80", "routes: a b"],
    );
    assert.equal(second.stream.acknowledged, snapshot({ a: {}, b: {} }).generation);
  });

  test(`${form}: what is gone when it comes to another coordinator is taken away there`, () => {
    const first = connected(form, { a: {}, b: {} });
    first.drain();

    const second = connected(form, { b: {} }, first);
    second.drain();

    assert.deepEqual([...second.has.clusters.keys()], ["b"]);
    assert.deepEqual([...second.has.listeners.keys()], ["b@:80"]);
  });

  test(`${form}: what was refused waits until something has changed, and is then mended`, () => {
    const client = connected(form, { a: {}, b: {} });
    client.refuses.set("clusters a", "no such thing");
    client.drain();

    assert.match(client.stream.error, /rejected its clusters: no such thing/);
    assert.equal(client.stream.acknowledged, "");
    assert.deepEqual(client.drain(), [], "it is not sent again and again");

    client.refuses.clear();
    const mended = snapshot({ a: { cluster: 1, endpoints: 1 }, b: {} });
    client.stream.want(mended);
    client.drain();

    assert.equal(client.stream.error, "");
    assert.equal(client.stream.acknowledged, mended.generation);
  });

  test(`${form}: what was refused goes again with the next change of its kind`, () => {
    const client = connected(form, { a: {}, b: {}, c: {} });
    client.drain();
    client.refuses.set("endpoints a", "not now");
    client.stream.want(snapshot({ a: { endpoints: 1 }, b: { endpoints: 1 }, c: {} }));
    client.drain();
    client.refuses.clear();

    client.stream.want(snapshot({ a: { endpoints: 1 }, b: { endpoints: 1 }, c: { endpoints: 1 } }));

    assert.deepEqual(client.drain(), ["endpoints: c a b"]);
    assert.equal(client.stream.error, "");
  });

  test(`${form}: what was refused goes again when somebody asks for it`, () => {
    const client = connected(form, { a: {} });
    client.refuses.set("listeners a@:80", "the port is in use");
    client.drain();
    client.refuses.clear();

    client.stream.retry();

    assert.deepEqual(client.drain(), ["listeners: a@:80"]);
    assert.equal(client.stream.error, "");
  });

  test(`${form}: a stale acknowledgement neither brings an answer nor counts for a newer one`, () => {
    const client = new Client(form).open();
    client.stream.want(snapshot({ a: {} }));
    const first = client.stream.next();
    assert.equal(first?.kind, "clusters");
    const newest = snapshot({ a: { cluster: 1 } });
    client.stream.want(newest);
    const second = client.stream.next();
    assert.equal(second?.kind, "clusters");

    client.stream.request({
      kind: "clusters",
      nonce: first.nonce,
      error: null,
      names: [],
      dropped: [],
      held: {},
    });

    assert.notEqual(client.stream.next()?.kind, "clusters");
    assert.equal(client.stream.acknowledged, "");
  });

  test(`${form}: a thousand clusters go in one answer of each kind`, () => {
    const names = Array.from({ length: 1_000 }, (_, number) => `c${number}`);
    const client = connected(form, Object.fromEntries(names.map((name) => [name, {}])));

    assert.equal(client.drain().length, 4);
    assert.equal(client.has.endpoints.size, 1_000);
  });
}

test("an Envoy that subscribes to names without end is refused, and none are kept beyond measure", () => {
  const stream = new Subscriptions("changes");
  const ask = (from: number): void =>
    stream.request({
      kind: "endpoints",
      nonce: "",
      error: null,
      dropped: [],
      held: {},
      names: Array.from({ length: 10_000 }, (_, at) => `cluster-${from + at}`),
    });

  ask(0);

  assert.throws(() => Array.from({ length: 10 }, (_, at) => ask(at * 10_000)), {
    code: "INVALID_ARGUMENT",
    message: /resource names?, which exceeds the size limit/,
  });
});

test("an Envoy that acknowledges nothing is sent no more after a hundred answers, and all once it does", () => {
  const stream = new Subscriptions("changes");
  const ask = (nonce: string): void =>
    stream.request({
      kind: "endpoints",
      nonce,
      error: null,
      names: ["a"],
      dropped: [],
      held: {},
    });
  stream.want(snapshot({ a: {} }));

  let last = "";
  for (let at = 0; at < 1_000; at++) {
    ask("");
    last = stream.next()?.nonce ?? last;
  }

  assert.equal(last, "100");
  ask(last);
  assert.equal(stream.next()?.nonce, "101");
});
