import type { Server } from "node:http";

/** Stops listening, and closes all connections without waiting for their responses. */
export function closeHttpServer(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()).closeAllConnections());
}
