import { createServer, request } from "node:http";
import { open, rm } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { once } from "node:events";
import { json } from "node:stream/consumers";
import type { ScheduleStats, ObserverOverload } from "../checks/schedule.js";
import { systemClock } from "../common/async/clock.js";
import { withDeadline } from "../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import type { NodeRef } from "../common/model/node.js";
import { probeSocket } from "../common/net/dead-sockets.js";
import type { StoredFence } from "./fence-log.js";
import type { ProxyState } from "./proxies/bundle-dispatcher.js";
import type { ServerNote } from "./servers/server-notes.js";
import type { StreamStatus } from "./stream/stream.js";

/** What `duck-agent status` shows. */
export type AgentStatus = {
  readonly id: string;
  readonly bootId: string;
  readonly version: string;
  readonly clusterId: string;
  readonly uptimeMs: number;
  readonly streams: readonly StreamStatus[];
  readonly nodes: number;
  /** `tainted` is a deprecated alias of `stalls`. Scripts read it. */
  readonly checks: ScheduleStats & { readonly tainted: number };
  readonly selfDoubt: ObserverOverload;
  readonly proxies: readonly ProxyState[];
  readonly servers: readonly ServerState[];
  /** The recent fences of local Redis primaries, oldest first. `since` is in ISO 8601. Absent from older agents. */
  readonly fences?: readonly (NodeRef & Omit<StoredFence, "node" | "sinceMs"> & { readonly since: string })[];
  /** Absent from older agents, like `sourceProblems`. */
  readonly sources?: readonly { readonly name: string; readonly nodes: number }[];
  readonly sourceProblems?: readonly { readonly message: string; readonly hint: string }[];
  /** Absent if `consul_api` is off. */
  readonly consulApi?: ConsulApiStatus;
};

export type ConsulApiStatus = {
  readonly address: string;
  /** Null until the agent has a catalog. */
  readonly services: number | null;
  readonly refusedWrites: number;
  readonly warning: { readonly message: string; readonly hint: string } | null;
};

/** A server that `duck-agent run` supervises on this host. */
type ServerState = Pick<ServerNote, "name" | "cluster" | "addr" | "phase"> & {
  /** Whether the agent's assignment lists the server as a node of its cluster. */
  readonly isRegistered: boolean;
};

const SOCKET = "agent.sock";
const RESPONSE_TIMEOUT_MS = 5_000;

/**
 * Serves `GET /status` on a unix socket in the state directory, whose permissions restrict access.
 * @throws ClusterduckError LISTEN_FAILED, or ALREADY_RUNNING if another agent listens on the socket.
 */
export async function serveStatus(
  stateDir: string,
  status: () => AgentStatus,
): Promise<{ close(): Promise<void> }> {
  const path = join(stateDir, SOCKET);
  const server = createServer((incoming, response) => {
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
    throw new ClusterduckError("LISTEN_FAILED", `Cannot listen on "${path}": ${messageOf(cause)}`, { cause });
  }
  return {
    close: async () => {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
      await directory.close();
    },
  };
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

/** Queries the agent that uses this state directory. @throws ClusterduckError NOT_RUNNING if it does not respond. */
export async function readStatus(stateDir: string): Promise<AgentStatus> {
  let directory: FileHandle | null = null;
  try {
    directory = await open(stateDir);
    const socketPath = socketPathIn(directory);
    return await withDeadline(systemClock, RESPONSE_TIMEOUT_MS, async (signal) => {
      const outgoing = request({ socketPath, path: "/status", signal });
      outgoing.end();
      const [response] = (await once(outgoing, "response")) as [AsyncIterable<Buffer>];
      return (await json(response)) as AgentStatus;
    });
  } catch (cause) {
    throw new ClusterduckError(
      "NOT_RUNNING",
      `Cannot reach the agent at "${join(stateDir, SOCKET)}": ${messageOf(cause)}`,
      {
        cause,
        hint: "Start it with: duck-agent -c FILE -d",
      },
    );
  } finally {
    await directory?.close();
  }
}
