import { once } from "node:events";
import type { Server, Socket } from "node:net";
import type { TestContext } from "node:test";

import type { Address } from "../../common/model/address.js";
import { atEnd } from "./at-end.js";

/** A test's own server, which listens on loopback or on a Unix socket until the test ends. */
export type ListeningServer = {
  readonly address: Address;
  /** Connections open now. */
  readonly sockets: ReadonlySet<Socket>;
  /** Connections accepted so far. */
  readonly connections: () => number;
};

/** Makes a server listen on a port (0 for any) or a socket path, and destroys its connections when the test ends. */
export async function listenForTest(
  t: Pick<TestContext, "after">,
  server: Server,
  portOrPath: number | string = 0,
): Promise<ListeningServer> {
  const sockets = new Set<Socket>();
  let connections = 0;
  server.on("connection", (socket: Socket) => {
    connections++;
    sockets.add(socket);
    // Health checks are expected to reset connections.
    socket.on("error", () => undefined).on("close", () => sockets.delete(socket));
  });
  if (typeof portOrPath === "string") server.listen(portOrPath);
  else server.listen(portOrPath, "127.0.0.1");
  await once(server, "listening");
  atEnd(t, () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const bound = server.address();
  const address: Address =
    typeof bound === "string" || bound === null
      ? { kind: "unix", path: String(bound) }
      : { kind: "tcp", host: "127.0.0.1", port: bound.port };
  return { address, sockets, connections: () => connections };
}
