import type { JsonObject, JsonValue } from "../../../common/config/json.js";

/** All property names in a JSON Schema, at any depth. */
export function keysOf(schema: JsonObject): ReadonlySet<string> {
  const keys = new Set<string>();
  const visit = (value: JsonValue): void => {
    if (Array.isArray(value)) {
      for (const item of value as readonly JsonValue[]) visit(item);
      return;
    }
    if (typeof value !== "object" || value === null) return;
    for (const [word, part] of Object.entries(value)) {
      if (word === "properties" && typeof part === "object" && part !== null && !Array.isArray(part)) {
        for (const [key, property] of Object.entries(part)) {
          keys.add(key);
          visit(property);
        }
      } else if (word !== "default" && word !== "enum" && word !== "const") visit(part);
    }
  };
  visit(schema);
  return keys;
}

/** The keys of the mapping at a path such as `clusters.*.nodes`. `*` matches any name, and lists are transparent. */
export function propertiesAt(schema: JsonObject, path: string): ReadonlyMap<string, JsonValue> {
  let forms: readonly JsonObject[] = [schema];
  for (const word of path.split("."))
    forms = forms.flatMap((form) => childrenOf(form, word)).flatMap((form) => objectForms(form, schema));
  if (forms.length === 0) throw new Error(`the schema has nothing at ${path}`);
  return new Map(forms.flatMap((form) => Object.entries(propertiesOf(form))));
}

function childrenOf(form: JsonObject, word: string): readonly JsonObject[] {
  const child = word === "*" ? form["additionalProperties"] : propertiesOf(form)[word];
  return typeof child === "object" && child !== null && !Array.isArray(child) ? [child as JsonObject] : [];
}

/** The object schemas that `form` allows, resolving references, unions and arrays. */
function objectForms(form: JsonObject, schema: JsonObject): readonly JsonObject[] {
  const reference = form["$ref"];
  if (typeof reference === "string") {
    const name = reference.split("/").at(-1) ?? "";
    return objectForms(asObject(asObject(schema["$defs"])[name]), schema);
  }
  const choices = form["anyOf"] ?? form["oneOf"];
  if (Array.isArray(choices))
    return (choices as readonly JsonObject[]).flatMap((choice) => objectForms(choice, schema));
  if (form["type"] === "array") return objectForms(asObject(form["items"]), schema);
  return "properties" in form || "additionalProperties" in form ? [form] : [];
}

function propertiesOf(form: JsonObject): JsonObject {
  return asObject(form["properties"]);
}

function asObject(value: JsonValue | undefined): JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? (value as JsonObject) : {};
}
