import type { IncomingMessage } from "node:http";
import { create } from "@bufbuild/protobuf";
import type { JsonObject, Message, MessageInitShape } from "@bufbuild/protobuf";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

import { describeCaller } from "../../../common/auth/roles.js";
import { ADMIN_GRANT } from "../../../common/auth/roles.js";
import type { Caller, Grant } from "../../../common/auth/roles.js";
import { CONFIG_LIMITS } from "../../../common/config/defaults.js";
import { ClusterduckError } from "../../../common/errors.js";
import { splitLongLists } from "../../../common/grpc/encode-response.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { toPlain } from "../../../common/wire/plain.js";
import type { Plain } from "../../../common/wire/plain.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { GetStatusRequestSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { GetStatusResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { HttpAuth } from "../access/http-auth.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import type { Doorkeeper } from "./doorkeeper.js";
import type { FeedOptions } from "./event-feed.js";
import { wantsStream } from "./event-stream.js";
import { addEvents } from "./events.js";
import { limitJsonStructure } from "./json-body.js";
import { addLog } from "./log.js";
import { countAnswer } from "./count-answer.js";
import { isJson } from "./foreign.js";
import { knownHeaders } from "./known-headers.js";
import { readRequest } from "./read-request.js";
import { refusalOf, refuse } from "./refusal.js";
import { ROUTES, methodOf } from "./routes.js";
import type { Route } from "./routes.js";
import { addSession } from "./session.js";
import { Turns } from "./turns.js";
import { refuseUnmatched } from "./unmatched.js";

export type ApiOptions = {
  readonly context: ControlContext;
  /** As any member offers it: what only the leader can do is passed on. */
  readonly control: BoundService;
  readonly doorkeeper: Doorkeeper;
  readonly access: HttpAuth;
};

/** In JSON a line's end is two characters, and most others are themselves. */
const CONFIG_BYTES_MAX = 2 * CONFIG_LIMITS.fileBytes;
/** Of all other changes: to read thirty megabytes of brackets takes ten seconds, in which nobody decides. */
const BODY_BYTES_MAX = 256 * 1024;

/** Everything that duckctl lists, gets, explains and changes, as it prints it with `-o json`. */
export function addApi(server: FastifyInstance, options: ApiOptions): void {
  const { context, access, doorkeeper } = options;
  server.removeContentTypeParser("text/plain");
  limitJsonStructure(server, BODY_BYTES_MAX);
  const turns = new Turns();
  server.addHook("onRequest", async ({ raw }) => turns.take(raw.socket));
  refuseUnmatched(server);
  addSession(server, access, (raw) => {
    if (!isJson(raw)) throw notJson(raw);
  });
  for (const route of ROUTES) {
    server.route({
      method: route.verb,
      url: route.path.replaceAll(/\{(\w+)\}/g, ":$1"),
      bodyLimit: route.path === "/config" ? CONFIG_BYTES_MAX : BODY_BYTES_MAX,
      onRequest: async ({ raw, params }) => {
        const isChange = route.verb !== "GET";
        if (isChange && !isJson(raw)) throw notJson(raw);
        doorkeeper.assertMay(raw, route.method, subjectOf(params));
      },
      handler: (request, reply) => answer(route, request, reply, options),
    });
  }
  const readerOf =
    (method: ControlMethod) =>
    (request: FastifyRequest, reply: FastifyReply): Caller => {
      const { cluster } = request.query as { readonly cluster?: unknown };
      const who = doorkeeper.assertMay(request.raw, method, "", typeof cluster === "string" ? cluster : "");
      access.rateLimiter.request(who);
      countAnswer(access.rateLimiter, who, reply.raw, { isStream: wantsStream(request) });
      return who;
    };
  const { credentialWatcher } = access;
  const status: FeedOptions["status"] = async (clusters) => statusOf(clusters, options);
  addEvents(server, { context, readerOf: readerOf("watchEvents"), stays: credentialWatcher, status });
  addLog(server, { stays: credentialWatcher, readerOf: readerOf("watchLog"), tail: context.logTail });
  let description: string | undefined;
  server.get("/openapi.json", async (_request, reply) => {
    const { openApiOf } = await import("./openapi.js");
    description ??= JSON.stringify(openApiOf(context.version));
    return reply.type("application/json").send(description);
  });
}

/** What a path names, for the audit trail. */
function subjectOf(params: unknown): string {
  return Object.values(params as Readonly<Record<string, string>>).join("/");
}

/** For all readers of events who may see the same clusters. */
async function statusOf(
  clusters: Grant["clusters"],
  { control }: ApiOptions,
): Promise<MessageInitShape<typeof GetStatusResponseSchema>> {
  const { getStatus } = control.handlers as ControlHandlers<"getStatus">;
  const who = { ...ADMIN_GRANT, clusters, name: "page", from: "" };
  const { signal } = new AbortController();
  return getStatus(create(GetStatusRequestSchema), { signal, caller: who.name, identity: null, who });
}

async function answer(
  route: Route,
  request: FastifyRequest,
  reply: FastifyReply,
  options: ApiOptions,
): Promise<FastifyReply> {
  const { context } = options;
  const { query, params, body, headers } = request;
  const isConfig = route.path === "/config";
  const ifMatch = isConfig ? headers["if-match"] : undefined;
  const message = readRequest(route, {
    path: params as Readonly<Record<string, string>>,
    query: query as Readonly<Record<string, string>>,
    body: { ...readBody(body), ...(ifMatch === undefined ? {} : { ifRevision: readRevision(ifMatch) }) },
  });
  try {
    const plain = await callRoute(route, message, options, callOf(request.raw, reply, options));
    if (isConfig) reply.header("etag", `"${(plain as { readonly revision: number }).revision}"`);
    return reply.headers(knownHeaders(context)).type("application/json").send(JSON.stringify(plain));
  } catch (thrown) {
    const isChanged =
      ifMatch !== undefined && thrown instanceof ClusterduckError && thrown.code === "CONFLICT";
    return refuse(reply, isChanged ? refusalOf(thrown, 412) : refusalOf(thrown));
  }
}

export async function callRoute(
  route: Route,
  request: Message,
  { control }: Pick<ApiOptions, "control">,
  call: CallContext,
): Promise<Plain> {
  const method = methodOf(route);
  const handler = control.handlers[method.localName] as (
    request: Message,
    call: CallContext,
  ) => Promise<Record<string, unknown>>;
  const plainOf = (init: Record<string, unknown>) => toPlain(method.output, create(method.output, init));
  const { rest, slices } = splitLongLists(await handler(request, call));
  const whole = plainOf(rest);
  for await (const [field, items] of slices)
    (whole[field] as Plain[]).push(...(plainOf({ [field]: items })[field] as Plain[]));
  const part = route.unwrap === undefined ? whole : (whole[route.unwrap] ?? null);
  return route.isSingle === true ? ((part as readonly Plain[])[0] ?? null) : part;
}

export function callOf(
  raw: IncomingMessage,
  reply: FastifyReply,
  { access, doorkeeper }: Pick<ApiOptions, "access" | "doorkeeper">,
): CallContext {
  const gone = new AbortController();
  reply.raw.once("close", () => gone.abort());
  const who = doorkeeper.callerOf(raw);
  countAnswer(access.rateLimiter, who, reply.raw);
  return { signal: gone.signal, caller: describeCaller(who), identity: null, who };
}

function readBody(body: unknown): JsonObject {
  if (body === undefined) return {};
  if (typeof body === "object" && body !== null && !Array.isArray(body)) return body as JsonObject;
  throw new ClusterduckError("INVALID_ARGUMENT", "The request body must be a JSON object");
}

function readRevision(ifMatch: string): string {
  const [, revision] = /^"(\d+)"$/.exec(ifMatch) ?? [];
  if (revision !== undefined) return revision;
  const message = `Invalid If-Match ${JSON.stringify(ifMatch)}: expected the ETag of GET /api/v1/config`;
  throw new ClusterduckError("INVALID_ARGUMENT", message);
}

function notJson({ headers }: IncomingMessage): unknown {
  const type = headers["content-type"] ?? "none";
  const message = `Invalid content-type ${type}: expected application/json`;
  return Object.assign(new ClusterduckError("INVALID_ARGUMENT", message), { statusCode: 415 });
}
