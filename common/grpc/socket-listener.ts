import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, chmodSync, linkSync, readFileSync, renameSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import type { Server as NetServer, Socket } from "node:net";
import { dirname } from "node:path";
import { ServerCredentials } from "@grpc/grpc-js";
import type { Server } from "@grpc/grpc-js";
import { ClusterduckError, messageOf } from "../errors.js";
import { connectionTo, removeDeadSockets } from "../net/dead-sockets.js";
import { fileIdentity, markNamespace, unmarkNamespace } from "../net/socket-namespace.js";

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
  /** Of the file that `acceptor` is bound to; null while it is closed. */
  let identity: string | null = null;
  const close = (): void => {
    if (identity === null) return;
    unmarkNamespace(path, identity);
    if (fileIdentity(path) === identity) acceptor.close();
    else closeKeeping(acceptor, path);
    identity = null;
  };
  const open = async (): Promise<void> => {
    try {
      // The previous name first: another installation may be about to recreate its socket under the other one.
      const candidates = paths().toSorted((left, right) => Number(right === path) - Number(left === path));
      path = await listenAtFirstFree(acceptor, candidates);
      identity = fileIdentity(path) ?? "";
      markNamespace(path);
      if (gid === null) return;
      chownSync(path, -1, gid);
      chmodSync(path, GROUP_TOO);
    } catch (cause) {
      close();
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
    if (identity === null || fileIdentity(path) !== identity) {
      close();
      // Where it fails, the next look tries again.
      await open().catch(() => undefined);
    }
    if (isClosed) close();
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
      close();
    },
    cut: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Closing a server removes whatever is at its path. When that is another coordinator's socket, it is put back. */
function closeKeeping(acceptor: NetServer, path: string): void {
  const aside = `${path}.${randomUUID()}`;
  try {
    linkSync(path, aside);
    acceptor.close();
    renameSync(aside, path);
  } catch {
    // Nothing is at the path, or its owner recreates it.
    if (acceptor.listening) acceptor.close();
  }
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
  const identity = fileIdentity(path);
  const connection = await connectionTo(path);
  // A full backlog, or another user's socket.
  if (connection === "open" || connection === "EAGAIN" || connection === "EACCES") return true;
  if (connection === "ENOENT") return false;
  if (connection !== "ECONNREFUSED")
    throw new Error(`the path exists and is not a usable socket (${connection})`);
  // A coordinator that starts at the same time may have replaced the stale socket with its own.
  if (fileIdentity(path) === identity) rmSync(path, { force: true });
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
