import { createServer, request } from "node:http";
import type { ServerResponse } from "node:http";
import { open, rm } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { once } from "node:events";
import { json } from "node:stream/consumers";
import type { ScheduleStats } from "./checks/schedule.js";
import type { ObserverOverload } from "../common/model/assignment.js";
import { systemClock } from "../common/async/clock.js";
import { withDeadline } from "../common/async/deadline.js";
import { CONFIG_DEFAULTS, DEFAULT_CONFIG_PATH } from "../common/config/defaults.js";
import { startCommandOf } from "../common/daemon/systemd/installed-service.js";
import { ClusterduckError, causedBy, hasCode, messageOf } from "../common/errors.js";
import type { ErrorCode } from "../common/errors.js";
import { probeSocket } from "../common/net/dead-sockets.js";
import { closeServer } from "../common/net/server-lifecycle.js";
import { sanitize } from "../common/text/sanitize.js";
import type { ProxyState } from "./proxies/bundle-dispatcher.js";
import type { ServerNote } from "./servers/server-notes.js";
import type { StreamStatus } from "./stream/stream.js";

/** What `duck-agent status` shows. Modules add their own fields. */
export type AgentStatus = {
  readonly id: string;
  readonly bootId: string;
  readonly version: string;
  readonly clusterId: string;
  readonly uptimeMs: number;
  readonly streams: readonly StreamStatus[];
  /** The IDs of all coordinators. Empty before the first connection, and absent from older agents. */
  readonly members?: readonly string[];
  readonly nodes: number;
  /** `tainted` is a deprecated alias of `stalls`. Scripts read it. */
  readonly checks: ScheduleStats & { readonly tainted: number };
  readonly selfDoubt: ObserverOverload;
  readonly proxies: readonly ProxyState[];
  readonly servers: readonly ServerState[];
  /** Absent from older agents, like `sourceProblems`. */
  readonly sources?: readonly { readonly name: string; readonly nodes: number }[];
  readonly sourceProblems?: readonly { readonly message: string; readonly hint: string }[];
  /** Why the configuration file is not in effect. Absent if it is. */
  readonly fileProblem?: { readonly message: string; readonly hint: string };
};

/** A server that `duck-agent run` supervises on this host. */
type ServerState = Pick<ServerNote, "name" | "cluster" | "addr" | "phase"> & {
  /** Whether the agent's assignment lists the server as a node of its cluster. */
  readonly isRegistered: boolean;
};

/** The body of the response of an `AgentRoute`. `code` is set if the request has failed. */
export type AgentRouteReply = {
  readonly message: string;
  readonly code?: ErrorCode;
  readonly hint?: string | undefined;
};

/** Handles a POST request on the agent's socket, and resolves to a message. `signal` aborts if the client disconnects. */
export type AgentRoute = (request: {
  readonly path: string;
  readonly query: URLSearchParams;
  readonly signal: AbortSignal;
}) => Promise<string>;

const SOCKET = "agent.sock";
const RESPONSE_TIMEOUT_MS = 5_000;

/**
 * Serves `GET /status` and the modules' routes on a unix socket in the state directory, whose permissions restrict access.
 * @throws ClusterduckError LISTEN_FAILED, or ALREADY_RUNNING if another agent listens on the socket.
 */
export async function serveStatus(
  stateDir: string,
  status: () => AgentStatus,
  routeFor?: (path: string) => AgentRoute | null,
): Promise<{ close(): Promise<void> }> {
  const path = join(stateDir, SOCKET);
  const server = createServer((incoming, response) => {
    const [target = "", query] = (incoming.url ?? "").split("?");
    const route = incoming.method === "POST" ? routeFor?.(target) : null;
    if (route)
      return void respond(
        (signal) => route({ path: target, query: new URLSearchParams(query), signal }),
        response,
      );
    const isStatusRequest = incoming.method === "GET" && incoming.url === "/status";
    response.writeHead(isStatusRequest ? 200 : 404, { "content-type": "application/json" });
    response.end(isStatusRequest ? JSON.stringify(status()) : "{}");
  });
  let directory: FileHandle | null = null;
  try {
    directory = await open(stateDir);
    if ((await probeSocket(socketPathIn(directory))) === "open") throw alreadyRunning(stateDir);
    // A killed process may have left a stale socket.
    await rm(path, { force: true });
    server.listen(socketPathIn(directory));
    await once(server, "listening");
  } catch (cause) {
    await directory?.close();
    if (cause instanceof ClusterduckError) throw cause;
    throw causedBy(cause, "LISTEN_FAILED", `Cannot listen on "${path}"`);
  }
  return { close: () => closeServer(server).then(() => directory.close()) };
}

async function respond(
  handle: (signal: AbortSignal) => Promise<string>,
  response: ServerResponse,
): Promise<void> {
  const disconnected = new AbortController();
  response.once("close", () => disconnected.abort());
  const reply = await handle(disconnected.signal).then(
    (message): AgentRouteReply => ({ message }),
    (thrown: unknown): AgentRouteReply => ({
      message: messageOf(thrown),
      ...(thrown instanceof ClusterduckError
        ? { code: thrown.code, hint: thrown.hint }
        : { code: "COMMAND_FAILED" }),
    }),
  );
  response.writeHead(reply.code === undefined ? 200 : 409, { "content-type": "application/json" });
  response.end(JSON.stringify(reply));
}

/** Two agents with one state directory would displace each other's streams and confuse the server supervisors. */
function alreadyRunning(stateDir: string): ClusterduckError {
  return new ClusterduckError("ALREADY_RUNNING", `An agent is already running with state_dir "${stateDir}"`, {
    hint: "To start a supervised server on this host, give its command: duck-agent run -- COMMAND",
  });
}

/** Goes through the directory's file descriptor, because a socket path is limited to 107 bytes. */
function socketPathIn(directory: FileHandle): string {
  return `/proc/self/fd/${directory.fd}/${SOCKET}`;
}

/** Whether an agent uses this state directory, even if it is too busy to respond. The directory must exist. */
export async function isAgentRunning(stateDir: string): Promise<boolean> {
  const directory = await open(stateDir);
  try {
    return (await probeSocket(socketPathIn(directory))) === "open";
  } finally {
    await directory.close();
  }
}

/** Queries the agent that uses this state directory. @throws ClusterduckError NOT_RUNNING if it does not respond. */
export async function readStatus(stateDir: string): Promise<AgentStatus> {
  const call = { method: "GET", path: "/status", timeoutMs: RESPONSE_TIMEOUT_MS };
  return (await callAgent(stateDir, call)) as AgentStatus;
}

/** Resolves to the body of the agent's response, whatever its HTTP status. @throws as `readStatus`. */
export async function callAgent(
  stateDir: string,
  { method, path, timeoutMs }: { readonly method: string; readonly path: string; readonly timeoutMs: number },
): Promise<unknown> {
  let directory: FileHandle | null = null;
  try {
    directory = await open(stateDir);
    const socketPath = socketPathIn(directory);
    return await withDeadline(systemClock, timeoutMs, async (signal) => {
      // No connection reuse: the same descriptor path may refer to another directory in the next call.
      const outgoing = request({ socketPath, method, path, signal, agent: false });
      outgoing.end();
      const [response] = (await once(outgoing, "response")) as [AsyncIterable<Buffer>];
      return json(response);
    });
  } catch (cause) {
    const hint = hasCode(cause, "EACCES")
      ? "Run the command as root or as the agent's user"
      : `Start it with: ${startCommandOf("duck-agent", stateDir === CONFIG_DEFAULTS.agent.stateDir ? DEFAULT_CONFIG_PATH : "FILE")}`;
    throw causedBy(cause, "NOT_RUNNING", `Cannot reach the agent at "${join(stateDir, SOCKET)}"`, hint);
  } finally {
    await directory?.close();
  }
}

export function agentWarningText({
  message,
  hint,
}: {
  readonly message: string;
  readonly hint: string;
}): string {
  return sanitize(`warning: ${message}\n  hint: ${hint}`, { hasColours: false });
}
