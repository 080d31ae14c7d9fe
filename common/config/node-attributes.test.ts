import assert from "node:assert/strict";
import { test } from "node:test";
import { validateNodeAttributes } from "./node-attributes.js";

test("a command accepts the same attributes as a file", () => {
  const given = { weight: 10, spare: true, cookie: 7, comment: "the new one", rack: "r1" };

  assert.deepEqual(validateNodeAttributes(given), given);
});

test("invalid attributes of a command are rejected by name, with the same rules as in a file", () => {
  const refusals: readonly (readonly [Record<string, unknown>, RegExp])[] = [
    [{ weight: "banana" }, /"weight": expected a number, found the text "banana"/],
    [{ weight: 70_000 }, /"weight": is 70000, must be at most 65535/],
    [{ weight: 1.5 }, /"weight": expected a whole number/],
    [{ backup: "yes" }, /"backup": expected true or false, found the text "yes"/],
    [{ cookie: "a\nserver evil" }, /"cookie": .*control character/],
    [{ rack: { name: "r1" } }, /"rack": expected text, a number, true or false/],
    [{ "a b": 1 }, /"a b": is not a valid attribute name: use letters/],
    [{ addr: "10.0.0.1:80" }, /"addr": specify the address separately/],
    [JSON.parse('{"__proto__": 1}') as Record<string, unknown>, /"__proto__": is a reserved name/],
    [{ weight: -1, down: 1 }, /"weight".*; Invalid attribute "down"/],
  ];
  for (const [given, message] of refusals) {
    assert.throws(() => validateNodeAttributes(given), { code: "INVALID_ARGUMENT", message });
  }
});

test("the total size of a command's attributes is limited", () => {
  const many = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`rack${at}`, "x".repeat(100)]));

  assert.throws(() => validateNodeAttributes(many), { message: /characters in total, the limit is 8192/ });
});
