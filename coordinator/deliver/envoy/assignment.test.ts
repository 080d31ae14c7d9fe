import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary, toJson } from "@bufbuild/protobuf";

import type { JsonObject } from "../../../common/config/json.js";
import { XDS_TYPES } from "../../../common/model/envoy-resources.js";
import { loadEncoder, loadXdsTypes } from "./encode.js";
import { toXdsSnapshot } from "./snapshot.js";
import type { XdsSnapshot } from "./snapshot.js";

const HEALTHY = "HEALTHY";

test("assignments that reuse cached endpoints decode to the right message", async () => {
  const [encode, registry] = await Promise.all([loadEncoder(), loadXdsTypes()]);
  const type = registry.getMessage(XDS_TYPES.endpoints);
  assert.ok(type !== undefined);
  const endpoint = (port: number, health = HEALTHY): JsonObject => ({
    endpoint: { address: { socketAddress: { address: "10.0.0.1", portValue: port } } },
    healthStatus: health,
  });
  const group = (...endpoints: readonly JsonObject[]): JsonObject => ({ lbEndpoints: endpoints });
  let snapshot: XdsSnapshot | null = null;

  for (const wanted of [
    { clusterName: "web", endpoints: [group(endpoint(1), endpoint(2))] },
    { clusterName: "web", endpoints: [group(endpoint(1, "UNHEALTHY"), endpoint(2), endpoint(2))] },
    {
      clusterName: "web",
      endpoints: [group(endpoint(2)), { ...group(endpoint(1)), priority: 1, loadBalancingWeight: 1 }],
      policy: { overprovisioningFactor: 1_000_000 },
    },
    { clusterName: "web" },
  ]) {
    const text = JSON.stringify({ ...EMPTY, endpoints: [inProtoNames(wanted)] });
    snapshot = toXdsSnapshot(text, text, snapshot);
    const resource = snapshot.resources.endpoints.get("web");
    assert.ok(resource !== undefined);

    assert.deepEqual(toJson(type, fromBinary(type, encode("endpoints", resource)), { registry }), wanted);
  }
});

const EMPTY = { clusters: [], listeners: [], routes: [], secrets: [] };

/** Converts to the rendered form: snake_case field names, and an `endpoints` list even if it is empty. */
function inProtoNames(json: JsonObject): unknown {
  const text = JSON.stringify({ endpoints: [], ...json });
  return JSON.parse(text.replaceAll(/[A-Z](?=\w*":)/g, (letter) => `_${letter.toLowerCase()}`));
}
