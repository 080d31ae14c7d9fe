import { ScalarType, fromJson } from "@bufbuild/protobuf";
import type { DescField, DescMessage, JsonObject, JsonValue, Message } from "@bufbuild/protobuf";

import { ClusterduckError, messageOf, invalidArgument } from "../../../common/errors.js";
import { methodOf, pathParameterNames } from "./routes.js";
import type { Route } from "./routes.js";

/** A parameter of a REST route, in the path, the query string or the body. */
export type RouteParameter = {
  readonly name: string;
  /** The path to its field in the request message, outermost first. */
  readonly fields: readonly [DescField, ...DescField[]];
};

/**
 * The parameters that a route accepts: the request's fields, except fixed ones and `isStale`, which `?consistency=`
 * sets.
 */
export function routeParametersOf(route: Route): readonly RouteParameter[] {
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
    .map((field): RouteParameter => ({ name: field.localName, fields: [field] }));
  return [...renamed, ...plain];
}

/** Whether the route offers a choice between a stale local read and one that the leader confirms. */
export function supportsStaleRead(route: Route): boolean {
  return methodOf(route).input.fields.some(({ localName }) => localName === "isStale");
}

export type HttpRequestInput = {
  readonly path: Readonly<Record<string, string>>;
  readonly query: Readonly<Record<string, string | readonly string[]>>;
  readonly body: JsonObject;
};

/** Builds the protobuf request from an HTTP request. @throws ClusterduckError INVALID_ARGUMENT */
export function toProtoRequest(route: Route, { path, query, body }: HttpRequestInput): Message {
  const { consistency = "stale", ...queryParameters } = query;
  if (consistency !== "stale" && consistency !== "leader")
    throw invalidArgument(`consistency ${JSON.stringify(consistency)}`, "leader or stale");
  const parameters = routeParametersOf(route);
  const request: JsonObject = { ...route.fixed };
  if (supportsStaleRead(route)) request["isStale"] = consistency === "stale";
  const put = (name: string, value: (field: DescField) => JsonValue): void => {
    const parameter = parameters.find((each) => each.name === name);
    if (parameter === undefined) {
      const known = parameters
        .map((each) => each.name)
        .filter((each) => !pathParameterNames(route).includes(each));
      throw unknownParameter(name, known);
    }
    setField(request, parameter, value);
  };
  for (const [name, value] of Object.entries(queryParameters))
    put(name, (field) => parseQueryValue(field, name, value));
  for (const [name, value] of Object.entries(body)) put(name, () => value);
  for (const [name, value] of Object.entries(path)) put(name, () => value);
  try {
    return fromJson(methodOf(route).input, request);
  } catch (thrown) {
    throw invalid(`Invalid request: ${messageOf(thrown)}`);
  }
}

function setField(
  request: JsonObject,
  { fields }: RouteParameter,
  value: (field: DescField) => JsonValue,
): void {
  let parent = request;
  for (const field of fields.slice(0, -1)) parent = (parent[field.jsonName] ??= {}) as JsonObject;
  const [last] = fields.slice(-1);
  if (last !== undefined) parent[last.jsonName] = value(last);
}

function parseQueryValue(field: DescField, name: string, value: string | readonly string[]): JsonValue {
  // A list is given by repeating its parameter: `?addrs=a&addrs=b`.
  if (field.fieldKind === "list") return [value].flat();
  if (typeof value !== "string") throw invalid(`Parameter ${JSON.stringify(name)} is given more than once`);
  if (field.scalar !== ScalarType.BOOL) return value;
  if (value === "true" || value === "false") return value === "true";
  throw invalidArgument(`${name} ${JSON.stringify(value)}`, "true or false");
}

function fieldsOf(message: DescMessage, path: string): RouteParameter["fields"] {
  const [name, ...rest] = path.split(".");
  const field = message.fields.find(({ localName }) => localName === name);
  if (field === undefined) throw new Error(`${message.typeName} has no field ${path}`);
  if (rest.length === 0 || field.message === undefined) return [field];
  return [field, ...fieldsOf(field.message, rest.join("."))];
}

export function unknownParameter(name: string, known: readonly string[]): ClusterduckError {
  const expected = known.length === 0 ? "this endpoint takes no parameters" : `expected ${known.join(", ")}`;
  return invalid(`Unknown parameter ${JSON.stringify(name)}: ${expected}`);
}

function invalid(message: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", message);
}
