import { once } from "node:events";
import type { AddressInfo, ListenOptions, Server, Socket } from "node:net";
import { bindableHost } from "./dual-stack.js";

/** Resolves to the port on which the server listens. @throws the system's error, such as EADDRINUSE. */
export async function listenOnPort(server: Server, options: ListenOptions): Promise<number> {
  const host = options.host && (await bindableHost(options.host));
  await once(server.listen({ ...options, host }), "listening");
  return (server.address() as AddressInfo).port;
}

/** Keeps `sockets` filled with the server's open connections. With TLS, that includes unfinished handshakes. */
export function trackSockets(server: Server, sockets = new Set<Socket>()): Set<Socket> {
  server.on("connection", (socket) => sockets.add(socket.once("close", () => sockets.delete(socket))));
  return sockets;
}

/** Closes the server and its `sockets`. An HTTP server knows its sockets itself. Idempotent. */
export function closeServer(
  server: Server & { closeAllConnections?(): void },
  sockets: Iterable<{ destroy(): void }> = [],
): Promise<void> {
  server.closeAllConnections?.();
  for (const socket of sockets) socket.destroy();
  return new Promise((resolve) => server.close(() => resolve()));
}
