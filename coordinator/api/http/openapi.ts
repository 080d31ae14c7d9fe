import { ScalarType } from "@bufbuild/protobuf";
import type { DescField, DescMessage, JsonObject } from "@bufbuild/protobuf";
import { StructSchema, TimestampSchema } from "@bufbuild/protobuf/wkt";

import { ROLES } from "../../../common/auth/roles.js";
import { attributesJsonSchema } from "../../../common/config/json-schema.js";
import { EVENT_TYPES } from "../../../common/events/catalogue.js";
import { enumWord } from "../../../common/wire/enums.js";
import { FIELD_ALIASES } from "../../../common/wire/plain.js";
import { EventSchema, NodeSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { ACCESS_TOKEN_MAX_MS, ACCESS_TOKEN_MIN_MS } from "../access/methods.js";
import { JOIN_TOKEN_MAX_MS, JOIN_TOKEN_MIN_MS } from "../methods/coordinator-methods.js";
import { supportsStaleRead, routeParametersOf } from "./parse-request.js";
import { ROUTES, methodOf, pathParameterNames } from "./routes.js";
import type { Route } from "./routes.js";

const STRING = { type: "string" };
const NODE_REF = { cluster: STRING, addr: STRING };
const TIME = { type: "string", format: "date-time" };
const PORT = "([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])";
const IPV6 = "(([0-9a-f]{1,4}:){7}|([0-9a-f]{1,4}:){1,6}:|::)[0-9a-f]{1,4}";
const NAME = "[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9_])?";
/** The address formats that clusterduck itself writes, a subset of what `parseAddress` accepts. */
const ADDRESS = `unix:/[A-Za-z0-9_.-][A-Za-z0-9_./-]{0,105}|(${NAME}|\\[${IPV6}\\]):${PORT}`;
/** Schemas of the parameters that have a restricted format, by name. */
const PARAMETER_SCHEMAS: Readonly<Record<string, JsonObject>> = {
  addr: { type: "string", pattern: `^(${ADDRESS})$`, examples: ["10.0.0.1:80", "unix:/run/a.sock"] },
  cluster: { type: "string", minLength: 1 },
  attributes: attributesJsonSchema() as JsonObject,
  // The ID of an agent, a coordinator or a token.
  id: { type: "string", pattern: "^[A-Za-z0-9][A-Za-z0-9._:@-]{0,127}$" },
  durationMs: { type: "integer", minimum: 0, maximum: 366 * 86_400_000 },
  yaml: { type: "string", minLength: 1 },
  grant: {
    type: "object",
    properties: {
      role: { type: "string", enum: ROLES.filter((role) => role !== "guest") },
      clusters: { type: "array", items: { type: "string", pattern: "^[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}$" } },
    },
    required: ["role"],
    additionalProperties: false,
  },
  // SHA-256.
  hash: { type: "string", pattern: "^[0-9a-f]{64}$" },
  reason: { type: "string", maxLength: 500, pattern: "^[^\\x00-\\x1f\\x7f-\\x9f]*$" },
  requestId: { type: "string", pattern: "^[A-Za-z0-9_-]{0,64}$" },
};
/** Schemas of the body parameters whose limits depend on the method. */
const METHOD_SCHEMAS: Partial<Record<Route["method"], typeof PARAMETER_SCHEMAS>> = {
  createAccessToken: {
    validMs: { type: "integer", minimum: ACCESS_TOKEN_MIN_MS, maximum: ACCESS_TOKEN_MAX_MS },
  },
  createJoinToken: { validMs: { type: "integer", minimum: JOIN_TOKEN_MIN_MS, maximum: JOIN_TOKEN_MAX_MS } },
};
/** Query parameters that filter a list. An empty value matches everything. */
const FILTER_SCHEMAS: typeof PARAMETER_SCHEMAS = { addr: { type: "string", pattern: `^(${ADDRESS})?$` } };
const INDEX = { type: "integer", minimum: 0, maximum: Number.MAX_SAFE_INTEGER };

/** Generates the OpenAPI document for `/api/v1` from the protobuf definitions and the route table. */
export function openApiOf(version: string): JsonObject {
  const schemas = new Map<string, JsonObject>();
  const paths: Record<string, JsonObject> = {};
  for (const route of ROUTES)
    (paths[route.path] ??= {})[route.verb.toLowerCase()] = operationOf(route, schemas);
  paths["/events"] = { get: eventsOperation(schemas) };
  paths["/history"] = { get: historyOperation() };
  paths["/log"] = { get: logOperation() };
  paths["/sd/prometheus"] = { get: prometheusDiscoveryOperation() };
  paths["/session"] = sessionOperations();
  return {
    openapi: "3.1.0",
    info: { title: "clusterduck", version, license: { name: "LGPL-3.0-or-later" } },
    servers: [{ url: "/api/v1" }],
    paths,
    // The empty entry allows unauthenticated requests, where guest access is available.
    security: [{}, { token: [] }, { session: [] }],
    components: {
      schemas: { ...Object.fromEntries(schemas), Refusal: PROBLEM_DETAILS },
      securitySchemes: {
        token: {
          type: "http",
          scheme: "bearer",
          description: "An access token from duckctl access create NAME",
        },
        session: {
          type: "apiKey",
          in: "cookie",
          name: "__Host-duck-ID",
          description: "The session cookie that POST /session sets; ID differs per installation",
        },
      },
    },
  };
}

const PROBLEM_DETAILS: JsonObject = objectOf({
  type: STRING,
  title: STRING,
  status: { type: "integer" },
  detail: STRING,
  code: STRING,
  hint: STRING,
});

function operationOf(route: Route, schemas: Map<string, JsonObject>): JsonObject {
  const { output } = methodOf(route);
  const inPath = pathParameterNames(route);
  const isRead = route.verb === "GET";
  const schemasByName = isRead ? FILTER_SCHEMAS : { ...PARAMETER_SCHEMAS, ...METHOD_SCHEMAS[route.method] };
  const allParameters = routeParametersOf(route).map(({ name, fields }) => {
    const [field = fields[0]] = fields.slice(-1);
    const schema = schemasByName[name] ?? requestFieldSchema(field);
    return { name, schema, isInPath: inPath.includes(name) };
  });
  const parameters = allParameters
    .filter(({ isInPath }) => isInPath || isRead)
    .map(({ name, schema, isInPath }) => ({
      name,
      in: isInPath ? "path" : "query",
      required: isInPath,
      schema: isInPath ? (PARAMETER_SCHEMAS[name] ?? { type: "string", minLength: 1 }) : schema,
    }));
  const consistency = inQuery("consistency", enumOf(["stale", "leader"]));
  const inBody = allParameters.filter(({ isInPath }) => !isInPath).map(({ name, schema }) => [name, schema]);
  const body = {
    type: "object",
    properties: Object.fromEntries(inBody) as JsonObject,
    required: [...(route.required ?? [])],
    additionalProperties: false,
  };
  const unwrapped = output.fields.find(({ localName }) => localName === route.unwrap);
  const responseSchema =
    unwrapped === undefined ? registerSchema(output, schemas) : fieldSchema(unwrapped, schemas);
  return {
    operationId: `${route.verb.toLowerCase()}${route.path.replaceAll(/\W(\w)/g, (_, letter: string) => letter.toUpperCase()).replaceAll(/\W/g, "")}`,
    summary: route.summary,
    parameters: [...parameters, ...(isRead && supportsStaleRead(route) ? [consistency] : [])],
    ...(isRead ? {} : { requestBody: { required: true, content: { "application/json": { schema: body } } } }),
    responses: responsesOf(
      route.isSingle === true ? (responseSchema["items"] as JsonObject) : responseSchema,
    ),
  };
}

const ERROR_RESPONSE: JsonObject = {
  description: "An error (RFC 9457) with a code and a hint",
  content: { "application/problem+json": { schema: { $ref: "#/components/schemas/Refusal" } } },
};

function responsesOf(schema: JsonObject): JsonObject {
  const description = "The same JSON as duckctl prints with -o json";
  return { 200: { description, content: { "application/json": { schema } } }, default: ERROR_RESPONSE };
}

/** Registers a message's schema, in the format of `toPlain`, and returns a reference to it. */
function registerSchema(message: DescMessage, schemas: Map<string, JsonObject>): JsonObject {
  if (!schemas.has(message.name)) {
    // A placeholder, because messages can be recursive.
    schemas.set(message.name, {});
    const fields = Object.fromEntries(
      message.fields.map((field) => [field.localName, fieldSchema(field, schemas)]),
    );
    for (const [alias, name] of Object.entries(FIELD_ALIASES.get(message) ?? {}))
      fields[alias] = { ...fields[name], description: `Same as ${name}` };
    schemas.set(message.name, message === EventSchema ? CLOUD_EVENT : objectOf(fields));
  }
  return { $ref: `#/components/schemas/${message.name}` };
}

function fieldSchema(field: DescField, schemas: Map<string, JsonObject>): JsonObject {
  const item = itemSchema(field, schemas);
  if (field.fieldKind === "list") return { type: "array", items: item };
  if (field.fieldKind === "map") return { type: "object", additionalProperties: item };
  const isOptional = field.fieldKind === "message" || field.proto.proto3Optional;
  return isOptional ? { anyOf: [item, { type: "null" }] } : item;
}

function itemSchema(field: DescField, schemas: Map<string, JsonObject>): JsonObject {
  if (field.enum !== undefined)
    return enumOf(field.enum.values.map(({ number }) => enumWord(field.enum, number)));
  if (field.message === undefined) return scalarSchema(field.scalar);
  if (field.message.typeName === TimestampSchema.typeName) return TIME;
  if (field.message.typeName === StructSchema.typeName) return { type: "object" };
  return registerSchema(field.message, schemas);
}

function requestFieldSchema(field: DescField): JsonObject {
  if (field.message?.typeName === TimestampSchema.typeName) return TIME;
  if (field.message !== undefined) return { type: "object" };
  const item = scalarSchema(field.scalar);
  if (field.fieldKind === "list") return { type: "array", items: item };
  return field.proto.proto3Optional ? { anyOf: [item, { type: "null" }] } : item;
}

const SCALAR_SCHEMAS: Partial<Record<ScalarType, JsonObject>> = {
  [ScalarType.BOOL]: { type: "boolean" },
  [ScalarType.DOUBLE]: { type: "number" },
  [ScalarType.FLOAT]: { type: "number" },
  [ScalarType.INT32]: { type: "integer", format: "int32" },
  [ScalarType.UINT32]: { type: "integer", minimum: 0, maximum: 2 ** 32 - 1 },
  [ScalarType.UINT64]: INDEX,
};

function scalarSchema(scalar = ScalarType.STRING): JsonObject {
  return SCALAR_SCHEMAS[scalar] ?? STRING;
}

const TEXT: JsonObject = { type: "string", minLength: 1 };
const CLOUD_EVENT: JsonObject = {
  type: "object",
  description: "CloudEvents 1.0",
  properties: {
    specversion: { const: "1.0" },
    id: {
      type: "string",
      pattern: "^[0-9]+\\.[0-9]+$",
      description: "Log index and position within that entry",
    },
    source: { ...TEXT, description: "Identifies the installation" },
    type: enumOf(EVENT_TYPES),
    subject: { ...TEXT, description: "The node, cluster or other object that the event is about" },
    time: TIME,
    datacontenttype: { const: "application/json" },
    data: {
      type: "object",
      properties: { message: STRING, cluster: TEXT, addr: TEXT },
      required: ["message"],
    },
  },
  required: ["specversion", "id", "source", "type", "time", "datacontenttype", "data"],
  additionalProperties: false,
};

function eventsOperation(schemas: Map<string, JsonObject>): JsonObject {
  const change = objectOf({
    index: INDEX,
    at: TIME,
    events: { type: "array", items: registerSchema(EventSchema, schemas) },
    nodes: { type: "array", items: registerSchema(NodeSchema, schemas) },
    removed: { type: "array", items: objectOf(NODE_REF) },
  });
  return {
    operationId: "getEvents",
    summary: "Stream events, or list past events with Accept: application/json",
    parameters: [
      inQuery("cluster", STRING),
      inQuery("type", { type: "array", items: enumOf(EVENT_TYPES) }),
      {
        ...inQuery("since", { type: "string", pattern: "^[0-9]{1,15}(\\.[0-9]{1,9})?$" }),
        description: "Start after this log index or event ID; same as Last-Event-ID",
      },
    ],
    responses: streamedResponsesOf(change, "One message per log entry"),
  };
}

function logOperation(): JsonObject {
  return {
    operationId: "getLog",
    summary: "Stream this coordinator's log, or list recent lines with Accept: application/json",
    parameters: [],
    responses: streamedResponsesOf({ type: "object" }, "One message per line"),
  };
}

/** One server-sent event. Its `data` is the JSON of one list item. */
const SSE_MESSAGE: JsonObject = {
  type: "object",
  properties: { event: STRING, id: STRING, data: STRING, retry: { type: "integer" } },
};

function sessionOperations(): JsonObject {
  const caller = objectOf({
    name: STRING,
    role: enumOf(ROLES),
    clusters: { anyOf: [{ type: "array", items: STRING }, { type: "null" }] },
  });
  const code = { ...objectOf({ code: { type: "string", minLength: 1 } }), additionalProperties: true };
  return {
    get: {
      operationId: "getSession",
      summary: "Get the current user and role",
      responses: responsesOf(caller),
    },
    post: {
      operationId: "postSession",
      summary: "Sign in with an access token or a code from duckctl dashboard; sets a session cookie",
      requestBody: { required: true, content: { "application/json": { schema: code } } },
      responses: responsesOf(caller),
    },
    delete: {
      operationId: "deleteSession",
      summary: "Sign out",
      responses: {
        204: { description: "The session is revoked on all coordinators" },
        default: ERROR_RESPONSE,
      },
    },
  };
}

function streamedResponsesOf(item: JsonObject, description: string): JsonObject {
  const schema = { type: "array", items: item };
  const content = { "application/json": { schema }, "text/event-stream": { schema: SSE_MESSAGE } };
  return { 200: { description, content }, default: ERROR_RESPONSE };
}

function historyOperation(): JsonObject {
  const stateChange = objectOf({ at: TIME, state: STRING, overlay: STRING, cutIndex: INDEX });
  const timeline = objectOf({ ...NODE_REF, from: TIME, changes: { type: "array", items: stateChange } });
  return {
    operationId: "getHistory",
    summary: "Get the state history of all nodes",
    parameters: [
      inQuery("cluster", STRING),
      { ...inQuery("since", TIME), description: "Default: 24 hours ago" },
    ],
    responses: responsesOf({ type: "array", items: timeline }),
  };
}

function prometheusDiscoveryOperation(): JsonObject {
  const group = objectOf({
    targets: { type: "array", items: STRING },
    labels: { type: "object", additionalProperties: STRING },
  });
  return {
    operationId: "getSdPrometheus",
    summary: "List nodes as targets for Prometheus's HTTP service discovery",
    parameters: [inQuery("cluster", STRING)],
    responses: responsesOf({ type: "array", items: group }),
  };
}

function inQuery(name: string, schema: JsonObject): JsonObject {
  return { name, in: "query", schema };
}

function enumOf(values: readonly string[]): JsonObject {
  return { type: "string", enum: [...values] };
}

function objectOf(properties: JsonObject): JsonObject {
  return { type: "object", properties, required: Object.keys(properties), additionalProperties: false };
}
