/** Tests `GET /api/v1/events/recent` against a real coordinator. */
import assert from "node:assert/strict";

import type { CloudEvent } from "../../common/events/cloud-event.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const SECRET = "attribute-value-for-signed-in-users";

longTest("the list of recent events", async (t) => {
  const tier = await startTestTier({ yaml: "clusters: {web: {type: tcp}, shop: {type: tcp}}" });
  atEnd(t, () => tier.stop());
  const tokenFor = async (...options: readonly string[]): Promise<string> =>
    (await succeed(tier, "access", "create", "reader", ...options)).trim();
  const [operator, webViewer] = [await tokenFor("--role", "operator"), await tokenFor("--cluster", "web")];
  const request = (path: string, token = "", body?: object): Promise<Response> =>
    fetch(`http://${tier.coordinator.httpAddress}/api/v1/${path}`, {
      headers: {
        accept: "application/json",
        "content-type": "application/json",
        ...(token === "" ? {} : { authorization: `Bearer ${token}` }),
      },
      ...(body === undefined ? {} : { method: "POST", body: JSON.stringify(body) }),
    });
  const addr = `127.0.0.1:${await freePort()}`;
  for (const cluster of ["web", "shop"]) {
    assert.ok((await request("nodes", operator, { cluster, addr, attributes: { note: SECRET } })).ok);
    for (let round = 0; round < 30; round++)
      for (const intent of ["disable", "enable"])
        assert.ok((await request(`nodes/${cluster}/${addr}/${intent}`, operator, {})).ok);
  }
  // One log entry that causes several events, so that a page can end inside it.
  await tier.restart(
    `clusters: {web: {type: tcp}, shop: {type: tcp}, more: {type: tcp, nodes: ["${addr}"]}}`,
  );
  const list = async (query: string, token?: string): Promise<readonly CloudEvent[]> => {
    const response = await request(`events/recent?${query}`, token);
    assert.equal(response.status, 200, query);
    return (await response.json()) as CloudEvent[];
  };
  await until(
    async () => (await list("type=nodes")).some(({ subject }) => subject === "more"),
    "the node is added",
  );
  const all = await list("limit=1000");
  // Health checks may add events at any time, so the queries end at the newest event of `all`.
  const upToNow = `before=${Number.parseInt(all[0]?.id ?? "", 10)}`;

  await t.test("is the event log, newest first, and 100 events by default", async () => {
    const log = (await (await request("events?since=0")).json()) as { events: CloudEvent[] }[];

    const oldestFirst = log.flatMap(({ events }) => events).slice(0, all.length);
    assert.deepEqual(all, oldestFirst.toReversed());
    assert.ok(all.length > 100);
    assert.deepEqual(await list(upToNow), all.slice(0, 100));
  });

  await t.test("has pages without gaps or duplicates, even inside one log entry", async () => {
    const inside = all.findIndex(({ id }) => id.endsWith(".1"));
    assert.notEqual(inside, -1);
    for (const limit of [inside + 1, 7]) {
      const paged: CloudEvent[] = [];
      for (let page = await list(`limit=${limit}&${upToNow}`); page.length > 0;) {
        assert.ok(page.length <= limit);
        paged.push(...page);
        page = await list(`limit=${limit}&before=${page.at(-1)?.id}`);
      }
      assert.deepEqual(paged, all);
    }
  });

  await t.test("applies the filters before the limit", async () => {
    const ofWeb = all.filter(
      ({ type, data }) => data.cluster === "web" && ["overlay", "nodes"].includes(type),
    );
    assert.equal(ofWeb.length, 61);
    assert.deepEqual(await list("cluster=web&type=overlay&type=nodes&limit=61"), ofWeb);
    assert.deepEqual(
      (await list("type=access&limit=5")).map(({ type }) => type),
      ["access.created", "access.created"],
    );
  });

  await t.test("rejects bad input, and names it", async () => {
    for (const [query, status, detail] of [
      ["before=yesterday", 400, /before "yesterday": expected an event ID/],
      ["limit=1001", 400, /limit 1001: expected at most 1000/],
      ["limit=-1", 400, /limit/],
      ["limit=many", 400, /limit/],
      ["type=outage", 400, /Unknown event type "outage"/],
      ["colour=red", 400, /colour/],
      ["cluster=nosuch", 404, /nosuch/],
    ] as const) {
      const response = await request(`events/recent?${query}`);
      assert.equal(response.status, status, query);
      assert.match(((await response.json()) as { detail: string }).detail, detail);
    }
  });

  await t.test("shows a guest no node attributes and no tokens", async () => {
    assert.ok((await (await request("nodes", operator)).text()).includes(SECRET));
    for (const secret of [SECRET, operator, webViewer]) assert.ok(!JSON.stringify(all).includes(secret));
  });

  await t.test("shows a token that is limited to a cluster nothing about the others", async () => {
    const visible = await list(`limit=1000&${upToNow}`, webViewer);

    assert.deepEqual(
      visible.filter(({ type }) => !["leader", "majority"].includes(type)),
      all.filter(({ data }) => data.cluster === "web"),
    );
    assert.deepEqual(await list(`limit=10&${upToNow}`, webViewer), visible.slice(0, 10));
    assert.equal((await request("events/recent?cluster=shop", webViewer)).status, 403);
  });
});
