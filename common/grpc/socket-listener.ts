import { once } from "node:events";
import { chownSync, chmodSync, existsSync, readFileSync, rmSync } from "node:fs";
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
const LOOK_EVERY_MS = 1_000;

/**
 * Takes connections at a unix socket for a gRPC server, from its owner and, if named, a group. One that a killed
 * program has left there is replaced. Its own is made again when it is gone: whoever cleans /tmp, or a neighbour who
 * cleared it away as dead, would otherwise leave the owner a guest until the next start.
 * @param paths Makes their folder. The first one that nobody else answers at is taken.
 * @param group Its name or number; null: none.
 * @throws ClusterduckError LISTEN_FAILED
 */
export async function listenAtSocket(
  server: Server,
  paths: () => readonly string[],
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
  // A connection that cannot be taken, for want of descriptors, is the caller's loss alone.
  acceptor.on("error", () => undefined);
  let path = "";
  const open = async (): Promise<void> => {
    try {
      path = await listenAtFirstFree(acceptor, paths());
      if (gid === null) return;
      chownSync(path, -1, gid);
      chmodSync(path, GROUP_TOO);
    } catch (cause) {
      acceptor.close();
      if (cause instanceof ClusterduckError) throw cause;
      throw new ClusterduckError(
        "LISTEN_FAILED",
        `Cannot listen on ${paths().join(" or ")}: ${messageOf(cause)}`,
        {
          cause,
          ...(gid === null ? {} : { hint: `The coordinator's user must be a member of group ${group}` }),
        },
      );
    }
  };
  await open();
  // Hundreds take their time, and are in nobody's way.
  void removeDeadSockets(dirname(path)).catch(() => undefined);
  let isClosed = false;
  const keep = async (): Promise<void> => {
    if (!acceptor.listening || !existsSync(path)) {
      acceptor.close();
      // Where it fails, the next look tries again.
      await open().catch(() => undefined);
    }
    if (isClosed) acceptor.close();
    else timer.refresh();
  };
  const timer = setTimeout(() => void keep(), LOOK_EVERY_MS).unref();
  return {
    get path() {
      return path;
    },
    close: () => {
      isClosed = true;
      clearTimeout(timer);
      acceptor.close();
    },
    cut: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

async function listenAtFirstFree(acceptor: NetServer, paths: readonly string[]): Promise<string> {
  for (const path of paths) {
    if (await isAnswered(path)) continue;
    try {
      await listen(acceptor, path);
      return path;
    } catch (thrown) {
      // Somebody in another network namespace was faster.
      if ((thrown as NodeJS.ErrnoException).code !== "EADDRINUSE") throw thrown;
    }
  }
  throw new Error("another coordinator is listening there");
}

/** Whether somebody is there; a socket that nobody listens on is removed. */
async function isAnswered(path: string): Promise<boolean> {
  const connection = await connectionTo(path);
  if (connection === "open") return true;
  // Whoever starts beside us removes it, too.
  if (connection === "ECONNREFUSED") rmSync(path, { force: true });
  else if (connection !== "ENOENT")
    throw new Error(`the path exists and is not a usable socket (${connection})`);
  return false;
}

async function listen(acceptor: NetServer, path: string): Promise<void> {
  const listening = once(acceptor, "listening");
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
  throw new ClusterduckError("LISTEN_FAILED", `Group "${group}" is not in /etc/group`, {
    hint: "Set coordinator.control_group to an existing group name or a numeric group ID",
  });
}
