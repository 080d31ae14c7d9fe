import assert from "node:assert/strict";
import { test } from "node:test";

import {
  checkedUpstreamsOf,
  withSkipMarks,
  withoutSkipMarks,
} from "../../../agent/appliers/nginx/skip/upstream-text.js";
import { httpOptions } from "../../../common/config/checks/http.js";
import type { JsonObject } from "../../../common/config/json.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { nginxConfig } from "../../../test/support/nginx-golden.js";
import { proxyCheckOf } from "../proxy-check.js";
import { renderNginx } from "./render.js";

test("only servers in rotation are repeated as backups", () => {
  assert.deepEqual(render({}, { weight: 5 }).match(/server .* backup/g), [
    "server 10.0.0.1:80 weight=5 max_fails=0 backup",
    "server [::2]:80 max_fails=0 backup",
  ]);
});

test("the user's method, servers and limits turn passive checks off", () => {
  const texts = [
    ...["source", "random"].map((algorithm) => render({ algorithm })),
    ...["ip_hash;", "include more.conf;", "server 10.0.0.9:80;"].map((line) =>
      render({ backendOptions: [line] }),
    ),
    ...[{ max_fails: 0 }, { max_conns: 5 }, { check: false }].map((attributes) => render({}, attributes)),
  ];

  for (const text of texts) assert.doesNotMatch(text, /backup|max_fails=[^0]/);
});

test("a stream falls back to the user's backup alone", () => {
  assert.deepEqual(render({ protocol: "tcp" }, { backup: true }).match(/server [^{]*?;/g), [
    "server 10.0.0.1:80 max_fails=0 backup;",
    "server [::2]:80 max_fails=3 fail_timeout=2s;",
    "server unix:/run/web.sock max_fails=0 down;",
  ]);
});

test("the applier checks with the cluster's TLS name, Host, PROXY header and each node's port", () => {
  const options = { url: "https://shop.test:8443/up?a=1", port_attribute: "admin", proxy_protocol: "v2" };

  const [first, second] = checkedUpstreamsOf(render({}, { admin: 9000 }, options))
    .flat()
    .map(({ check }) => httpOptions.parse(check.options));

  assert.deepEqual([first?.port, second?.port], [9000, 8443]);
  assert.deepEqual(
    [first?.url, first?.headers, first?.tls, first?.proxy_protocol],
    ["/up?a=1", { host: "shop.test:8443" }, { skip_verify: true, server_name: "shop.test" }, "v2"],
  );
});

test("the applier checks neither the user's own servers nor a node with check: false", () => {
  const text = render({ backendOptions: ["server 10.0.0.9:80;"] }, { check: false });

  assert.deepEqual(
    checkedUpstreamsOf(text)
      .flat()
      .map(({ key }) => key),
    ["web/[::2]:80", "web/unix:/run/web.sock"],
  );
});

test("removing the marks restores the file, whatever a node's comment says", () => {
  for (const algorithm of ["roundrobin", "source"])
    for (const comment of ["$& down; backup;", "x #\tadded by this host's check", "x #\tlast resort"]) {
      const text = render({ algorithm }, { comment });

      const marked = withSkipMarks(text, () => new Set(["web/10.0.0.1:80"]));

      assert.deepEqual(
        checkedUpstreamsOf(marked)
          .flat()
          .map(({ isMarked }) => isMarked),
        [true, false, false],
      );
      assert.equal(withoutSkipMarks(marked), text);
    }
});

/** @param attributes Those of the first node. */
function render(
  settings: Partial<BalancerConfig>,
  attributes: NodeAttributes = {},
  options: JsonObject = {},
): string {
  const check = {
    id: "http",
    type: "http",
    options,
    everyMs: 1_000,
    timeoutMs: 1_000,
    fall: 3,
    rise: 2,
  } as const;
  const proxyCheck = proxyCheckOf({ type: "http", checks: [check] }, "nginx", []);
  assert.ok(proxyCheck);
  const nodes = [
    nodeSlice("10.0.0.1:80", { attributes }),
    nodeSlice("[::2]:80"),
    nodeSlice("unix:/run/web.sock", { place: "out" }),
  ];
  const rendering = renderNginx(
    viewOf(nginxConfig(settings), [clusterSlice(nodes, { skipsFailing: true, proxyCheck })]),
  );
  assert.equal(rendering.kind, "rendered");
  return rendering.files[0]?.text ?? "";
}
