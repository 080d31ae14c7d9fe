/**
 * Keeps logins from piling up on a server that delays its denials. MySQL's `connection_control` plugin adds a second
 * for each denied login, and holds a connection slot meanwhile, even after the client has left.
 */
import type { Socket } from "node:net";
import type { Clock } from "../../../common/async/clock.js";

type Logins = {
  /** When to give up on each login that has no response yet, on the monotonic clock. */
  readonly deadlines: Map<Socket, number>;
  /** How long the latest login took, or was awaited. */
  lastMs: number;
};

/** A login is awaited for twice as long as the last one took, and this much. */
const PATIENCE_MS = 5_000;
/** A slower denial is the server's policy rather than its load. */
const DELAYED_MS = 3_000;
/** Ends a login that waits for a host that is gone: Node.js then sends ten probes, one per second. */
const KEEP_ALIVE_MS = 1_000;

/** By server. Shared, because probes and reloads create new checks. */
const servers = new Map<string, Logins>();

/** Call when a login has been sent. Returns the function to call when it has a response, or its connection closes. */
export function trackLogin(key: string, socket: Socket, clock: Clock): () => void {
  const logins: Logins = servers.get(key) ?? { deadlines: new Map(), lastMs: 0 };
  const startedAtMs = clock.monotonicMs();
  servers.set(key, logins);
  logins.deadlines.set(socket, startedAtMs + 2 * logins.lastMs + PATIENCE_MS);
  socket.setKeepAlive(true, KEEP_ALIVE_MS);
  return () => {
    logins.deadlines.delete(socket);
    logins.lastMs = clock.monotonicMs() - startedAtMs;
    if (logins.deadlines.size === 0 && logins.lastMs < DELAYED_MS) servers.delete(key);
  };
}

/** Whether the server still owes the response to a login. Closes the connections of those that are overdue. */
export function awaitsLogin(key: string, clock: Clock): boolean {
  let isWaiting = false;
  for (const [socket, deadlineMs] of servers.get(key)?.deadlines ?? [])
    if (clock.monotonicMs() < deadlineMs) isWaiting = true;
    else socket.destroy();
  return isWaiting;
}

export function delaysLogins(key: string): boolean {
  return (servers.get(key)?.lastMs ?? 0) >= DELAYED_MS;
}
