import assert from "node:assert/strict";
import { test } from "node:test";

import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import { haproxyConfig } from "../../../test/support/haproxy-views.js";
import { nginxConfig } from "../../../test/support/nginx-golden.js";
import { renderBalancer } from "../../render/render.js";
import type { NodeRecord } from "../../state/model.js";
import { getsTraffic } from "./effective-rotation.js";

const UNCHECKED = {
  state: "unknown",
  cutIndex: 0,
  sinceMs: 0,
  rotation: { place: "out", rule: "new", sinceMs: 0 },
} as const;
const VARIANTS: readonly Partial<NodeRecord>[] = [
  {},
  UNCHECKED,
  { attributes: { weight: 0 } },
  { attributes: { down: true } },
  { attributes: { drain: true } },
  { state: "down", rotation: { place: "in", rule: "panic", sinceMs: 0 } },
  {
    overlay: { kind: "spare", reason: "", untilMs: null },
    rotation: { place: "out", rule: "overlay", sinceMs: 0 },
  },
  {
    overlay: { kind: "drain", reason: "", untilMs: null },
    rotation: { place: "draining", rule: "overlay", sinceMs: 0 },
  },
];

test("the status shows a node in rotation exactly if its server line gets traffic", () => {
  for (const balancer of [haproxyConfig({}), nginxConfig({})])
    for (const variant of VARIANTS)
      for (const neighbour of [{}, UNCHECKED]) {
        const node = nodeRecord("web", "127.0.0.2:80", variant);
        const { state } = fakeReplica([balancer], [node, nodeRecord("web", "127.0.0.3:80", neighbour)]);

        const rendering = renderBalancer(state, balancer);

        assert.equal(rendering.kind, "rendered");
        const line = /server 127\.0\.0\.2:80.*/.exec(rendering.files[0]?.text ?? "")?.[0] ?? assert.fail();
        assert.equal(getsTraffic(node, state, 60_000), !/ (down|disabled|weight 0)/.test(line), line);
      }
});

test("a node in rotation that the proxy cannot use is listed as omitted", () => {
  const balancer = nginxConfig({});
  const { state } = fakeReplica(
    [balancer],
    [nodeRecord("web", "[fe80::1%lo]:80"), nodeRecord("web", "127.0.0.2:80")],
  );

  const rendering = renderBalancer(state, balancer);

  assert.deepEqual(rendering.kind === "rendered" && rendering.omitted, ["[fe80::1%lo]:80"]);
});
