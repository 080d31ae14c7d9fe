import assert from "node:assert/strict";
import { test } from "node:test";

import type { JsonObject } from "../../../common/config/json.js";
import { XDS_KINDS } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { toXdsSnapshot } from "./snapshot.js";
import type { XdsSnapshot } from "./snapshot.js";
import { XdsSubscriptions } from "./subscriptions.js";
import type { XdsResponse, XdsVariant, SubscriptionRequest } from "./subscriptions.js";

/** Clusters by name, with a revision number for the cluster and one for its endpoints. */
type World = Readonly<Record<string, { readonly cluster?: number; readonly endpoints?: number }>>;

function snapshot(world: World): XdsSnapshot {
  const names = Object.keys(world);
  const text = JSON.stringify({
    clusters: names.map((name) => ({ name, number: world[name]?.cluster ?? 0 })),
    endpoints: names.map((name) => ({ cluster_name: name, number: world[name]?.endpoints ?? 0 })),
    listeners: names.map((name): JsonObject => ({ name: `${name}@:80` })),
    routes: names.map((name): JsonObject => ({ name })),
    secrets: [],
  });
  return toXdsSnapshot(text, text, null);
}

/** A fake Envoy: subscribes to referenced resources, and ACKs each response unless it is set to reject it. */
class Client {
  readonly stream: XdsSubscriptions;
  readonly seen: string[] = [];
  /** The NACK errors to send, by kind and name. */
  readonly refuses = new Map<string, string>();
  /** The loaded versions, by kind and name. */
  readonly has: Record<XdsKind, Map<string, string>> = emptyWorld();
  readonly #variant: XdsVariant;
  readonly #nonces = new Map<XdsKind, string>();

  constructor(variant: XdsVariant, before?: Client) {
    this.#variant = variant;
    this.stream = new XdsSubscriptions(variant);
    if (before !== undefined) for (const kind of XDS_KINDS) this.has[kind] = new Map(before.has[kind]);
  }

  /** Sends the initial requests of a stream, including the versions from earlier streams. */
  open(): this {
    for (const kind of XDS_KINDS) {
      const isWildcard = kind === "clusters" || kind === "listeners";
      if (!isWildcard && this.has[kind].size === 0) continue;
      const initialVersions = this.#variant === "delta" ? Object.fromEntries(this.has[kind]) : {};
      this.#send(kind, { names: isWildcard ? [] : [...this.has[kind].keys()], initialVersions });
    }
    return this;
  }

  /** Handles responses until there are none. */
  drain(): readonly string[] {
    const from = this.seen.length;
    for (let response = this.stream.next(); response !== null; response = this.stream.next()) {
      assert.ok(this.seen.length < 200, "it goes on for ever");
      this.take(response);
    }
    return this.seen.slice(from);
  }

  take(response: XdsResponse): void {
    const { kind, nonce, resources, removed } = response;
    const names = resources.map(({ name }) => name);
    this.seen.push(`${kind}: ${[...names, ...removed.map((name) => `-${name}`)].join(" ")}`.trim());
    this.#nonces.set(kind, nonce);
    const isWhole = this.#variant === "sotw" && (kind === "clusters" || kind === "listeners");
    const gone = isWhole ? [...this.has[kind].keys()].filter((name) => !names.includes(name)) : removed;
    for (const name of gone) this.has[kind].delete(name);
    const bad = names.map((name) => this.refuses.get(`${kind} ${name}`)).find((why) => why !== undefined);
    for (const { name, version } of resources)
      if (!this.refuses.has(`${kind} ${name}`)) this.has[kind].set(name, version);
    const dependentKind = DEPENDENT_KINDS[kind];
    if (dependentKind !== undefined)
      this.#follow(
        dependentKind,
        resources.map(({ dependent }) => dependent),
        gone,
      );
    if (bad === undefined) this.#send(kind, {});
    else this.#send(kind, { error: bad });
  }

  #follow(kind: XdsKind, added: readonly string[], gone: readonly string[]): void {
    const wanted = new Set(this.has[kind].keys());
    const fresh = added.filter((name) => !wanted.has(name));
    const unsubscribed = gone.map((name) => name.split("@")[0] ?? name).filter((name) => wanted.has(name));
    for (const name of unsubscribed) this.has[kind].delete(name);
    for (const name of fresh) this.has[kind].set(name, "");
    if (fresh.length + unsubscribed.length > 0) this.#send(kind, { names: fresh, unsubscribed });
  }

  #send(kind: XdsKind, request: Partial<SubscriptionRequest>): void {
    const isWildcard = kind === "clusters" || kind === "listeners";
    const all = isWildcard ? [] : [...this.has[kind].keys()];
    this.stream.handleRequest({
      kind,
      nonce: this.#nonces.get(kind) ?? "",
      error: null,
      names: [],
      unsubscribed: [],
      initialVersions: {},
      ...request,
      ...(this.#variant === "sotw" ? { names: all } : {}),
    });
  }
}

const DEPENDENT_KINDS: Readonly<Partial<Record<XdsKind, XdsKind>>> = {
  clusters: "endpoints",
  listeners: "routes",
};

function emptyWorld(): Record<XdsKind, Map<string, string>> {
  return {
    clusters: new Map(),
    endpoints: new Map(),
    listeners: new Map(),
    routes: new Map(),
    secrets: new Map(),
  };
}

function connected(variant: XdsVariant, world: World, before?: Client): Client {
  const client = new Client(variant, before).open();
  client.stream.setSnapshot(snapshot(world));
  return client;
}

for (const variant of ["delta", "sotw"] as const) {
  test(`${variant}: a new Envoy gets all resources, in dependency order`, () => {
    const client = new Client(variant).open();
    assert.deepEqual(client.drain(), [], "nothing is known yet, and nothing is said");

    const world = snapshot({ a: {}, b: {} });
    client.stream.setSnapshot(world);

    assert.deepEqual(client.drain(), [
      "clusters: a b",
      "endpoints: a b",
      "listeners: a@:80 b@:80",
      "routes: a b",
    ]);
    assert.equal(client.stream.acknowledged, world.generation);
    assert.equal(client.stream.error, "");
  });

  test(`${variant}: a change of endpoints sends only those endpoints`, () => {
    const client = connected(variant, { a: {}, b: {} });
    client.drain();

    client.stream.setSnapshot(snapshot({ a: {}, b: { endpoints: 1 } }));

    assert.deepEqual(client.drain(), ["endpoints: b"]);
  });

  test(`${variant}: a changed cluster is followed by its endpoints, even if they are unchanged`, () => {
    const client = connected(variant, { a: {}, b: {} });
    client.drain();

    client.stream.setSnapshot(snapshot({ a: { cluster: 1 }, b: {} }));

    assert.deepEqual(client.drain(), [variant === "sotw" ? "clusters: a b" : "clusters: a", "endpoints: a"]);
  });

  test(`${variant}: additions are sent first, and a cluster is removed only when nothing references it`, () => {
    const client = connected(variant, { a: {}, b: {} });
    client.drain();

    client.stream.setSnapshot(snapshot({ b: {}, c: {} }));

    const seen = client.drain();
    assert.deepEqual(
      seen,
      variant === "sotw"
        ? ["clusters: b c a", "endpoints: c", "listeners: b@:80 c@:80", "routes: c", "clusters: b c"]
        : ["clusters: c", "endpoints: c", "listeners: c@:80 -a@:80", "routes: c", "clusters: -a"],
    );
    assert.deepEqual([...client.has.clusters.keys()].sort(), ["b", "c"]);
  });

  test(`${variant}: a cluster that is removed and added again is sent with its endpoints`, () => {
    const client = connected(variant, { a: {}, b: {} });
    client.drain();
    client.stream.setSnapshot(snapshot({ b: {} }));
    client.drain();

    client.stream.setSnapshot(snapshot({ a: {}, b: {} }));

    assert.ok(client.drain().includes("endpoints: a"));
    assert.equal(client.has.endpoints.size, 2);
  });

  test(`${variant}: a resubscribed name is sent again although its version is unchanged`, () => {
    const client = connected(variant, { a: {}, b: {} });
    client.drain();
    const request = (names: readonly string[], unsubscribed: readonly string[], nonce: string): void =>
      client.stream.handleRequest({
        kind: "endpoints",
        nonce,
        error: null,
        names,
        unsubscribed,
        initialVersions: {},
      });
    const last = "2";

    request(variant === "sotw" ? ["a"] : [], ["b"], last);
    assert.deepEqual(client.drain(), []);
    request(variant === "sotw" ? ["a", "b"] : ["b"], [], last);

    assert.deepEqual(client.drain(), ["endpoints: b"]);
  });

  test(`${variant}: a subscription to a nonexistent name gets exactly one response`, () => {
    const client = connected(variant, { a: {} });
    client.drain();

    client.stream.handleRequest({
      kind: "endpoints",
      nonce: "2",
      error: null,
      unsubscribed: [],
      initialVersions: {},
      names: variant === "sotw" ? ["a", "gone"] : ["gone"],
    });

    assert.deepEqual(client.drain(), [variant === "sotw" ? "endpoints:" : "endpoints: -gone"]);
    assert.deepEqual(client.drain(), []);
  });

  test(`${variant}: after a reconnect, only resources that the Envoy may be missing are sent`, () => {
    const first = connected(variant, { a: {}, b: {} });
    first.drain();

    const second = connected(variant, { a: {}, b: {} }, first);

    const rest = ["endpoints: a b", "routes: a b"];
    assert.deepEqual(
      second.drain(),
      variant === "delta"
        ? rest
        : ["clusters: a b", "endpoints: a b", "listeners: a@:80 b@:80", "routes: a b"],
    );
    assert.equal(second.stream.acknowledged, snapshot({ a: {}, b: {} }).generation);
  });

  test(`${variant}: resources deleted during a reconnect are removed by the new coordinator`, () => {
    const first = connected(variant, { a: {}, b: {} });
    first.drain();

    const second = connected(variant, { b: {} }, first);
    second.drain();

    assert.deepEqual([...second.has.clusters.keys()], ["b"]);
    assert.deepEqual([...second.has.listeners.keys()], ["b@:80"]);
  });

  test(`${variant}: a rejected resource is not resent until it changes, and the error then clears`, () => {
    const client = connected(variant, { a: {}, b: {} });
    client.refuses.set("clusters a", "no such thing");
    client.drain();

    assert.match(client.stream.error, /rejected its clusters: no such thing/);
    assert.equal(client.stream.acknowledged, "");
    assert.deepEqual(client.drain(), [], "it is not sent again and again");

    client.refuses.clear();
    const fixed = snapshot({ a: { cluster: 1, endpoints: 1 }, b: {} });
    client.stream.setSnapshot(fixed);
    client.drain();

    assert.equal(client.stream.error, "");
    assert.equal(client.stream.acknowledged, fixed.generation);
  });

  test(`${variant}: a rejected resource is resent with the next change of its kind`, () => {
    const client = connected(variant, { a: {}, b: {}, c: {} });
    client.drain();
    client.refuses.set("endpoints a", "not now");
    client.stream.setSnapshot(snapshot({ a: { endpoints: 1 }, b: { endpoints: 1 }, c: {} }));
    client.drain();
    client.refuses.clear();

    client.stream.setSnapshot(snapshot({ a: { endpoints: 1 }, b: { endpoints: 1 }, c: { endpoints: 1 } }));

    assert.deepEqual(client.drain(), ["endpoints: c a b"]);
    assert.equal(client.stream.error, "");
  });

  test(`${variant}: retry() resends a rejected resource`, () => {
    const client = connected(variant, { a: {} });
    client.refuses.set("listeners a@:80", "the port is in use");
    client.drain();
    client.refuses.clear();

    client.stream.retry();

    assert.deepEqual(client.drain(), ["listeners: a@:80"]);
    assert.equal(client.stream.error, "");
  });

  test(`${variant}: a stale ACK triggers no response and does not acknowledge a newer one`, () => {
    const client = new Client(variant).open();
    client.stream.setSnapshot(snapshot({ a: {} }));
    const first = client.stream.next();
    assert.equal(first?.kind, "clusters");
    const newest = snapshot({ a: { cluster: 1 } });
    client.stream.setSnapshot(newest);
    const second = client.stream.next();
    assert.equal(second?.kind, "clusters");

    client.stream.handleRequest({
      kind: "clusters",
      nonce: first.nonce,
      error: null,
      names: [],
      unsubscribed: [],
      initialVersions: {},
    });

    assert.notEqual(client.stream.next()?.kind, "clusters");
    assert.equal(client.stream.acknowledged, "");
  });

  test(`${variant}: a thousand clusters are sent in one response per kind`, () => {
    const names = Array.from({ length: 1_000 }, (_, number) => `c${number}`);
    const client = connected(variant, Object.fromEntries(names.map((name) => [name, {}])));

    assert.equal(client.drain().length, 4);
    assert.equal(client.has.endpoints.size, 1_000);
  });
}

test("an Envoy that subscribes to too many names is refused", () => {
  const stream = new XdsSubscriptions("delta");
  const request = (from: number): void =>
    stream.handleRequest({
      kind: "endpoints",
      nonce: "",
      error: null,
      unsubscribed: [],
      initialVersions: {},
      names: Array.from({ length: 10_000 }, (_, at) => `cluster-${from + at}`),
    });

  request(0);

  assert.throws(() => Array.from({ length: 10 }, (_, at) => request(at * 10_000)), {
    code: "INVALID_ARGUMENT",
    message: /resource names?, which exceeds the size limit/,
  });
});

test("sending pauses after 100 unacknowledged responses, and resumes after an ACK", () => {
  const stream = new XdsSubscriptions("delta");
  const request = (nonce: string): void =>
    stream.handleRequest({
      kind: "endpoints",
      nonce,
      error: null,
      names: ["a"],
      unsubscribed: [],
      initialVersions: {},
    });
  stream.setSnapshot(snapshot({ a: {} }));

  let last = "";
  for (let at = 0; at < 1_000; at++) {
    request("");
    last = stream.next()?.nonce ?? last;
  }

  assert.equal(last, "100");
  request(last);
  assert.equal(stream.next()?.nonce, "101");
});
