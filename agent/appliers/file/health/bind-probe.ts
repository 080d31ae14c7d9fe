import { createServer } from "node:net";

import { formatAddress } from "../../../../common/model/address.js";
import type { Endpoint } from "../driver.js";

/*
 * Validators accept a port that another process uses. The reload then fails, and the master does not respond for about two
 * seconds while it tries to bind. So a port that is new in the file is probed first.
 */

/**
 * Tries to listen on each endpoint with a new port, and returns the first error or null. Ports in `current` are skipped
 * even if the address differs, because the proxy itself holds them.
 */
export async function probeNewBinds(
  next: readonly Endpoint[],
  current: readonly Endpoint[],
): Promise<string | null> {
  const ownPorts = new Set(current.map(({ port }) => port));
  for (const endpoint of next) {
    if (ownPorts.has(endpoint.port)) continue;
    const problem = await tryListen(endpoint);
    if (problem !== null) return problem;
  }
  return null;
}

function tryListen({ host, port }: Endpoint): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => {
      const where = formatAddress({ kind: "tcp", host, port });
      if (error.code === "EADDRINUSE") {
        resolve(
          `Cannot bind ${where}: the port is in use by another process; stop that process or choose another port`,
        );
      } else if (error.code === "EADDRNOTAVAIL") {
        resolve(`Cannot bind ${where}: this host has no such address`);
      } else {
        // Other errors are inconclusive: the proxy may be allowed to bind a privileged port that this process may not.
        resolve(null);
      }
    });
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(null)));
  });
}
