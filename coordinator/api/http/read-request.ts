import { ScalarType, fromJson } from "@bufbuild/protobuf";
import type { DescField, DescMessage, JsonObject, JsonValue, Message } from "@bufbuild/protobuf";

import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { methodOf, pathNames } from "./routes.js";
import type { Route } from "./routes.js";

/** A part of a request as people give it: in the path, behind the question mark, or in the body. */
export type Part = {
  readonly name: string;
  /** Of the message, by name from the outside in. */
  readonly fields: readonly [DescField, ...DescField[]];
};

/** What a route takes, beside `isStale`, which is for `consistency`, and what its path says alone. */
export function partsOf(route: Route): readonly Part[] {
  const { input } = methodOf(route);
  const names = Object.entries(route.aliases ?? {});
  const renamed = names.map(([name, path]) => ({ name, fields: fieldsOf(input, path) }));
  const covered = new Set([
    "isStale",
    ...Object.keys(route.fixed ?? {}),
    ...names.map(([, path]) => path.split(".")[0]),
  ]);
  const plain = input.fields
    .filter(({ localName }) => !covered.has(localName))
    .map((field): Part => ({ name: field.localName, fields: [field] }));
  return [...renamed, ...plain];
}

/** Whether whoever asks may choose between what this coordinator has and what the leader confirms. */
export function mayBeStale(route: Route): boolean {
  return methodOf(route).input.fields.some(({ localName }) => localName === "isStale");
}

export type Given = {
  readonly path: Readonly<Record<string, string>>;
  readonly query: Readonly<Record<string, string | readonly string[]>>;
  readonly body: JsonObject;
};

/** @throws ClusterduckError INVALID_ARGUMENT that names the part, and what there is. */
export function readRequest(route: Route, { path, query, body }: Given): Message {
  const { consistency = "stale", ...asked } = query;
  if (consistency !== "stale" && consistency !== "leader")
    throw invalid(`Invalid consistency ${JSON.stringify(consistency)}: expected leader or stale`);
  const parts = partsOf(route);
  const request: JsonObject = { ...route.fixed };
  if (mayBeStale(route)) request["isStale"] = consistency === "stale";
  const put = (name: string, value: (field: DescField) => JsonValue): void => {
    const part = parts.find((each) => each.name === name);
    if (part === undefined) {
      const known = parts.map((each) => each.name).filter((each) => !pathNames(route).includes(each));
      const there = known.length === 0 ? "this endpoint takes no parameters" : `expected ${known.join(", ")}`;
      throw invalid(`Unknown parameter ${JSON.stringify(name)}: ${there}`);
    }
    place(request, part, value);
  };
  for (const [name, value] of Object.entries(asked)) put(name, (field) => readWord(field, name, value));
  for (const [name, value] of Object.entries(body)) put(name, () => value);
  for (const [name, value] of Object.entries(path)) put(name, () => value);
  try {
    return fromJson(methodOf(route).input, request);
  } catch (thrown) {
    throw invalid(`Invalid request: ${messageOf(thrown)}`);
  }
}

function place(request: JsonObject, { fields }: Part, value: (field: DescField) => JsonValue): void {
  let into = request;
  for (const field of fields.slice(0, -1)) into = (into[field.jsonName] ??= {}) as JsonObject;
  const [last] = fields.slice(-1);
  if (last !== undefined) into[last.jsonName] = value(last);
}

/** Behind the question mark all is text. */
function readWord(field: DescField, name: string, value: string | readonly string[]): JsonValue {
  if (typeof value !== "string") throw invalid(`Parameter ${JSON.stringify(name)} is given more than once`);
  if (field.scalar !== ScalarType.BOOL) return value;
  if (value !== "true" && value !== "false")
    throw invalid(`Invalid ${name} ${JSON.stringify(value)}: expected true or false`);
  return value === "true";
}

function fieldsOf(message: DescMessage, path: string): Part["fields"] {
  const [name, ...rest] = path.split(".");
  const field = message.fields.find(({ localName }) => localName === name);
  if (field === undefined) throw new Error(`${message.typeName} has no field ${path}`);
  if (rest.length === 0 || field.message === undefined) return [field];
  return [field, ...fieldsOf(field.message, rest.join("."))];
}

function invalid(message: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", message);
}
