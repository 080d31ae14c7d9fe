import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { SERVER_PARAMETERS } from "./attributes.js";

function read(name: string, written: string): unknown {
  const text = `clusters: {a: {type: tcp, nodes: [{addr: h:1, ${name}: ${written}}]}}`;
  return parseConfigText(text, "a.yaml", {}).replicated.clusters["a"]?.nodes[0]?.attributes[name];
}

test("a numeric server parameter is a number in every spelling that YAML allows", () => {
  const names = [...SERVER_PARAMETERS]
    .filter(([, { kind }]) => kind === "integer" || kind === "time")
    .flatMap(([name]) => [name, name.replaceAll("-", "_")]);

  for (const name of names)
    for (const written of ["100.0", "0100", "1e2"])
      assert.equal(read(name, written), 100, `${name}: ${written}`);
});

test("cookie: False turns the cookie off", () => {
  assert.equal(read("cookie", "False"), false);
});
