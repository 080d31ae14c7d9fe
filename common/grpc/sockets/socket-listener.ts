import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { chownSync, chmodSync, linkSync, readFileSync, renameSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import type { Server as NetServer, Socket } from "node:net";
import { dirname } from "node:path";
import { ServerCredentials } from "@grpc/grpc-js";
import type { Server } from "@grpc/grpc-js";
import { ClusterduckError, hasCode, messageOf } from "../../errors.js";
import { probeSocket, removeDeadSockets } from "../../net/dead-sockets.js";
import { trackSockets } from "../../net/server-lifecycle.js";
import { fileIdentity, markNamespace, unmarkNamespace } from "../../net/socket-namespace.js";
import { systemClock } from "../../async/clock.js";
import { untilRoundMs } from "../../async/repeat.js";

export type SocketListener = {
  readonly path: string;
  /** Stops listening and removes the socket file. Open connections stay. */
  close(): void;
  /** The open connections. */
  readonly sockets: ReadonlySet<Socket>;
};

/** A umask, so that the socket is created with mode 0600. */
const OWNER_ONLY_UMASK = 0o177;
const GROUP_MODE = 0o660;
const CHECK_INTERVAL_MS = 5_000;

/**
 * Serves gRPC on a Unix socket that its owner and, optionally, a group can open. A stale socket is replaced. A deleted
 * socket (by a /tmp cleaner, for example) is recreated, or local clients would be guests until a restart.
 * @param paths Creates the directory and returns the candidates. The first one not in use is taken.
 * @param group A group name or id. @throws ClusterduckError LISTEN_FAILED
 */
export async function listenAtSocket(
  server: Server,
  paths: () => readonly string[],
  group: string | null,
): Promise<SocketListener> {
  const gid = group === null ? null : resolveGroupId(group);
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const acceptor = createServer((socket) => injector.injectConnection(socket.on("error", () => undefined)));
  const sockets = trackSockets(acceptor);
  // A failed accept, such as EMFILE, affects only that client.
  acceptor.on("error", () => undefined);
  let path = "";
  /** Identifies the file that `acceptor` is bound to. Null while it is closed. */
  let identity: string | null = null;
  const close = (): void => {
    if (identity === null) return;
    unmarkNamespace(path, identity);
    if (fileIdentity(path) === identity) acceptor.close();
    else closeWithoutUnlink(acceptor, path);
    identity = null;
  };
  const open = async (): Promise<void> => {
    try {
      // Try the previous path first: another installation may be about to recreate its socket at the other.
      const candidates = paths().toSorted((left, right) => Number(right === path) - Number(left === path));
      path = await listenAtFirstFree(acceptor, candidates);
      identity = fileIdentity(path) ?? "";
      markNamespace(path);
      if (gid === null) return;
      chownSync(path, -1, gid);
      chmodSync(path, GROUP_MODE);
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
  // Not awaited: hundreds of stale sockets take a while to check, and do no harm meanwhile.
  void removeDeadSockets(dirname(path)).catch(() => undefined);
  let isClosed = false;
  const recreateIfMissing = async (): Promise<void> => {
    if (identity === null || fileIdentity(path) !== identity) {
      close();
      // A failure is retried at the next check.
      await open().catch(() => undefined);
    }
    if (isClosed) close();
    else timer = schedule();
  };
  const schedule = (): NodeJS.Timeout =>
    setTimeout(() => void recreateIfMissing(), untilRoundMs(systemClock, CHECK_INTERVAL_MS)).unref();
  let timer = schedule();
  return {
    get path() {
      return path;
    },
    close: () => {
      isClosed = true;
      clearTimeout(timer);
      close();
    },
    sockets,
  };
}

/** Closing a server removes whatever is at its path. When that is another coordinator's socket, it is put back. */
function closeWithoutUnlink(acceptor: NetServer, path: string): void {
  const backupPath = `${path}.${randomUUID()}`;
  try {
    linkSync(path, backupPath);
    acceptor.close();
    renameSync(backupPath, path);
  } catch {
    // Nothing is at the path, or its owner recreates it.
    if (acceptor.listening) acceptor.close();
  }
}

async function listenAtFirstFree(acceptor: NetServer, paths: readonly string[]): Promise<string> {
  for (const path of paths) {
    if (await isInUseOrRemoveStale(path)) continue;
    try {
      await listen(acceptor, path);
      return path;
    } catch (thrown) {
      // A process in another network namespace bound it first.
      if (!hasCode(thrown, "EADDRINUSE")) throw thrown;
    }
  }
  throw new Error("another coordinator is listening there");
}

/** Whether a process listens at `path`. Removes a stale socket. */
async function isInUseOrRemoveStale(path: string): Promise<boolean> {
  const identity = fileIdentity(path);
  const connection = await probeSocket(path);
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
  // Node.js creates the socket file synchronously in `listen`, so the umask applies to it.
  const previousUmask = process.umask(OWNER_ONLY_UMASK);
  try {
    acceptor.listen(path);
  } finally {
    process.umask(previousUmask);
  }
  await listening;
}

/** Resolves a group name or number to its ID. @throws ClusterduckError LISTEN_FAILED */
function resolveGroupId(group: string): number {
  if (/^\d{1,10}$/.test(group)) return Number(group);
  const lines = readFileSync("/etc/group", "utf8").split("\n");
  const gid = lines.map((line) => line.split(":")).find(([name]) => name === group)?.[2];
  if (gid !== undefined) return Number(gid);
  throw new ClusterduckError("LISTEN_FAILED", `Group "${group}" is not in /etc/group`, {
    hint: "Set coordinator.control_group to an existing group name or a numeric group ID",
  });
}
