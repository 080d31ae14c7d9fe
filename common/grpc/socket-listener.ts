import { chownSync, chmodSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import type { Server as NetServer, Socket } from "node:net";
import { dirname } from "node:path";
import { ServerCredentials } from "@grpc/grpc-js";
import type { Server } from "@grpc/grpc-js";
import { ClusterduckError, messageOf } from "../errors.js";
import { connectionTo, removeDeadSockets } from "../net/dead-sockets.js";

export type SocketListener = {
  readonly path: string;
  /** Takes no new connections, and removes the socket; connections that there are stay. */
  close(): void;
  /** Breaks off those that there are. */
  cut(): void;
};

/** For its owner alone, from the moment that it is there. */
const OWNER_ONLY = 0o177;
const GROUP_TOO = 0o660;

/**
 * Takes connections at a unix socket for a gRPC server, from its owner and, if named, a group. One that a killed
 * program has left there is replaced.
 * @param paths The first one that nobody else answers at is taken.
 * @param group Its name or number; null: none.
 * @throws ClusterduckError LISTEN_FAILED
 */
export async function listenAtSocket(
  server: Server,
  paths: readonly string[],
  group: string | null,
): Promise<SocketListener> {
  const gid = group === null ? null : groupId(group);
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const sockets = new Set<Socket>();
  const acceptor = createServer((socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket)).on("error", () => undefined);
    injector.injectConnection(socket);
  });
  let path = "";
  try {
    path = await firstFree(paths);
    await listen(acceptor, path);
    if (gid !== null) {
      chownSync(path, -1, gid);
      chmodSync(path, GROUP_TOO);
    }
    // Hundreds take their time, and are in nobody's way.
    void removeDeadSockets(dirname(path)).catch(() => undefined);
  } catch (cause) {
    acceptor.close();
    throw new ClusterduckError(
      "LISTEN_FAILED",
      `Cannot listen on ${path || paths.join(" or ")}: ${messageOf(cause)}`,
      {
        cause,
        ...(gid === null ? {} : { hint: `The user that runs this has to be in group ${group}` }),
      },
    );
  }
  return {
    path,
    close: () => void acceptor.close(),
    cut: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

async function firstFree(paths: readonly string[]): Promise<string> {
  for (const path of paths) if (!(await isAnswered(path))) return path;
  throw new Error("another coordinator listens there");
}

/** Whether somebody is there; a socket that nobody listens on is removed. */
async function isAnswered(path: string): Promise<boolean> {
  const connection = await connectionTo(path);
  if (connection === "open") return true;
  // Whoever starts beside us removes it, too.
  if (connection === "ECONNREFUSED") rmSync(path, { force: true });
  else if (connection !== "ENOENT") throw new Error(`what is there is no socket of ours (${connection})`);
  return false;
}

async function listen(acceptor: NetServer, path: string): Promise<void> {
  const listening = new Promise<void>((resolve, reject) => {
    acceptor.once("error", reject).once("listening", resolve);
  });
  // Node makes the socket before `listen` returns: it never is there for more people than it should be.
  const before = process.umask(OWNER_ONLY);
  try {
    acceptor.listen(path);
  } finally {
    process.umask(before);
  }
  await listening;
}

/** @throws ClusterduckError LISTEN_FAILED */
function groupId(group: string): number {
  if (/^\d{1,10}$/.test(group)) return Number(group);
  const lines = readFileSync("/etc/group", "utf8").split("\n");
  const found = lines.map((line) => line.split(":")).find(([name]) => name === group)?.[2];
  if (found !== undefined) return Number(found);
  throw new ClusterduckError("LISTEN_FAILED", `There is no group "${group}" in /etc/group`, {
    hint: "Name another one as coordinator.control_group, or its number",
  });
}
