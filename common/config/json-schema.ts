import * as z from "zod";
import type { JsonObject } from "./json.js";
import { fileSchema } from "./schema.js";
import { cluster } from "./schema/cluster.js";
import { ATTRIBUTE_NAME, nodeAttributes } from "./schema/node.js";

export const JSON_SCHEMA_ID = "urn:clusterduck:configuration";

/**
 * The configuration's JSON Schema (draft 2020-12), for editors. A YAML file selects it with the comment `#
 * yaml-language-server: $schema=./clusterduck.schema.json`.
 */
export function configJsonSchema(): JsonObject {
  const file = toJsonSchema(fileSchema);
  const properties = file["properties"] as JsonObject;
  const clusters = properties["clusters"] as JsonObject;
  const { description = "", ...receivers } = properties["notifications"] as JsonObject;
  return {
    ...file,
    $id: JSON_SCHEMA_ID,
    title: "clusterduck configuration",
    type: "object",
    properties: {
      ...properties,
      clusters: { ...clusters, additionalProperties: { $ref: "#/$defs/cluster" } },
      // The key can also be a top-level cluster: see `isTopLevelCluster`.
      notifications: { description, anyOf: [receivers, { $ref: "#/$defs/cluster" }] },
    },
    patternProperties: { "^x-": { description: "Holds YAML anchors" } },
    // The original clusterduck allows clusters at the top level of the file.
    additionalProperties: { $ref: "#/$defs/cluster" },
    $defs: { ...(file["$defs"] as JsonObject | undefined), cluster: subschema(cluster.schema) },
  };
}

/** The JSON Schema of a node's attributes, without its address. */
export function attributesJsonSchema(): JsonObject {
  const names = { propertyNames: { pattern: ATTRIBUTE_NAME.source } };
  return { ...subschema(nodeAttributes), ...names };
}

function toJsonSchema(schema: z.ZodType): JsonObject {
  const json = z.toJSONSchema(schema, {
    target: "draft-2020-12",
    io: "input",
    unrepresentable: "any",
    override: ({ jsonSchema }) => {
      // An empty `required` list has no effect.
      if (jsonSchema.type === "object" && jsonSchema.required?.length === 0) delete jsonSchema.required;
    },
  });
  return json as JsonObject;
}

function subschema(schema: z.ZodType): JsonObject {
  const { $schema: _, ...rest } = toJsonSchema(schema);
  return rest;
}
