import assert from "node:assert/strict";
import { test } from "node:test";

import { toCloudEvent } from "./cloud-event.js";
import { parseEventPosition } from "./position.js";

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

test("toCloudEvent() sets all required CloudEvents 1.0 attributes, with the log position as id", () => {
  assert.deepEqual(toCloudEvent(LOST), {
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

test("toCloudEvent() uses the node or cluster as subject, and omits the subject if there is none", () => {
  const node = toCloudEvent({ ...LOST, cluster: "web", addr: "10.0.0.1:80" });
  const config = toCloudEvent({ ...LOST, data: {} });

  assert.equal(node.subject, "web/10.0.0.1:80");
  assert.deepEqual([node.data.cluster, node.data.addr], ["web", "10.0.0.1:80"]);
  assert.equal("subject" in config, false);
});

test("parseEventPosition() accepts only an event id or a log index", () => {
  assert.deepEqual(parseEventPosition("4711.2"), { index: 4711, ordinal: 2 });
  assert.deepEqual(parseEventPosition("4711"), { index: 4711, ordinal: Infinity });
  for (const text of ["", "4711.", ".2", "-1", "1e3", "4711.2.1", "9999999999999999"])
    assert.equal(parseEventPosition(text), null, text);
});
