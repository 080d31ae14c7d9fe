import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import type { AgentResponse } from "../../../coordinator/fleet/agent-link.js";
import { KnownCatalog } from "../agent/known-catalog.js";
import { encodeResponse } from "../../../common/grpc/codec/encode-response.js";
import type { Catalog, CatalogCluster, CatalogNode } from "../../../common/model/discovery/catalog.js";
import { catalogDigest, decodeCatalog } from "../wire/catalog.js";
import { ConnectResponseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { DiscoveryPublisher } from "./publisher.js";
import { CATALOG_FORMAT, SentDiscovery } from "./sent-discovery.js";

const position = { term: 1, index: 5 };
const WEB = clusterOf([{ addr: "a:1", role: "primary", attributes: { b: "1", a: "2" } }, { addr: "b:1" }]);
const ALL: Catalog = new Map([
  ["web", WEB],
  ["db", clusterOf([{ addr: "c:1" }])],
  ["empty", clusterOf([])],
]);

test("an agent gets the whole catalog once, and then only what changed", () => {
  const sent = new SentDiscovery(CATALOG_FORMAT, "", {});
  const first = receive(sent, null, ALL);
  assert.deepEqual(first.catalog, ALL);
  assert.equal(receive(sent, first.catalog, new Map(ALL)).sizes.length, 0);

  const changed: Catalog = new Map([
    ["web", clusterOf([{ addr: "b:1", isInRotation: false }, { addr: "d:1" }])],
    ["empty", { ...clusterOf([]), tags: ["new"] }],
  ]);
  const second = receive(sent, first.catalog, changed);
  assert.deepEqual([second.catalog, second.nodes], [changed, 2]);
  assert.notEqual(catalogDigest(changed), catalogDigest(ALL));
});

test("a change of any field of a node is sent", () => {
  const before = new Map([["web", clusterOf([{ addr: "a:1" }])]]);
  const changes: Omit<CatalogNode, "addr"> = {
    weight: 0,
    isBackup: true,
    isInRotation: false,
    isInMaintenance: true,
    role: "replica",
    tags: ["a"],
    attributes: { a: "" },
    networkIdentity: "n",
  };
  for (const [field, value] of Object.entries(changes)) {
    const after = new Map([["web", clusterOf([{ addr: "a:1", [field]: value }])]]);

    assert.deepEqual(
      receive(new SentDiscovery(CATALOG_FORMAT, catalogDigest(before), {}), before, after).catalog,
      after,
      field,
    );
    const sent = new SentDiscovery(CATALOG_FORMAT, "", {});
    assert.deepEqual(receive(sent, receive(sent, null, before).catalog, after).catalog, after, field);
  }
});

test("an agent that reconnects with the current catalog gets one empty update", () => {
  const known = receive(new SentDiscovery(CATALOG_FORMAT, "", {}), null, ALL).catalog ?? assert.fail();

  const { catalog, nodes, sizes } = receive(
    new SentDiscovery(CATALOG_FORMAT, catalogDigest(known), {}),
    known,
    ALL,
  );

  assert.deepEqual([catalog, nodes, sizes.length], [ALL, 0, 1]);
});

test("an agent that is limited to some clusters learns nothing of the others", () => {
  const sent = new SentDiscovery(CATALOG_FORMAT, "", { clusters: ["web"] });
  const { catalog } = receive(sent, null, ALL);

  assert.deepEqual(catalog, new Map([["web", WEB]]));
  assert.equal(receive(sent, catalog, new Map([["web", WEB]])).sizes.length, 0);
});

test("a large catalog is split into small messages", () => {
  const tags = ["a", "b", "c", "d"].map((letter) => letter.repeat(2_048));
  const nodes = Array.from({ length: 300 }, (_, at) => ({ addr: `a:${at + 1}`, tags }));
  const large = new Map([...ALL, ["large", clusterOf(nodes)]]);

  const { catalog, sizes } = receive(
    new SentDiscovery(CATALOG_FORMAT, "outdated", {}),
    new Map([["gone", WEB]]),
    large,
  );

  assert.deepEqual(catalog, large);
  assert.ok(sizes.length > 5 && Math.max(...sizes) < 300_000, sizes.join());
});

test("an agent ignores stale and repeated catalogs, and hides other hosts' loopback nodes", () => {
  const known = new KnownCatalog("here", null);
  let changes = 0;
  known.onChange(() => (changes += 1));
  const catalogOf = (): Catalog =>
    new Map([
      ["web", clusterOf(["", "here", "there"].map((name) => ({ addr: `${name}:1`, networkIdentity: name })))],
    ]);
  const current = () => known.current;
  assert.equal(current(), null);

  known.update({ position, catalog: catalogOf() });
  const first = current();
  known.update({ position, catalog: catalogOf() });
  known.update({ position: { term: 1, index: 4 }, catalog: ALL });

  assert.deepEqual([...(first?.get("web")?.nodes.keys() ?? [])], [":1", "here:1"]);
  assert.deepEqual([current() === first, changes], [true, 1]);
  known.update({ position, catalog: new Map([...ALL, ...catalogOf()]) });
  assert.equal(current()?.get("web"), first?.get("web"));
  known.discard();
  assert.deepEqual([current(), changes], [null, 3]);
});

test("no catalog is sent before the first configuration", () => {
  const state = { ...position, config: { revision: 0 }, nodes: new Map(), agents: new Map() };
  const services = { catalog: () => new Map(), onChange: () => undefined };
  const core = {
    replica: { state, onApplied: () => undefined },
    log: { leadership: () => ({ leaderId: "c1" }) },
    clock: new VirtualClock(),
  };
  const builders = new Map<string, () => AgentResponse | null>();
  const addFlag = (name: string, build: () => AgentResponse | null) => {
    builders.set(name, build);
    return () => undefined;
  };
  const link = {
    hello: { wantsCatalog: true, catalogDigest: "" },
    access: {},
    lanes: { addFlag },
    ended: new AbortController().signal,
  };
  new DiscoveryPublisher(core as never, services as never).connect(link as never);

  assert.equal(builders.get("catalog")?.(), null);
  state.config.revision = 1;
  assert.equal(builders.get("catalog")?.()?.message?.case, "catalog");
});

function receive(sent: SentDiscovery<CatalogCluster>, known: Catalog | null, all: Catalog) {
  const result = { catalog: known, nodes: 0, sizes: [] as number[] };
  let partial = known;
  for (let next = sent.next(position, all); next !== null; next = sent.next(position, all)) {
    const bytes = encodeResponse(ConnectResponseSchema, next);
    const { message } = fromBinary(ConnectResponseSchema, bytes);
    assert.ok(message.case === "catalog");
    partial = decodeCatalog(partial, message.value).catalog;
    if (!message.value.hasMore) result.catalog = partial;
    result.nodes += message.value.changed.flatMap(({ nodes }) => nodes).length;
    result.sizes.push(bytes.length);
  }
  return result;
}

function clusterOf(parts: readonly (Partial<CatalogNode> & { readonly addr: string })[]): CatalogCluster {
  const flags = { isBackup: false, isInRotation: true, isInMaintenance: false };
  const defaults = {
    ...flags,
    weight: 1,
    role: null,
    tags: [],
    attributes: {},
    networkIdentity: "",
  };
  return { tags: [], nodes: new Map(parts.map((part) => [part.addr, { ...defaults, ...part }])) };
}
