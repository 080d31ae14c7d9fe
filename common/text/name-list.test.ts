import assert from "node:assert/strict";
import { test } from "node:test";
import { andList, commaList } from "./name-list.js";

const LISTS = ["", "a", "ab", "abc", "abcd"].map((letters) => letters.split(""));

test("a comma list counts the names beyond its maximum", () => {
  assert.deepEqual(
    LISTS.map((names) => commaList(names, 3)),
    ["", "a", "a, b", "a, b, c", "a, b, c and 1 more"],
  );
});

test("in a sentence, the count takes the place of the last name", () => {
  assert.deepEqual(
    LISTS.map((names) => andList(names, 3)),
    ["", "a", "a and b", "a, b and c", "a, b and 2 more"],
  );
});
