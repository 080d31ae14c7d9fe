import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../common/async/clock.js";
import type { ListenConfig } from "../../common/config/model.js";
import { parseDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { limitConnections } from "../../common/net/connection-limit.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { isNamedByAddress } from "../../common/net/named-by-address.js";
import { takeRequest } from "../../common/net/pipelining.js";
import type { KnownServices, Role } from "./known-services.js";

/** As Consul has them. Milliseconds. */
const WAIT_DEFAULT_MS = 300_000;
const WAIT_MAX_MS = 600_000;
/** Which state of a cluster's nodes an answer shows. */
const INDEX_HEADER = "clusterduck-index";

type Around = { readonly services: KnownServices; readonly clock: Clock };
type Answer = { readonly status: number; readonly body: unknown; readonly index?: number };

/** Answers what `docs/reference/http-api.md` has of agents. @throws Error when the port cannot be had. */
export async function serveHttp(
  { host, port }: ListenConfig,
  around: Around,
): Promise<{ close(): Promise<void> }> {
  const server = createServer((request, response) => {
    if (!takeRequest(request, response)) return;
    void answerTo(request, around).then((answer) => {
      if (answer !== null) send(response, answer);
    });
  });
  limitConnections(server, { isLoopback: isLoopbackHost(host) });
  server.listen({ host, port });
  await once(server, "listening");
  return {
    close: async () => {
      const closed = once(server, "close");
      server.close();
      server.closeAllConnections();
      await closed;
    },
  };
}

/** Null: whoever asked has gone. */
async function answerTo(request: IncomingMessage, { services, clock }: Around): Promise<Answer | null> {
  const { host = "" } = request.headers;
  if (!isNamedByAddress(host))
    return problem(
      403,
      `Host header ${JSON.stringify(host)} is not allowed`,
      "Use the agent's IP address, or localhost",
    );
  if (request.method !== "GET" && request.method !== "HEAD")
    return problem(405, `Method ${request.method} is not allowed: the agent's API is read-only`, "Use GET");
  const [path = "/", query = ""] = (request.url ?? "/").split("?");
  if (path === "/v1/clusters") {
    return services.isTold ? { status: 200, body: [...services.all.keys()].sort() } : notTold();
  }
  const cluster = nameIn(path);
  if (cluster === null)
    return problem(404, `Unknown path ${path}`, "Use /v1/clusters/NAME/nodes?in=rotation");
  let question: Question;
  try {
    question = questionOf(new URLSearchParams(query));
  } catch (thrown) {
    const hint = thrown instanceof ClusterduckError ? thrown.hint : undefined;
    return problem(400, messageOf(thrown), hint ?? "See docs/reference/http-api.md");
  }
  const { index, waitMs, role } = question;
  if (index !== 0 && services.indexOf(cluster) === index)
    await change(cluster, { services, clock, waitMs, socket: request.socket });
  if (request.socket.destroyed) return null;
  if (!services.isTold) return notTold();
  if (!services.all.has(cluster))
    return problem(404, `Cluster "${cluster}" does not exist`, "GET /v1/clusters lists the clusters");
  // The agent learns of nodes in the order in which they enter rotation, which differs from host to host.
  const sorted = services.nodesOf(cluster, role).toSorted((a, b) => (a.addr < b.addr ? -1 : 1));
  const nodes = sorted.map(({ addr, ip, weight, isBackup }) => ({
    cluster,
    addr,
    weight,
    backup: isBackup,
    ...(ip === "" ? {} : { ip }),
  }));
  return { status: 200, body: nodes, index: services.indexOf(cluster) };
}

/** `index` 0: of no answer. */
type Question = { readonly index: number; readonly waitMs: number; readonly role: Role | null };

/** @throws ClusterduckError INVALID_ARGUMENT */
function questionOf(query: URLSearchParams): Question {
  const place = query.get("in") ?? "rotation";
  const role = query.get("role");
  const index = query.get("index");
  if (place !== "rotation")
    throw wrong("in", place, "An agent lists only nodes in rotation; query a coordinator for all nodes");
  if (role !== null && role !== "primary" && role !== "replica")
    throw wrong("role", role, "Use primary or replica");
  if (index !== null && !/^\d{1,16}$/.test(index))
    throw wrong("index", index, `Use the ${INDEX_HEADER} header of a previous response`);
  return {
    role,
    index: Number(index ?? 0),
    waitMs: parseDuration(query.get("wait") ?? WAIT_DEFAULT_MS, { minMs: 0, maxMs: WAIT_MAX_MS }),
  };
}

/** Resolves when the cluster's nodes are others, the time is over, or nobody waits any more. */
function change(
  cluster: string,
  { services, clock, waitMs, socket }: Around & { readonly waitMs: number; readonly socket: Socket },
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
    // An answer that stands behind another one is not told that its connection has ended.
    socket.once("close", end);
  });
}

function nameIn(path: string): string | null {
  const [, encoded] = /^\/v1\/clusters\/([^/]+)\/nodes$/.exec(path) ?? [];
  try {
    return encoded === undefined ? null : decodeURIComponent(encoded);
  } catch {
    return null;
  }
}

function send(response: ServerResponse, { status, body, index }: Answer): void {
  const type = status >= 400 ? "application/problem+json" : "application/json";
  response.writeHead(status, {
    "content-type": type,
    "cache-control": "no-store",
    ...(index === undefined ? {} : { [INDEX_HEADER]: String(index) }),
  });
  response.end(`${JSON.stringify(body)}\n`);
}

function notTold(): Answer {
  return problem(
    503,
    "This agent has not received any service data from a coordinator yet",
    "duck-agent status",
  );
}

function problem(status: number, detail: string, hint: string): Answer {
  return { status, body: { type: "about:blank", status, detail, hint } };
}

function wrong(name: string, value: string, hint: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid ${name} ${JSON.stringify(value)}`, { hint });
}
