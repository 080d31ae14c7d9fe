import assert from "node:assert/strict";
import { test } from "node:test";
import { EntryCache, encodeEntry } from "./entry-cache.js";
import { EtcdKeys } from "./keys.js";

test("after a skip to a snapshot, the cache drops its entries and accepts only the next index", () => {
  const keys = new EtcdKeys("/duck");
  const bytes = Buffer.from("abc");
  const value = encodeEntry({ term: 2n, writer: bytes, sequence: 1n, payload: bytes, parts: 2 });
  const stored = (index: number) => ({ key: keys.entry(index), value, modRevision: BigInt(100 + index) });
  const delivered: number[] = [];
  const cache = new EntryCache(keys, { index: 0, term: 0 }, ({ index }) => delivered.push(index));
  cache.add([stored(1), stored(2)]);

  cache.resetTo({ index: 50, term: 2 });

  assert.deepEqual([cache.base, cache.bytes, cache.revision], [50, 0, 0n]);
  assert.deepEqual([cache.at(2), cache.largeAt(2)], [undefined, null]);
  assert.equal(cache.add([stored(52)]), false);
  assert.equal(cache.add([stored(3), stored(50)]), true);
  assert.equal(cache.revision, 150n);
  cache.add([stored(51)]);
  assert.deepEqual(delivered, [1, 2, 51]);
});
