import assert from "node:assert/strict";
import { test } from "node:test";
import { effectiveTags, ownTags } from "../model/tags.js";
import { parseConfigText } from "./load.js";
import { publicAttributes } from "./public-attributes.js";
import { validateTags } from "./schema/tags.js";

const RULE = "traefik.http.routers.web.rule=Host(`a.example`, `b`) || Host(`c`)";

function clusterOf(settings: string) {
  const { clusters } = parseConfigText(`clusters: {web: {type: tcp, ${settings}}}`, "a.yaml", {}).replicated;
  return clusters["web"] ?? assert.fail("no cluster");
}

test("tags are text as written, and a configuration without tags stores none", () => {
  const list = `[1.10, 0123, True, no, 1e3, null, "${RULE}", 1.10]`;
  const cluster = clusterOf(`tags: ${list}, nodes: [{addr: "a:1", tags: ${list}}, {addr: "b:1", tags: []}]`);

  const expected = ["1.10", "0123", "True", "no", "1e3", "null", RULE];
  assert.deepEqual([cluster.tags, cluster.nodes[0]?.tags], [expected, expected]);
  assert.deepEqual(cluster.nodes[1], { addr: "b:1", attributes: {}, isDisabled: false, isSpare: false });
  assert.equal("tags" in clusterOf("tags: []"), false);
});

test("a single value stays the custom attribute tags, and its words are tags", () => {
  const [node, numeric] = clusterOf(
    'nodes: [{addr: "a:1", tags: "a, Primary,,b"}, {addr: "b:1", tags: 1.10}]',
  ).nodes;

  assert.ok(node !== undefined && numeric !== undefined);
  assert.deepEqual([node.attributes, node.tags], [{ tags: "a, Primary,,b" }, undefined]);
  assert.deepEqual([ownTags(node), ownTags(numeric)], [["a", "b"], ["1.10"]]);
});

test("invalid tags are refused with their place", () => {
  assert.throws(() => clusterOf("tags: [a, PRIMARY]"), /clusters\.web\.tags\[1\].*is reserved/);
  assert.throws(() => clusterOf('nodes: [{addr: "a:1", tags: [replica]}]'), /tags\[0\].*is reserved/);
  assert.throws(() => clusterOf('nodes: [{addr: "a:1", tags: {a: b}}]'), /expected a list of tags/);
  assert.throws(() => validateTags([" "]), /is empty/);
  assert.throws(() => validateTags(["a\nb"]), /line break/);
  assert.throws(() => validateTags([`users=${"x".repeat(5_000)}`]), /The tag "users=…" is too long.*2048/);
  const many = (length: number, size: number) => Array.from({ length }, (_, at) => `${at}`.padEnd(size, "x"));
  assert.equal(validateTags(many(100, 81)).length, 100);
  assert.throws(() => validateTags(many(101, 3)), /too many tags: the limit is 100/);
  assert.throws(() => validateTags(many(5, 2_000)), /8192 characters in total/);
});

test("only a node's role gives it the tag of a role", () => {
  const [cluster, tags] = [{ tags: ["a", "primary"] }, ["b", "a", "Primary"]];

  assert.deepEqual(effectiveTags(cluster, { tags, role: "replica" }), ["a", "b", "replica"]);
  assert.deepEqual(effectiveTags(cluster, { tags, role: null }), ["a", "b"]);
});

test("public attributes are text, without those that look like secrets", () => {
  const names = ["db_password", "token", "apiKey", "access_key", "auth", "cookie", "dsn", "Secret", "pass"];
  const attributes = {
    ...Object.fromEntries(names.map((name) => [name, "hunter2"])),
    url: "postgres://app:hunter2@db/app",
    comment: "password=hunter2",
    tags: "a",
    weight: 5,
    backup: true,
    author: "ann",
  };

  assert.deepEqual(publicAttributes(attributes), { author: "ann", backup: "true", weight: "5" });
});
