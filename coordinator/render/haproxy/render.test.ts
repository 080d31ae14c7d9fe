import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import type { NodeAttributes } from "../../../common/model/node.js";
import { generationOf } from "../../../common/model/generation.js";
import { HAPROXY_GOLDEN_DIRECTORY, haproxyGoldenViews } from "../../../test/support/haproxy-golden.js";
import { clusterSlice, haproxyConfig, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { SERVER_PARAMETERS } from "./attributes.js";
import { renderHaproxy } from "./render.js";

for (const [name, view] of Object.entries(haproxyGoldenViews)) {
  test(`renders ${name} as in test/golden/haproxy/${name}.cfg`, () => {
    const rendering = renderHaproxy(view);

    assert.equal(rendering.kind, "rendered");
    const text = rendering.files[0]?.text ?? "";
    const path = join(HAPROXY_GOLDEN_DIRECTORY, `${name}.cfg`);
    if (process.env["UPDATE_GOLDEN"] === "1") {
      mkdirSync(HAPROXY_GOLDEN_DIRECTORY, { recursive: true });
      writeFileSync(path, text);
    }
    assert.equal(text, readFileSync(path, "utf8"));
  });
}

test("the generation is the hash of the text, excluding the generation marker", () => {
  for (const view of Object.values(haproxyGoldenViews)) {
    const rendering = renderHaproxy(view);

    assert.equal(rendering.kind, "rendered");
    assert.equal(generationOf(rendering.files[0]?.text ?? ""), rendering.generation);
  }
});

test("only nodes that new traffic may go to are routable", () => {
  const rendering = renderHaproxy(
    viewOf(haproxyConfig(), [
      clusterSlice([
        nodeSlice("10.0.0.1:80"),
        nodeSlice("10.0.0.2:80", { place: "out" }),
        nodeSlice("10.0.0.3:80", { place: "draining" }),
      ]),
    ]),
  );

  assert.equal(rendering.kind, "rendered");
  assert.deepEqual([...rendering.routable], ["web/10.0.0.1:80"]);
});

test("a cluster without nodes is refused unless the operator allows it", () => {
  const refused = renderHaproxy(viewOf(haproxyConfig(), [clusterSlice([])]));
  const allowed = renderHaproxy(viewOf(haproxyConfig({ mayBeEmpty: true }), [clusterSlice([])]));

  assert.equal(refused.kind, "refused");
  assert.match(refused.problems.join(), /cluster "web" has no nodes/);
  assert.equal(allowed.kind, "rendered");
});

test("an empty cluster does not block the rendering of the others", () => {
  const clusters = [clusterSlice([nodeSlice("10.0.0.1:80")]), clusterSlice([], { name: "later" })];

  const rendering = renderHaproxy(viewOf(haproxyConfig({ clusters: ["web", "later"] }), clusters));

  assert.equal(rendering.kind, "rendered");
  assert.match(rendering.files[0]?.text ?? "", /server 10\.0\.0\.1:80 /);
});

test("an attribute that HAProxy would reject is omitted with a warning", () => {
  const attributes = {
    weight: 300,
    maxconn: "many",
    cookie: "a b",
    verify: "maybe",
    inter: "soon",
    backup: "perhaps",
  };

  const rendering = renderHaproxy(
    viewOf(haproxyConfig(), [clusterSlice([nodeSlice("10.0.0.1:80", { attributes })])]),
  );

  assert.equal(rendering.kind, "rendered");
  assert.match(rendering.files[0]?.text ?? "", /server 10\.0\.0\.1:80 10\.0\.0\.1:80 weight 256\n/);
  assert.deepEqual(rendering.warnings.map((warning) => /attribute "(\w+)"/.exec(warning)?.[1]).sort(), [
    "backup",
    "cookie",
    "inter",
    "maxconn",
    "verify",
    "weight",
  ]);
});

test("a node with too many server parameters is omitted, and the rest is rendered", () => {
  const times = ["inter", "fastinter", "downinter", "slowstart", "agent-inter", "pool-purge-delay"];
  const words = [...SERVER_PARAMETERS].flatMap(([name, { kind }]) => (kind === "token" ? [[name, "x"]] : []));
  const flags = [...SERVER_PARAMETERS].flatMap(([name, { kind }]) => (kind === "flag" ? [[name, true]] : []));
  const attributes = Object.fromEntries([
    ...times.map((name) => [name, "1s"]),
    ...words,
    ...flags,
  ]) as NodeAttributes;
  const nodes = [nodeSlice("10.0.0.1:80", { attributes }), nodeSlice("10.0.0.2:80")];

  const rendering = renderHaproxy(viewOf(haproxyConfig(), [clusterSlice(nodes)]));

  assert.equal(rendering.kind, "rendered");
  assert.match(
    rendering.warnings.join(),
    /10\.0\.0\.1:80.* produce \d+ server parameters, but HAProxy accepts at most 29; the node is omitted/,
  );
  assert.deepEqual(rendering.files[0]?.text.match(/server 10\S+/g), ["server 10.0.0.2:80"]);
});

test("a control character in an option stops the rendering", () => {
  const view = viewOf(haproxyConfig({ backendOptions: ["option httpchk\n  server evil 10.6.6.6:80"] }), [
    clusterSlice([nodeSlice("10.0.0.1:80")]),
  ]);

  const rendering = renderHaproxy(view);

  assert.equal(rendering.kind, "refused");
  assert.match(rendering.problems.join(), /control character/);
});

test("hard-stop-after is set by default, unless the user sets it", () => {
  const linesWith = (globalOptions: readonly string[]): unknown => {
    const rendering = renderHaproxy(
      viewOf(haproxyConfig({ globalOptions }), [clusterSlice([nodeSlice("10.0.0.1:80")])]),
    );
    assert.equal(rendering.kind, "rendered");
    return rendering.files[0]?.text.match(/hard-stop-after.*/g);
  };

  assert.deepEqual(linesWith([]), ["hard-stop-after 30m"]);
  assert.deepEqual(linesWith(["hard-stop-after 12h"]), ["hard-stop-after 12h"]);
});
