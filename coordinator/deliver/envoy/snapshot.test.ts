import assert from "node:assert/strict";
import { test } from "node:test";

import { envoyConfig } from "../../../test/support/envoy-golden.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { renderEnvoy } from "../../render/envoy/render.js";
import { snapshotOf } from "./snapshot.js";

test("each listener is followed by the routes that it names", () => {
  const frontends = { web: { bind: [":80", ":81 accept-proxy"], options: [] } };
  const rendering = renderEnvoy(
    viewOf(envoyConfig({ frontends }), [clusterSlice([nodeSlice("10.0.0.1:80")])]),
  );
  assert.equal(rendering.kind, "rendered");

  const { listeners, routes } = snapshotOf("g", rendering.files[0]?.text ?? "", null).resources;

  const followers = [...listeners.values()].map(({ follower }) => follower);
  assert.deepEqual(followers, ["web", "web@accept-proxy"]);
  assert.deepEqual([...routes.keys()], followers);
});
