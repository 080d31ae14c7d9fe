import assert from "node:assert/strict";
import { test } from "node:test";

import { envoyConfig } from "../../../test/support/envoy-golden.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { renderEnvoy } from "../../render/envoy/render.js";
import { toXdsSnapshot } from "./snapshot.js";

test("the dependent of each listener is the route configuration that it references", () => {
  const frontends = { web: { bind: [":80", ":81 accept-proxy"], options: [] } };
  const rendering = renderEnvoy(
    viewOf(envoyConfig({ frontends }), [clusterSlice([nodeSlice("10.0.0.1:80")])]),
  );
  assert.equal(rendering.kind, "rendered");

  const { listeners, routes } = toXdsSnapshot("g", rendering.files[0]?.text ?? "", null).resources;

  const dependents = [...listeners.values()].map(({ dependent }) => dependent);
  assert.deepEqual(dependents, ["web", "web@accept-proxy"]);
  assert.deepEqual([...routes.keys()], dependents);
});
