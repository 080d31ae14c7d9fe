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

test("every key has a description, at any depth", () => {
  const undescribedKeys = (value: JsonValue | undefined, path: string): readonly string[] => {
    if (typeof value !== "object" || value === null) return [];
    const properties = ((value as JsonObject)["properties"] ?? {}) as Readonly<Record<string, JsonObject>>;
    return [
      ...Object.entries(properties).flatMap(([key, { description }]) =>
        description ? [] : `${path}/${key}`,
      ),
      ...Object.entries(value).flatMap(([word, part]) => undescribedKeys(part, `${path}/${word}`)),
    ];
  };

  assert.deepEqual(undescribedKeys(schema, "#"), []);
});

test("the JSON Schema shows defaults as they are written in YAML, also those that other code applies", () => {
  const http = ["$defs", "cluster", "properties", "health_checks", "items", "oneOf", "2", "properties"];

  assert.equal(at(...http, "max_body")["default"], "1MiB");
  assert.equal(at(...http, "every")["default"], "1s");
  assert.equal(at("properties", "agent", "properties", "dns")["default"], "127.0.0.1:8600");
});

test("the JSON Schema is plain JSON", () => {
  assert.deepEqual(JSON.parse(JSON.stringify(schema)), schema);
});
