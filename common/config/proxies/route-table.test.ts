import assert from "node:assert/strict";
import { test } from "node:test";

import { assertNoNewConflicts } from "./balancer-conflicts.js";
import { parseConfigText } from "../load.js";
import { routedFrontendsOf } from "./route-table.js";

function parse(frontends: string, settings = "type: haproxy, mode: file") {
  const text = `clusters: {shop: {type: http}, api: {type: http}, db: {type: redis}, rpc: {type: grpc}}
balancers: {lb: {${settings}, frontends: {${frontends}}}}`;
  const { replicated } = parseConfigText(text, "a.yaml", {});
  assertNoNewConflicts(replicated);
  return replicated.balancers["lb"] ?? assert.fail("no load balancer");
}

const withRoutes = (routes: string, more = ""): string => `edge: {bind: 443, routes: [${routes}], ${more}}`;
const SHOP = "{host: a.test, cluster: shop}";

test("routed clusters need not be listed, and absent keys are not stored", () => {
  const frontend = withRoutes("{host: shop.example.com, cluster: shop}, {path: /api, cluster: api}");

  const balancer = parse(frontend);

  assert.deepEqual(balancer.clusters, ["shop", "api"]);
  assert.deepEqual(balancer.frontends["edge"], {
    bind: [":443"],
    options: [],
    routes: [
      { host: "shop.example.com", cluster: "shop" },
      { path: "/api", cluster: "api" },
    ],
  });
  assert.deepEqual(parse(frontend, "type: envoy, clusters: [db, api]").clusters, ["db", "api", "shop"]);
});

test("the table is normalised and ordered by precedence, whatever the order in the file", () => {
  const routes = [
    "{path: /static/, cluster: shop}",
    "{host: '*.test', cluster: shop}",
    "{host: '*.eu.test', cluster: shop}",
    "{host: A.test., path: /, cluster: shop}",
    "{host: a.test, path: /api, cluster: api}",
  ];
  const rowsOf = (list: readonly string[]) =>
    routedFrontendsOf(parse(withRoutes(list.join(), "cluster: api")))[0]?.routes.map(
      ({ host, path, cluster }) => `${host}|${path}|${cluster}`,
    );

  const expected = [
    "a.test|/api|api",
    "a.test||shop",
    "*.eu.test||shop",
    "*.test||shop",
    "|/static|shop",
    "||api",
  ];
  assert.deepEqual(rowsOf(routes), expected);
  assert.deepEqual(rowsOf(routes.toReversed()), expected);
});

test("strip_prefix needs a path, and is stored only if it is true", () => {
  const routesOf = (keys: string) => parse(withRoutes(`{cluster: api, ${keys}}`)).frontends["edge"]?.routes;

  assert.deepEqual(routesOf("path: /a, strip_prefix: yes"), [
    { cluster: "api", path: "/a", stripPrefix: true },
  ]);
  assert.deepEqual(routesOf("strip_prefix: false"), [{ cluster: "api" }]);
  for (const keys of ["strip_prefix: true", "path: /, strip_prefix: true"])
    assert.throws(() => routesOf(keys), /routes\[0\]\.strip_prefix.*give the route a path/);
  assert.throws(() => routesOf("path: /a, strip_prefix: /a"), /strip_prefix.*true or false/);
});

test("certificates apply to the binds with ssl, or to all binds if none has it", () => {
  const bindsOf = (bind: string) =>
    routedFrontendsOf(
      parse(`edge: {bind: ${bind}, routes: [${SHOP}], certificates: [/a.pem]}`, "type: envoy"),
    )[0]?.bind;

  assert.deepEqual(bindsOf("443"), [":443 ssl crt /a.pem"]);
  assert.deepEqual(bindsOf('[80, ":443 ssl"]'), [":80", ":443 ssl crt /a.pem"]);
});

test("bad hosts and paths are refused with their place and what would work", () => {
  const refusals: readonly (readonly ["host" | "path", readonly string[], RegExp])[] = [
    ["host", ["a.test:443"], /has a port: remove it/],
    ["host", ["*"], /leave out host/],
    ["host", ["2001:db8::1"], /use "\[2001:db8::1\]"/],
    ["host", ["bücher.test", "a.test\nb"], /use ASCII/],
    [
      "host",
      ["", "_", "a.*.test", "*a.test", "a..test", "https://a.test", "a' }", 'a"; b', "$host"],
      /use a name such as/,
    ],
    ["path", ["", "api"], /must start with "\/"/],
    ["path", ["/api/*"], /also matches everything below it/],
    ["path", ["/a?b", "/a#b"], /query or a fragment/],
    ["path", ["//", "/a//b", "/a/..", "/./a"], /must not contain "\/\/"/],
    ["path", ["/a b", "/a'", '/a"', "/a\\", "/a\nb", "/{a}", "/é", "/100%"], /percent-encode/],
    ["path", [`/${"a".repeat(1_024)}`], /at most 1024/],
  ];
  for (const [key, values, expected] of refusals) {
    for (const value of values) {
      const attempt = () => parse(withRoutes(`{${key}: ${JSON.stringify(value)}, cluster: shop}`));
      assert.throws(attempt, expected, value);
      assert.throws(attempt, new RegExp(`frontends\\.edge\\.routes\\[0\\]\\.${key}`), value);
    }
  }
});

test("conflicting routes, unsuitable clusters and contradictory settings are refused", () => {
  const many = Array.from(
    { length: 26 },
    (_, index) => `{file: /${index}.pem, hosts: h${index}.test}`,
  ).join();
  const refusals: readonly (readonly [string, RegExp, string?])[] = [
    [
      withRoutes(`${SHOP}, {host: A.test., path: /, cluster: api}`),
      /routes\[1\]: conflicts with routes\[0\]: both match a.test and any path/,
    ],
    [withRoutes("{path: /%c3, cluster: api}, {path: /%C3/, cluster: api}"), /both match any host and \/%C3/],
    [withRoutes("{cluster: shop}", "cluster: api"), /conflicts with the default cluster "api"/],
    [withRoutes(""), /routes: is empty/],
    [withRoutes("{host: a.test}"), /routes\[0\]\.cluster: is missing/],
    [withRoutes("{cluster: shpo}"), /routes\[0\]\.cluster: unknown cluster "shpo"/],
    [withRoutes(SHOP, "cluster: constructor"), /edge\.cluster: unknown cluster/],
    [withRoutes("{cluster: db}"), /"db" has type redis, but routes need a cluster of type http/],
    [withRoutes("{cluster: rpc}"), /"rpc" has type grpc/],
    [withRoutes(SHOP, "role: primary"), /role: cannot be combined with routes/],
    [withRoutes(SHOP), /cannot be combined with protocol: tcp/, "type: envoy, protocol: tcp"],
    [withRoutes(SHOP), /requires mode: file/, "type: haproxy"],
    [withRoutes(SHOP), /requires mode: file/, "type: nginx, mode: marker"],
    [`"a b": {bind: 80, routes: [${SHOP}]}`, /is not a valid name/],
    [`${withRoutes(`${SHOP}, {cluster: api}`)}, api: {bind: 80, cluster: shop}`, /rename the frontend/],
    [withRoutes(SHOP, "certificates: [a.pem]"), /use an absolute path/],
    [withRoutes(SHOP, 'certificates: [{file: "/a.pem\\nb"}]'), /use an absolute path/],
    [withRoutes(SHOP, "certificates: [/a.pem, /a.pem]"), /lists \/a.pem again/],
    [
      withRoutes(SHOP, "certificates: [{file: /a, hosts: a.test}, {file: /b, hosts: A.test}]"),
      /lists a.test again/,
    ],
    [withRoutes(SHOP, `certificates: [${many}]`), /has 26 entries/],
    [
      `edge: {bind: ":443 ssl crt /a", routes: [${SHOP}], certificates: [/b]}`,
      /move the file to certificates/,
    ],
    [
      "shop: {bind: 443, certificates: [/a]}",
      /only to a frontend with routes/,
      "type: envoy, clusters: shop",
    ],
  ];
  for (const [frontends, expected, settings] of refusals)
    assert.throws(() => parse(frontends, settings), expected, frontends);
});

test("several certificates need hosts, whatever the proxy", () => {
  const frontend = withRoutes(SHOP, "certificates: [{file: /a.pem, hosts: a.test}, /b.pem]");
  for (const type of ["haproxy", "nginx", "envoy"])
    assert.throws(
      () => parse(frontend, `type: ${type}, mode: file`),
      /certificates\[1\]: needs hosts, .* use \{ file: \/b.pem, hosts: \[NAME\] \}/,
      type,
    );
});

test("a frontend with routes shares its address with no other frontend", () => {
  for (const type of ["haproxy", "nginx", "envoy"])
    for (const other of ["shop: {bind: 443}", `second: {bind: "*:443", routes: [${SHOP}]}`])
      assert.throws(
        () => parse(`${withRoutes(SHOP)}, ${other}`, `type: ${type}, mode: file`),
        /handles every request to its address/,
      );
});
