import type { IncomingMessage, ServerResponse } from "node:http";
import { create } from "@bufbuild/protobuf";
import type { JsonObject, Message, MessageInitShape } from "@bufbuild/protobuf";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

import { describeCaller, ADMIN_GRANT } from "../../../common/auth/roles.js";
import type { Caller, Grant } from "../../../common/auth/roles.js";
import { CONFIG_LIMITS } from "../../../common/config/defaults.js";
import { ClusterduckError, hasCode, invalidArgument } from "../../../common/errors.js";
import { splitLongLists } from "../../../common/grpc/codec/encode-response.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { toPlain } from "../../../common/wire/plain.js";
import type { Plain } from "../../../common/wire/plain.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { GetStatusRequestSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { GetStatusResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { HttpAuth } from "../access/http-auth.js";
import type { CallerRateLimiter } from "../access/rate-limiter.js";
import type { ControlContext, ControlHandlers, ModuleRoute } from "../context.js";
import type { EventFeedOptions } from "./streams/event-feed.js";
import { wantsStream } from "./streams/server-sent-events.js";
import { addEventRoutes, assertKnownParameters, readClusterParameter } from "./streams/events.js";
import { assertJsonContentType, limitJsonStructure } from "./json-body.js";
import { addLogRoute } from "./streams/log.js";
import { freshnessHeaders } from "./freshness-headers.js";
import { toProtoRequest } from "./parse-request.js";
import { sendProblem } from "./problem-details.js";
import { ROUTES, methodOf } from "./routes.js";
import type { Route } from "./routes.js";
import { addSessionRoutes } from "./session.js";
import { FairRequestQueue } from "./request-queue.js";
import { addFallbackRoute } from "./unmatched.js";

export type RestApiOptions = {
  readonly context: ControlContext;
  /** The control service, including forwarding to the leader. */
  readonly control: BoundService;
  readonly access: HttpAuth;
  readonly moduleRoutes?: readonly ModuleRoute[];
};

/** JSON escaping turns a newline into two characters and leaves most others unchanged. */
const CONFIG_BYTES_MAX = 2 * CONFIG_LIMITS.fileBytes;
/** Limit for all other bodies. Parsing 30 MB of brackets would block the decision loop for ten seconds. */
const BODY_BYTES_MAX = 256 * 1024;

/** Adds the REST API. Responses have the same format as `duckctl -o json`. */
export function addRestApi(server: FastifyInstance, options: RestApiOptions): void {
  const { context, access } = options;
  server.removeContentTypeParser("text/plain");
  limitJsonStructure(server, BODY_BYTES_MAX);
  const queue = new FairRequestQueue();
  server.addHook("onRequest", async ({ raw }) => queue.waitForTurn(raw.socket));
  addFallbackRoute(server);
  addSessionRoutes(server, access);
  for (const route of ROUTES) {
    server.route({
      method: route.verb,
      url: route.path.replaceAll(/\{(\w+)\}/g, ":$1"),
      bodyLimit: route.path === "/config" ? CONFIG_BYTES_MAX : BODY_BYTES_MAX,
      onRequest: async ({ raw, params }) => {
        if (route.verb !== "GET") assertJsonContentType(raw);
        access.authorize(raw, route.method, subjectOf(params));
      },
      handler: (request, reply) => handleRoute(route, request, reply, options),
    });
  }
  const authorizeFor =
    (method: ControlMethod, canStream = true) =>
    (request: FastifyRequest, reply: FastifyReply): Caller => {
      const { cluster } = request.query as { readonly cluster?: unknown };
      const caller = access.authorize(request.raw, method, "", typeof cluster === "string" ? cluster : "");
      access.rateLimiter.chargeRequest(caller);
      meterResponse(access.rateLimiter, caller, reply.raw, { isStream: canStream && wantsStream(request) });
      return caller;
    };
  const { credentialWatcher } = access;
  const status: EventFeedOptions["status"] = async (clusters) => fetchStatus(clusters, options);
  addEventRoutes(server, { context, authorize: authorizeFor("watchEvents"), credentialWatcher, status });
  addLogRoute(server, { context, authorize: authorizeFor("watchLog"), credentialWatcher });
  for (const { path, authorizeAs, respond } of options.moduleRoutes ?? [])
    server.get<{ Querystring: { readonly cluster?: string | string[] } }>(path, async (request, reply) => {
      assertKnownParameters(request.query, ["cluster"]);
      const caller = authorizeFor(authorizeAs, false)(request, reply);
      // A response that takes several turns of the event loop is only as fresh as its beginning.
      const headers = freshnessHeaders(context);
      const body = await respond(readClusterParameter(request.query), caller, context);
      return reply.headers(headers).type("application/json").send(body);
    });
  let openApiJson: string | undefined;
  server.get("/openapi.json", async (_request, reply) => {
    const { openApiOf } = await import("./openapi.js");
    openApiJson ??= JSON.stringify(openApiOf(context.version));
    return reply.type("application/json").send(openApiJson);
  });
}

/** The path parameters, as the subject of an audit record. */
function subjectOf(params: unknown): string {
  return Object.values(params as Readonly<Record<string, string>>).join("/");
}

/** The status, shared by all event subscribers that may see the same clusters. */
async function fetchStatus(
  clusters: Grant["clusters"],
  { control }: RestApiOptions,
): Promise<MessageInitShape<typeof GetStatusResponseSchema>> {
  const { getStatus } = control.handlers as ControlHandlers<"getStatus">;
  const who = { ...ADMIN_GRANT, clusters, name: "page", from: "" };
  const { signal } = new AbortController();
  return getStatus(create(GetStatusRequestSchema), { signal, caller: who.name, identity: null, who });
}

async function handleRoute(
  route: Route,
  request: FastifyRequest,
  reply: FastifyReply,
  { context, control, access }: RestApiOptions,
): Promise<FastifyReply> {
  const { query, params, body, headers } = request;
  const isConfig = route.path === "/config";
  const ifMatch = isConfig ? headers["if-match"] : undefined;
  const message = toProtoRequest(route, {
    path: params as Readonly<Record<string, string>>,
    query: query as Readonly<Record<string, string>>,
    body: { ...readBody(body), ...(ifMatch === undefined ? {} : { ifRevision: readRevision(ifMatch) }) },
  });
  try {
    const plain = await callRoute(route, message, control, callContextOf(request.raw, reply, access));
    if (isConfig) reply.header("etag", `"${(plain as { readonly revision: number }).revision}"`);
    return reply.headers(freshnessHeaders(context)).type("application/json").send(JSON.stringify(plain));
  } catch (thrown) {
    const isPreconditionFailed = ifMatch !== undefined && hasCode(thrown, "CONFLICT");
    return sendProblem(reply, thrown, isPreconditionFailed ? 412 : undefined);
  }
}

async function callRoute(
  route: Route,
  request: Message,
  control: BoundService,
  call: CallContext,
): Promise<Plain> {
  const method = methodOf(route);
  const handler = control.handlers[method.localName] as (
    request: Message,
    call: CallContext,
  ) => Promise<Record<string, unknown>>;
  const plainOf = (init: Record<string, unknown>) => toPlain(method.output, create(method.output, init));
  const { rest, slices } = splitLongLists(await handler(request, call));
  const response = plainOf(rest);
  for await (const [field, items] of slices)
    (response[field] as Plain[]).push(...(plainOf({ [field]: items })[field] as Plain[]));
  const part = route.unwrap === undefined ? response : (response[route.unwrap] ?? null);
  return route.isSingle === true ? ((part as readonly Plain[])[0] ?? null) : part;
}

function callContextOf(raw: IncomingMessage, reply: FastifyReply, access: HttpAuth): CallContext {
  const disconnected = new AbortController();
  reply.raw.once("close", () => disconnected.abort());
  const caller = access.authenticate(raw);
  meterResponse(access.rateLimiter, caller, reply.raw);
  return { signal: disconnected.signal, caller: describeCaller(caller), identity: null, who: caller };
}

/** Counts a response as open until it closes, then charges its bytes. @throws ClusterduckError OVERLOADED */
function meterResponse(
  rateLimiter: CallerRateLimiter,
  caller: Caller,
  response: ServerResponse,
  { isStream = false } = {},
): void {
  const release = isStream ? rateLimiter.openStream(caller) : rateLimiter.openResponse(caller);
  const { socket } = response;
  const bytesBefore = socket?.bytesWritten ?? 0;
  response.once("close", () => {
    release();
    rateLimiter.chargeBytes(caller, (socket?.bytesWritten ?? bytesBefore) - bytesBefore);
  });
}

function readBody(body: unknown): JsonObject {
  if (body === undefined) return {};
  if (typeof body === "object" && body !== null && !Array.isArray(body)) return body as JsonObject;
  throw new ClusterduckError("INVALID_ARGUMENT", "The request body must be a JSON object");
}

function readRevision(ifMatch: string): string {
  const [, revision] = /^"(\d+)"$/.exec(ifMatch) ?? [];
  if (revision !== undefined) return revision;
  throw invalidArgument(`If-Match ${JSON.stringify(ifMatch)}`, "the ETag of GET /api/v1/config");
}
