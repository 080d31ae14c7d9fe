import { readFileSync } from "node:fs";
import type { Server, Socket } from "node:net";
import { counted } from "../text/plural.js";

/** Where the system does not tell. */
const OPEN_FILES_MAX = 4_096;
/** Share of the files that a process may open that the connections of one listener take. */
const LISTENER_SHARE = 0.1;
/** Of the one to which all agents come. */
const FLEET_SHARE = 0.55;
/** Share of a listener's connections that one address takes: many agents may stand behind it. */
const ADDRESS_SHARE = 0.25;

type Limits = {
  readonly isForFleet?: boolean;
  /** Told of each that is cut off, in words. */
  readonly onFull?: (message: string) => void;
  /** In all. */
  readonly connectionsMax?: number;
  /** On loopback one address is everybody on this host, or a proxy that many come through. */
  readonly isLoopback?: boolean;
};

/**
 * Bounds what a listener takes, in all and from one address. What it cuts off is cut off before anything is read or reckoned. The
 * rest of the process, such as the socket at which operators come in, always finds a free place.
 */
export function limitConnections(
  server: Server,
  {
    isForFleet = false,
    connectionsMax = Math.floor(openFilesMax() * (isForFleet ? FLEET_SHARE : LISTENER_SHARE)),
    isLoopback = false,
    onFull,
  }: Limits = {},
): void {
  const perAddressMax = isLoopback ? connectionsMax : Math.ceil(connectionsMax * ADDRESS_SHARE);
  const counts = new Map<string, number>();
  let connections = 0;
  const onDrop = (): void =>
    onFull?.(
      `The limit of ${counted(connectionsMax, "connection")} is reached; new connections are rejected`,
    );
  server.maxConnections = connectionsMax;
  server.on("connection", (socket: Socket) => {
    // Node does not count those that were accepted elsewhere.
    if (!server.listening && connections >= connectionsMax) {
      socket.destroy();
      return onDrop();
    }
    connections += 1;
    const from = socket.remoteAddress ?? "";
    const count = (counts.get(from) ?? 0) + 1;
    counts.set(from, count);
    socket.once("close", () => {
      connections -= 1;
      const left = (counts.get(from) ?? 1) - 1;
      if (left === 0) counts.delete(from);
      else counts.set(from, left);
    });
    if (count <= perAddressMax) return;
    socket.destroy();
    onFull?.(
      `${from} has reached the limit of ${counted(perAddressMax, "connection")} per address; its new connections are rejected`,
    );
  });
  server.on("drop", onDrop);
}

function openFilesMax(): number {
  try {
    const [, soft] = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8")) ?? [];
    return Number(soft ?? OPEN_FILES_MAX);
  } catch {
    return OPEN_FILES_MAX;
  }
}
