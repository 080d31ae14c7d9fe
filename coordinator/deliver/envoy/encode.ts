import { gunzipSync } from "node:zlib";
import { createFileRegistry, fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import type { JsonValue, Registry } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";

import type { JsonObject } from "../../../common/config/json.js";
import { XDS_TYPES } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { encodeAssignment } from "./assignment.js";
import type { XdsResource } from "./snapshot.js";

/** Encodes a resource as protobuf, once for all Envoys. @throws If the JSON does not match the type. */
export type XdsEncoder = (kind: XdsKind, resource: XdsResource) => Uint8Array;

let loading: Promise<XdsEncoder> | null = null;

/** Loads Envoy's types lazily, because that takes 0.1 s and most installations have no Envoy. */
export function loadEncoder(): Promise<XdsEncoder> {
  loading ??= load();
  return loading;
}

async function load(): Promise<XdsEncoder> {
  const registry = await loadXdsTypes();
  const toBytes = (name: string, json: JsonObject): Uint8Array => {
    const type = registry.getMessage(name);
    if (type === undefined) throw new Error(`the descriptor set lacks ${name}`);
    return toBinary(type, fromJson(type, json as JsonValue, { registry }));
  };
  const cache = new WeakMap<XdsResource, Uint8Array>();
  return (kind, resource) => {
    const cached = cache.get(resource);
    if (cached !== undefined) return cached;
    const { json, endpointCache } = resource;
    const bytes =
      kind === "endpoints" ? encodeAssignment(json, endpointCache, toBytes) : toBytes(XDS_TYPES[kind], json);
    cache.set(resource, bytes);
    return bytes;
  };
}

/** Loads the descriptors of all xDS messages. */
export async function loadXdsTypes(): Promise<Registry> {
  const { DESCRIPTORS } = await import("../../../proto/gen/envoy/descriptors.js");
  return createFileRegistry(
    fromBinary(FileDescriptorSetSchema, gunzipSync(Buffer.from(DESCRIPTORS, "base64"))),
  );
}
