import { createServer, request } from "node:http";
import type { Server } from "node:http";
import { open, rm } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { once } from "node:events";
import type { ScheduleStats, ObserverOverload } from "../checks/schedule.js";
import { systemClock } from "../common/async/clock.js";
import { withDeadline } from "../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import { connectionTo } from "../common/net/dead-sockets.js";
import type { ProxyState } from "./proxies/applies.js";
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
  /** `tainted` is the former name of `stalls`. Scripts still read it. */
  readonly checks: ScheduleStats & { readonly tainted: number };
  readonly selfDoubt: ObserverOverload;
  readonly proxies: readonly ProxyState[];
  readonly servers: readonly ServerState[];
};

/** A server that `duck-agent run` keeps alive on this host. */
type ServerState = Pick<ServerNote, "name" | "cluster" | "addr" | "phase"> & {
  /** Its cluster has it as a node, as far as this agent is told. */
  readonly isRegistered: boolean;
};

const SOCKET = "agent.sock";
const ANSWER_TIMEOUT_MS = 5_000;

/**
 * Answers `GET /status` on a unix socket in the state directory, which only this user may enter.
 * @throws ClusterduckError LISTEN_FAILED, or ALREADY_RUNNING when another agent answers there
 */
export async function serveStatus(
  stateDir: string,
  status: () => AgentStatus,
): Promise<{ close(): Promise<void> }> {
  const path = join(stateDir, SOCKET);
  const server = createServer((incoming, response) => {
    const isKnown = incoming.method === "GET" && incoming.url === "/status";
    response.writeHead(isKnown ? 200 : 404, { "content-type": "application/json" });
    response.end(isKnown ? JSON.stringify(status()) : "{}");
  });
  let folder: FileHandle | null = null;
  try {
    folder = await open(stateDir);
    if ((await connectionTo(socketIn(folder))) === "open") throw alreadyRunning(stateDir);
    // Left by a process that was killed.
    await rm(path, { force: true });
    server.listen(socketIn(folder));
    await once(server, "listening");
  } catch (cause) {
    await folder?.close();
    if (cause instanceof ClusterduckError) throw cause;
    throw new ClusterduckError("LISTEN_FAILED", `Cannot listen on "${path}": ${messageOf(cause)}`, { cause });
  }
  return {
    close: async () => {
      await closeServer(server);
      await folder.close();
    },
  };
}

/** Two with one state would take each other's streams, and the servers' keepers would ask the wrong one. */
function alreadyRunning(stateDir: string): ClusterduckError {
  return new ClusterduckError("ALREADY_RUNNING", `An agent is already running with state_dir "${stateDir}"`, {
    hint: "To start a supervised server on this host, give its command: duck-agent run -- COMMAND",
  });
}

/** By way of its open folder: the kernel takes 107 bytes for a socket's path, and a state directory may have more. */
function socketIn(folder: FileHandle): string {
  return `/proc/self/fd/${folder.fd}/${SOCKET}`;
}

/**
 * Asks the agent that runs with this state directory.
 * @throws ClusterduckError NOT_RUNNING when nobody answers there.
 */
export async function readStatus(stateDir: string): Promise<AgentStatus> {
  let folder: FileHandle | null = null;
  try {
    folder = await open(stateDir);
    const socketPath = socketIn(folder);
    return await withDeadline(systemClock, ANSWER_TIMEOUT_MS, async (signal) => {
      const outgoing = request({ socketPath, path: "/status", signal });
      outgoing.end();
      const [response] = (await once(outgoing, "response")) as [AsyncIterable<Buffer>];
      const chunks: Buffer[] = [];
      for await (const chunk of response) chunks.push(chunk);
      return JSON.parse(Buffer.concat(chunks).toString()) as AgentStatus;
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
    await folder?.close();
  }
}

async function closeServer(server: Server): Promise<void> {
  server.closeAllConnections();
  await new Promise<void>((resolve) => server.close(() => resolve()));
}
