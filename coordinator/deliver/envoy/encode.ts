import { gunzipSync } from "node:zlib";
import { createFileRegistry, fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import type { JsonValue, Registry } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";

import type { JsonObject } from "../../../common/config/model.js";
import { XDS_TYPES } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { assignmentBytes } from "./assignment.js";
import type { Resource } from "./snapshot.js";

/** The bytes of a resource; made once, however many Envoys get it. @throws when the JSON is none of its type. */
export type Encode = (kind: XdsKind, resource: Resource) => Uint8Array;

let loading: Promise<Encode> | null = null;

/** Envoy's types take a tenth of a second to load, which nobody should pay who has no Envoy. */
export function loadEncoder(): Promise<Encode> {
  loading ??= load();
  return loading;
}

async function load(): Promise<Encode> {
  const registry = await loadTypes();
  const toBytes = (name: string, json: JsonObject): Uint8Array => {
    const type = registry.getMessage(name);
    if (type === undefined) throw new Error(`the descriptor set lacks ${name}`);
    return toBinary(type, fromJson(type, json as JsonValue, { registry }));
  };
  const known = new WeakMap<Resource, Uint8Array>();
  return (kind, resource) => {
    const before = known.get(resource);
    if (before !== undefined) return before;
    const { json, knownEndpoints } = resource;
    const bytes =
      kind === "endpoints" ? assignmentBytes(json, knownEndpoints, toBytes) : toBytes(XDS_TYPES[kind], json);
    known.set(resource, bytes);
    return bytes;
  };
}

/** Of every message that Envoy's protocol needs. */
export async function loadTypes(): Promise<Registry> {
  const { DESCRIPTORS } = await import("../../../proto/gen/envoy/descriptors.js");
  return createFileRegistry(
    fromBinary(FileDescriptorSetSchema, gunzipSync(Buffer.from(DESCRIPTORS, "base64"))),
  );
}
