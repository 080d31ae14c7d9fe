import assert from "node:assert/strict";
import { test } from "node:test";

import { cloudEvent } from "./cloud-event.js";
import { readPlace } from "./place.js";

const LOST = {
  clusterId: "k1",
  index: 4711,
  ordinal: 2,
  type: "agent.lost",
  atMs: Date.UTC(2026, 2, 5, 3, 10),
  cluster: "",
  addr: "",
  message: 'Agent "a1" is lost',
  data: { agent: "a1", cause: "silent" },
};

test("cloudEvent() has everything that CloudEvents 1.0 asks for, and an id that says where it stands", () => {
  assert.deepEqual(cloudEvent(LOST), {
    specversion: "1.0",
    id: "4711.2",
    source: "/clusterduck/k1",
    type: "agent.lost",
    subject: "a1",
    time: "2026-03-05T03:10:00.000Z",
    datacontenttype: "application/json",
    data: { message: 'Agent "a1" is lost', agent: "a1", cause: "silent" },
  });
});

test("cloudEvent() names the node or the cluster that it is about, and nothing where it is about nothing", () => {
  const node = cloudEvent({ ...LOST, cluster: "web", addr: "10.0.0.1:80" });
  const config = cloudEvent({ ...LOST, data: {} });

  assert.equal(node.subject, "web/10.0.0.1:80");
  assert.deepEqual([node.data.cluster, node.data.addr], ["web", "10.0.0.1:80"]);
  assert.equal("subject" in config, false);
});

test("readPlace() takes the id of an event and the index of an entry, and nothing else", () => {
  assert.deepEqual(readPlace("4711.2"), { index: 4711, ordinal: 2 });
  assert.deepEqual(readPlace("4711"), { index: 4711, ordinal: Infinity });
  for (const text of ["", "4711.", ".2", "-1", "1e3", "4711.2.1", "9999999999999999"])
    assert.equal(readPlace(text), null, text);
});
