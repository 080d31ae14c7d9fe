import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

import type { JsonObject } from "../../../common/config/json.js";

/** The encoded endpoints of the previous assignment, keyed by their JSON. */
export type EndpointCache = Map<string, Uint8Array>;

export type ToBytes = (type: string, json: JsonObject) => Uint8Array;

const PACKAGE = "envoy.config.endpoint.v3";
/** `ClusterLoadAssignment.endpoints` and `LocalityLbEndpoints.lb_endpoints` both have this number. Source: endpoint.proto. */
const ENDPOINTS_FIELD = 2;

/**
 * Encodes a `ClusterLoadAssignment` piecewise, so that unchanged endpoints reuse their cached bytes. This works because
 * protobuf accepts fields in any order. Source: protobuf.dev, "Encoding", section "Field order".
 * @param cache Updated to hold exactly the endpoints of this assignment.
 */
export function encodeAssignment(json: JsonObject, cache: EndpointCache, toBytes: ToBytes): Uint8Array {
  const { endpoints: groups, ...assignment } = json;
  const before = new Map(cache);
  cache.clear();
  const assignmentWriter = new BinaryWriter().raw(toBytes(`${PACKAGE}.ClusterLoadAssignment`, assignment));
  for (const { lb_endpoints: endpoints, ...group } of groups as readonly JsonObject[]) {
    const groupWriter = new BinaryWriter().raw(toBytes(`${PACKAGE}.LocalityLbEndpoints`, group));
    for (const endpoint of endpoints as readonly JsonObject[]) {
      const key = JSON.stringify(endpoint);
      const bytes = before.get(key) ?? toBytes(`${PACKAGE}.LbEndpoint`, endpoint);
      cache.set(key, bytes);
      groupWriter.tag(ENDPOINTS_FIELD, WireType.LengthDelimited).bytes(bytes);
    }
    assignmentWriter.tag(ENDPOINTS_FIELD, WireType.LengthDelimited).bytes(groupWriter.finish());
  }
  return assignmentWriter.finish();
}
