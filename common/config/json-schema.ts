import * as z from "zod";
import { formatAddress } from "../model/address.js";
import type { JsonObject } from "./json.js";
import { fileSchema } from "./schema.js";
import { cluster } from "./schema/cluster.js";
import { printValue } from "./schema/codec.js";
import { shownDefaults } from "./schema/hints.js";
import { ATTRIBUTE_NAME, nodeAttributes } from "./schema/node.js";

export const JSON_SCHEMA_ID = "urn:clusterduck:configuration";

/**
 * The configuration's JSON Schema (draft 2020-12), for editors and for the tables in docs/reference/. A `title` names the
 * syntax of a value, such as `duration`.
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
    override: ({ zodSchema, jsonSchema }) => {
      const value = defaultOf(zodSchema);
      if (value !== undefined) jsonSchema.default = value;
      // An empty `required` list has no effect.
      if (jsonSchema.type === "object" && jsonSchema.required?.length === 0) delete jsonSchema.required;
    },
  });
  return json as JsonObject;
}

/** The default as it is written in YAML. Zod leaves out the default of a value that is transformed. */
function defaultOf(schema: z.core.$ZodTypes): unknown {
  const { def } = schema._zod;
  if (def.type === "default") return printValue(schema, def.defaultValue);
  const value = shownDefaults.get(schema)?.value;
  return typeof value === "object" ? formatAddress({ kind: "tcp", ...value }) : printValue(schema, value);
}

function subschema(schema: z.ZodType): JsonObject {
  const { $schema: _, ...rest } = toJsonSchema(schema);
  return rest;
}
