import assert from "node:assert/strict";
import { test } from "node:test";
import { effectiveTags, ownTags } from "../../model/tags.js";
import { parseConfigText } from "../load.js";
import { publicAttributes } from "../secrets/public-attributes.js";
import { validateTags } from "./tags.js";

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
  const names = [
    "db_password",
    "token",
    "apiKey",
    "access_key",
    "auth",
    "cookie",
    "dsn",
    "Secret",
    "pass",
    "accessKey",
    "dbPass",
    "web.basicauth.users",
  ];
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

test("a tag with a secret is refused without showing the secret, and an attribute with one gives no tags", () => {
  const isRefused = ({ message }: Error) => /contains a secret/.test(message) && !message.includes("hunter2");
  for (const tag of [
    "traefik.http.middlewares.a.basicauth.users=ann:$apr1$x,bob:$apr1$hunter2",
    "traefik.http.middlewares.a.digestAuth.users=ann:realm:hunter2",
    "traefik.http.middlewares.a.headers.customrequestheaders.Authorization=Bearer hunter2",
    "postgres://app:hunter2@db",
    "password=$2y$hunter2",
    "tls.key=-----BEGIN PRIVATE KEY----- hunter2",
  ]) {
    assert.throws(() => validateTags([tag]), isRefused, tag);
    assert.throws(() => clusterOf(`tags: ["${tag}"]`), isRefused, tag);
    assert.throws(() => clusterOf(`nodes: [{addr: "a:1", tags: ["${tag}"]}]`), isRefused, tag);
    assert.deepEqual(ownTags({ tags: ["a"], attributes: { tags: `b,${tag}` } }), ["a"], tag);
  }
  const harmless = [
    "traefik.http.routers.a.rule=PathPrefix(`/webhook/token`)",
    "traefik.http.routers.a.middlewares=auth,compress@file",
    "traefik.http.middlewares.a.basicauth.usersfile=/etc/users",
    "traefik.http.middlewares.a.headers.customrequestheaders.Authorization=",
    "traefik.http.middlewares.a.redirectregex.replacement=/login?token=${1}",
    "forwardToken=true",
  ];
  assert.deepEqual(validateTags(harmless), harmless);
});

test("a secret variable is refused in a tag, and causes a warning in an attribute that is published", () => {
  const parse = (yaml: string) =>
    parseConfigText(yaml, "a.yaml", {
      DB_PASSWORD: "hunter2",
      RACK: "r1",
      SECRET_NAME: "db",
      PIN_SECRET: "12",
    });
  const tags = 'tags: ["db=${DB_PASSWORD}"]';
  for (const yaml of [
    `web: {type: tcp, ${tags}}`,
    `x-shared: &shared {${tags}}\nclusters: {web: {type: tcp, <<: *shared}}`,
    `clusters: {web: {type: tcp, nodes: [{addr: "a:1", ${tags}}]}}`,
    `agent: {nodes: [{cluster: web, addr: "a:1", ${tags}}]}`,
    `agent: {commands: {web: {command: [web], ports: 8080, ${tags}}}}`,
  ])
    assert.throws(() => parse(yaml), /tags\[0\].*uses the secret \$\{DB_PASSWORD\}/, yaml);

  const { warnings = [], secretValues = [] } = parse(`clusters:
  web:
    type: tcp
    tags: ["\${RACK}"]
    nodes:
      - addr: a:1
        login: \${PIN_SECRET}
        store: \${SECRET_NAME}
        hidden: \${DB_PASSWORD}
        login_secret: \${PIN_SECRET}
        rack: \${RACK}`);
  assert.deepEqual(
    warnings.filter(({ message }) => message.includes("publishes")).map(({ path }) => path),
    ["clusters.web.nodes[0].store"],
  );
  assert.ok(secretValues.some((each) => each.startsWith("login=")));
});
