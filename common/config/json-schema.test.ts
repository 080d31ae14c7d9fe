import assert from "node:assert/strict";
import { test } from "node:test";
import { CHECK_SCHEMAS } from "./checks/index.js";
import { configJsonSchema } from "./json-schema.js";
import type { JsonObject, JsonValue } from "./json.js";

const schema = configJsonSchema();

function at(...path: readonly string[]): JsonObject {
  let value: JsonValue = schema;
  for (const key of path) value = (value as JsonObject)[key] ?? {};
  return value as JsonObject;
}

test("the JSON Schema is draft 2020-12 and rejects unknown keys that are not clusters", () => {
  assert.equal(schema["$schema"], "https://json-schema.org/draft/2020-12/schema");
  assert.deepEqual(schema["additionalProperties"], { $ref: "#/$defs/cluster" });
  assert.deepEqual(at("properties", "clusters", "additionalProperties"), { $ref: "#/$defs/cluster" });
  assert.equal(at("$defs", "cluster")["additionalProperties"], false);
  assert.deepEqual(at("$defs", "cluster")["required"], ["type"]);
});

test("the JSON Schema describes the YAML input, not the parsed model", () => {
  assert.deepEqual(at("$defs", "cluster", "properties", "type")["enum"], [
    "redis",
    "http",
    "tcp",
    "grpc",
    "clusterduck-redis",
    "clusterduck-http",
  ]);
  assert.deepEqual(at("$defs", "cluster", "properties", "purge_unavailable")["type"], ["string", "number"]);
  const checks = at("$defs", "cluster", "properties", "health_checks", "items")[
    "oneOf"
  ] as readonly JsonObject[];
  const types = checks.map((check) => ((check["properties"] as JsonObject)["type"] as JsonObject)["const"]);
  assert.deepEqual(types, Object.keys(CHECK_SCHEMAS));
  assert.deepEqual(checks[0]?.["required"], ["type"]);
});

test("every key of the sections has a description", () => {
  const undescribedKeys = (section: JsonObject): string[] =>
    Object.entries(section["properties"] as JsonObject).flatMap(([key, value]) =>
      (value as JsonObject)["description"] === undefined ? [key] : [],
    );

  assert.deepEqual(undescribedKeys(schema), []);
  assert.deepEqual(undescribedKeys(at("$defs", "cluster")), []);
  assert.deepEqual(undescribedKeys(at("properties", "coordinator")), []);
  assert.deepEqual(undescribedKeys(at("properties", "agent")), []);
});

test("the JSON Schema is plain JSON", () => {
  assert.deepEqual(JSON.parse(JSON.stringify(schema)), schema);
});
