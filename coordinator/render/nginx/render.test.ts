import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { generationOf } from "../../../common/model/generation.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { NGINX_GOLDEN_DIRECTORY, nginxConfig, nginxGoldenViews } from "../../../test/support/nginx-golden.js";
import { renderNginx } from "./render.js";

for (const [name, view] of Object.entries(nginxGoldenViews)) {
  test(`renders ${name} as in test/golden/nginx/${name}.conf`, () => {
    const rendering = renderNginx(view);

    assert.equal(rendering.kind, "rendered", JSON.stringify(rendering));
    const text = rendering.files[0]?.text ?? "";
    assert.equal(generationOf(text), rendering.generation);
    const path = join(NGINX_GOLDEN_DIRECTORY, `${name}.conf`);
    if (process.env["UPDATE_GOLDEN"] === "1") {
      mkdirSync(NGINX_GOLDEN_DIRECTORY, { recursive: true });
      writeFileSync(path, text);
    }
    assert.equal(text, readFileSync(path, "utf8"));
  });
}

test("only nodes that new traffic may go to are routable", () => {
  const rendering = renderNginx(
    viewOf(nginxConfig(), [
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

test("an attribute that nginx would reject is omitted with a warning", () => {
  const attributes = {
    weight: 1.5,
    max_conns: "many",
    max_fails: -1,
    fail_timeout: "500ms",
    backup: "perhaps",
    slow_start: "10s",
    route: "a",
    service: "http",
    resolve: true,
  };
  const nodes = [nodeSlice("10.0.0.1:80", { attributes })];

  const rendering = renderNginx(viewOf(nginxConfig({ mode: "marker" }), [clusterSlice(nodes)]));

  assert.equal(rendering.kind, "rendered");
  assert.match(rendering.files[0]?.text ?? "", /^server 10\.0\.0\.1:80 max_fails=0;$/m);
  assert.deepEqual(
    rendering.warnings.map((warning) => /attribute "(\w+)"/.exec(warning)?.[1]).sort(),
    Object.keys(attributes).sort(),
  );
});

test("cluster settings that nginx does not support produce a warning or an error", () => {
  const nodes = [nodeSlice("10.0.0.1:80", { attributes: { backup: true } }), nodeSlice("10.0.0.2:80")];
  const redis = clusterSlice([nodeSlice("10.0.0.1:6379")], { name: "cache", type: "redis" });
  const warned = renderNginx(viewOf(nginxConfig({ algorithm: "uri" }), [clusterSlice(nodes), redis]));
  const mixed = renderNginx(viewOf(nginxConfig({ mode: "include" }), [clusterSlice(nodes), redis]));
  const colon = renderNginx(viewOf(nginxConfig(), [clusterSlice(nodes, { name: "a:1" })]));
  const empty = renderNginx(viewOf(nginxConfig(), [clusterSlice([])]));

  assert.equal(warned.kind, "rendered");
  assert.match(warned.warnings.join("\n"), /"backup" is ignored.*\n.*"cache": algorithm uri requires HTTP/);
  assert.match(
    mixed.kind === "refused" ? mixed.problems.join() : "",
    /use a separate load balancer for each/,
  );
  assert.match(colon.kind === "refused" ? colon.problems.join() : "", /"a:1" is not a valid upstream name/);
  assert.match(empty.kind === "refused" ? empty.problems.join() : "", /cluster "web" has no nodes/);
});
