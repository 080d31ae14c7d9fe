import assert from "node:assert/strict";
import { test } from "node:test";
import { nextTurn } from "../../../common/async/next-turn.js";
import type { CatalogCluster } from "../../../common/model/discovery/catalog.js";
import { catalogClusterOf } from "../../../test/support/consul-api.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { CatalogQuery } from "./catalog-query.js";
import { QueryResults } from "./query-results.js";
import type { QueryLimits, QueryResult } from "./query-results.js";
import { ConsulServices } from "./consul-services.js";

const WEB: CatalogQuery = { form: "healthEntry", service: "web", status: null, tags: [], meta: [] };
const UP = catalogClusterOf({ "10.0.0.1:80": { tags: ["blue"] }, "10.0.0.2:80": {} });
const DOWN = catalogClusterOf({ "10.0.0.1:80": { tags: ["blue"] }, "10.0.0.2:80": { isInRotation: false } });

test("a change wakes only the queries that it concerns, and the others keep their index", async () => {
  const { publish, ask, clock } = setUp();
  publish({ web: UP, db: UP });
  const queries: Readonly<Record<string, CatalogQuery>> = {
    web: WEB,
    anyState: { ...WEB, form: "check", service: null },
    blue: { ...WEB, tags: ["blue"] },
    db: { ...WEB, service: "db" },
    unknown: { ...WEB, service: "unknown" },
    rows: { ...WEB, form: "catalogEntry" },
    nodes: { ...WEB, form: "node", service: null },
    services: { ...WEB, form: "services", service: null },
  };
  const growth = new Map<string, number>();
  for (const [name, query] of Object.entries(queries)) {
    const { index } = await ask(query);
    assert.ok(index > 0 && Number.isSafeInteger(index));
    void ask(query, index).then((result) => growth.set(name, result.index - index));
  }
  await clock.settle();

  publish({ web: DOWN, db: UP });
  await clock.advance(999);
  assert.deepEqual([...growth.keys()], ["web", "anyState", "rows"]);
  await clock.advance(1);
  await clock.settle();

  assert.deepEqual([...growth.values()], [1, 1, 1, 0, 0, 0, 0, 0]);
});

test("the list of services wakes when an instance comes, changes or goes, although its body stays the same", async () => {
  const { publish, ask } = setUp();
  const query: CatalogQuery = { ...WEB, form: "services", service: null };
  publish({ web: catalogClusterOf({}) });
  for (const nodes of [{ "a:1": {} }, { "a:1": { weight: 2 } }, { "a:2": { weight: 2 } }, {}]) {
    const before = await ask(query);
    const waiting = ask(query, before.index);

    publish({ web: catalogClusterOf(nodes) });

    assert.deepEqual(await ask(query), { ...before, index: before.index + 1 });
    assert.equal((await waiting).index, before.index + 1);
  }
});

test("a query for an unknown service wakes when the cluster is added, and again when it is removed", async () => {
  const { publish, ask } = setUp();
  publish({});
  const missing = await ask(WEB);

  const adding = ask(WEB, missing.index);
  publish({ Web: UP });
  const added = await adding;
  const removing = ask(WEB, added.index);
  publish({ other: UP });
  const removed = await removing;

  assert.deepEqual(
    [missing, added, removed].map(({ body }) => String(body) === "[]"),
    [true, false, true],
  );
  assert.ok(missing.index < added.index && added.index < removed.index);
});

test("any other index is answered without waiting, also one from the future", async () => {
  const { publish, ask } = setUp();
  publish({ web: UP });
  const { index } = await ask(WEB);

  for (const other of [0, 1, index - 1, index + 1, 2 ** 64])
    assert.equal((await ask(WEB, other)).index, index);
});

test("the index grows across a restart, and while the wall clock steps back", async () => {
  const first = setUp();
  first.publish({ web: UP });
  const before = await first.ask(WEB);
  await first.clock.advance(50);

  const { publish, ask, clock } = setUp({}, first.clock);
  publish({ web: DOWN });
  const restarted = await ask(WEB, before.index);
  clock.stepWall(-3_600_000);
  publish({ web: UP });

  assert.ok(restarted.index > before.index);
  assert.ok((await ask(WEB)).index > restarted.index);
});

test("1,000 equal queries share one body, and are answered over many turns of the event loop", async (t) => {
  const { publish, ask, clock, catalog } = setUp();
  publish({ web: UP });
  const { index } = await ask(WEB);
  const results: QueryResult[] = [];
  const waiting = Array.from({ length: 1_000 }, () => ask(WEB, index).then((result) => results.push(result)));
  await ask(WEB);
  const renderings = t.mock.method(catalog, "select").mock;

  publish({ web: DOWN });
  await nextTurn();
  const inFirstTurn = results.length;
  await Promise.all(waiting);

  assert.ok(inFirstTurn > 0 && inFirstTurn <= 50, `${inFirstTurn} in one turn`);
  assert.equal(renderings.callCount(), 1);
  assert.equal(new Set(results.map(({ body }) => body)).size, 1);
  assert.equal(clock.pendingTimers, 0);
});

test("a large response is rendered over several turns, from one state, and a change meanwhile is not lost", async () => {
  const { publish, ask } = setUp();
  const large = catalogClusterOf(
    Object.fromEntries(Array.from({ length: 3_000 }, (_, at) => [`10.0.0.1:${at + 1}`, {}])),
  );
  const query: CatalogQuery = { ...WEB, form: "check", service: null, status: "critical" };
  publish({ large, web: UP });
  const { index } = await ask(query);
  const waiting = ask(query, index);

  publish({ large, web: { ...UP } });
  await nextTurn();
  publish({ large, web: DOWN });
  const changed = await waiting;
  let isAnswered = false;
  const interrupted = ask({ ...query, status: null }).finally(() => (isAnswered = true));
  await nextTurn();
  assert.equal(isAnswered, false);
  publish({ large });

  assert.equal((JSON.parse(String(changed.body)) as unknown[]).length, 1);
  assert.equal((JSON.parse(String((await interrupted).body)) as unknown[]).length, 3_002);
});

test("a dropped body keeps its index, and only idle queries are forgotten", async () => {
  const { publish, ask, clock } = setUp({ idleQueriesMax: 3, cachedBytesMax: 10 });
  publish({ web: UP });
  const [idle, watched] = [
    { ...WEB, tags: ["blue"] },
    { ...WEB, form: "catalogEntry", tags: ["blue"] },
  ] as const;
  const [idleBefore, watchedBefore] = [await ask(idle), await ask(watched)];
  const waiting = ask(watched, watchedBefore.index);
  const again = await ask(idle);
  await ask(WEB);
  const rendered = await ask(idle);
  assert.notEqual(rendered.body, again.body);
  assert.deepEqual(rendered, idleBefore);

  publish({ web: DOWN });
  for (const tag of ["a", "b", "c"]) await ask({ ...WEB, tags: [tag] });
  await clock.advance(1_000);

  assert.deepEqual(await waiting, watchedBefore);
  assert.deepEqual(await ask(idle), { ...idleBefore, index: idleBefore.index + 1 });
});

function setUp(limits: Partial<QueryLimits> = {}, clock = new VirtualClock()) {
  const catalog = new ConsulServices("dc1", clock);
  const results = new QueryResults(catalog, clock, {
    idleQueriesMax: 100,
    cachedBytesMax: 2 ** 20,
    ...limits,
  });
  return {
    clock,
    catalog,
    publish: (clusters: Readonly<Record<string, CatalogCluster>>) =>
      results.update(new Map(Object.entries(clusters))),
    ask: (query: CatalogQuery, index = 0) =>
      new Promise<QueryResult>((resolve) => void results.watch({ query, index, waitMs: 1_000 }, resolve)),
  };
}
