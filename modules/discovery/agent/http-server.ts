import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../../common/async/clock.js";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { closeServer, listenOnPort } from "../../../common/net/server-lifecycle.js";
import { parseDuration } from "../../../common/text/duration.js";
import { ClusterduckError, messageOf, tryOr } from "../../../common/errors.js";
import { limitConnections } from "../../../common/net/connection-limit.js";
import { isLoopbackHost, isRebindSafeHost } from "../../../common/net/loopback.js";
import { admitPipelined } from "../../../common/net/pipelining.js";
import { compareText } from "../../../common/text/compare-text.js";
import type { KnownServices, ServiceRole } from "./known-services.js";
import { httpClientName } from "./client-tracker.js";
import type { NoteQuery } from "./client-tracker.js";

/** Limits of a blocking query, the same as Consul's. */
const WAIT_DEFAULT_MS = 300_000;
const WAIT_MAX_MS = 600_000;
/** The version of the cluster's node list. A client passes it back as `index` to wait for a change. */
const INDEX_HEADER = "clusterduck-index";
const NO_DATA = problem(
  503,
  "This agent has not received any service data from a coordinator yet",
  "duck-agent status",
);

type Deps = {
  readonly services: KnownServices;
  readonly noteQuery?: NoteQuery | undefined;
  readonly clock: Clock;
};
type JsonResponse = { readonly status: number; readonly body: unknown; readonly index?: number };

/** Serves the agent's discovery API (`docs/reference/http-api.md`). @throws Error if the port cannot be bound. */
export async function serveDiscoveryHttp(
  { host, port }: ListenConfig,
  deps: Deps,
): Promise<{ close(): Promise<void> }> {
  const server = createServer((request, response) => {
    if (!admitPipelined(request, response)) return;
    void handleRequest(request, deps).then((result) => {
      if (result !== null) send(response, result);
    });
  });
  limitConnections(server, { isLoopback: isLoopbackHost(host) });
  await listenOnPort(server, { host, port });
  return { close: () => closeServer(server) };
}

/** Builds the response, after waiting if it is a blocking query. Returns null if the client has disconnected. */
async function handleRequest(
  request: IncomingMessage,
  { services, noteQuery, clock }: Deps,
): Promise<JsonResponse | null> {
  const { host = "" } = request.headers;
  if (!isRebindSafeHost(host))
    return problem(
      403,
      `Host header ${JSON.stringify(host)} is not allowed`,
      "Use the agent's IP address, or localhost",
    );
  if (request.method !== "GET" && request.method !== "HEAD")
    return problem(405, `Method ${request.method} is not allowed: the agent's API is read-only`, "Use GET");
  const [path = "/", query = ""] = (request.url ?? "/").split("?");
  if (path === "/v1/clusters") {
    return services.hasData ? { status: 200, body: [...services.all.keys()].sort() } : NO_DATA;
  }
  const cluster = clusterNameIn(path);
  if (cluster === null)
    return problem(404, `Unknown path ${path}`, "Use /v1/clusters/NAME/nodes?in=rotation");
  let nodesQuery: NodesQuery;
  try {
    nodesQuery = parseNodesQuery(new URLSearchParams(query));
  } catch (thrown) {
    const hint = thrown instanceof ClusterduckError ? thrown.hint : undefined;
    return problem(400, messageOf(thrown), hint ?? "See docs/reference/http-api.md");
  }
  const { index, waitMs, role } = nodesQuery;
  if (index !== 0 && services.indexOf(cluster) === index)
    await waitForChange(cluster, { services, clock, waitMs, socket: request.socket });
  if (request.socket.destroyed) return null;
  if (!services.hasData) return NO_DATA;
  if (!services.all.has(cluster))
    return problem(404, `Cluster "${cluster}" does not exist`, "GET /v1/clusters lists the clusters");
  noteQuery?.(cluster, httpClientName(request));
  // The agent learns of nodes in the order in which they enter rotation, which differs from host to host.
  const sorted = services.nodesOf(cluster, role).toSorted((a, b) => compareText(a.addr, b.addr));
  const nodes = sorted.map(({ addr, ip, weight, isBackup }) => ({
    cluster,
    addr,
    weight,
    backup: isBackup,
    ...(ip === "" ? {} : { ip }),
  }));
  return { status: 200, body: nodes, index: services.indexOf(cluster) };
}

/** The parameters of a request for nodes. `index` is 0 if the client has no previous response. */
type NodesQuery = { readonly index: number; readonly waitMs: number; readonly role: ServiceRole | null };

/** @throws ClusterduckError INVALID_ARGUMENT */
function parseNodesQuery(query: URLSearchParams): NodesQuery {
  const scope = query.get("in") ?? "rotation";
  const role = query.get("role");
  const index = query.get("index");
  if (scope !== "rotation")
    throw badParam("in", scope, "An agent lists only nodes in rotation; query a coordinator for all nodes");
  if (role !== null && role !== "primary" && role !== "replica")
    throw badParam("role", role, "Use primary or replica");
  if (index !== null && !/^\d{1,16}$/.test(index))
    throw badParam("index", index, `Use the ${INDEX_HEADER} header of a previous response`);
  return {
    role,
    index: Number(index ?? 0),
    waitMs: parseDuration(query.get("wait") ?? WAIT_DEFAULT_MS, { minMs: 0, maxMs: WAIT_MAX_MS }),
  };
}

/** Resolves when the cluster's nodes change, the wait times out, or the client disconnects. */
function waitForChange(
  cluster: string,
  { services, clock, waitMs, socket }: Deps & { readonly waitMs: number; readonly socket: Socket },
): Promise<void> {
  const before = services.indexOf(cluster);
  return new Promise((resolve) => {
    const end = (): void => {
      unsubscribe();
      cancel();
      socket.off("close", end);
      resolve();
    };
    const unsubscribe = services.onChange(() => {
      if (services.indexOf(cluster) !== before) end();
    });
    const cancel = clock.after(waitMs, end);
    // Listen on the socket: a pipelined response that is queued behind another gets no close event.
    socket.once("close", end);
  });
}

function clusterNameIn(path: string): string | null {
  const [, encoded] = /^\/v1\/clusters\/([^/]+)\/nodes$/.exec(path) ?? [];
  return encoded === undefined ? null : tryOr(() => decodeURIComponent(encoded), null);
}

function send(response: ServerResponse, { status, body, index }: JsonResponse): void {
  const type = status >= 400 ? "application/problem+json" : "application/json";
  response.writeHead(status, {
    "content-type": type,
    "cache-control": "no-store",
    ...(index === undefined ? {} : { [INDEX_HEADER]: String(index) }),
  });
  response.end(`${JSON.stringify(body)}\n`);
}

function problem(status: number, detail: string, hint: string): JsonResponse {
  return { status, body: { type: "about:blank", status, detail, hint } };
}

function badParam(name: string, value: string, hint: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid ${name} ${JSON.stringify(value)}`, { hint });
}
