import assert from "node:assert/strict";
import { test } from "node:test";

import { nodeKey } from "../../../common/model/node.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { aNode, aRecord } from "../../../test/support/decision-fixtures.js";
import { NodeRecords } from "./node-records.js";

test("the indexes by cluster and by agent match a full scan after any additions and removals", () => {
  const random = seededRandom(1);
  const below = (limit: number): number => Math.floor(random() * limit);
  const records = new NodeRecords();
  for (let epoch = 0; epoch < 500; epoch++) {
    const node = aRecord(aNode(below(5), `c${below(2)}`), {
      epoch,
      declaredBy: ["a", "b"][below(3)] ?? null,
    });

    if (below(3) === 0) records.delete(nodeKey(node));
    else records.set(nodeKey(node), node);

    const all = [...records.values()];
    assert.deepEqual(
      records.ofCluster("c0"),
      all.filter(({ cluster }) => cluster === "c0"),
    );
    assert.deepEqual(
      records.addrsOf("c0"),
      records
        .ofCluster("c0")
        .map(({ addr }) => addr)
        .sort(),
    );
    assert.deepEqual(
      new Set(records.declaredBy("a")),
      new Set(all.filter(({ declaredBy }) => declaredBy === "a")),
    );
  }
});
