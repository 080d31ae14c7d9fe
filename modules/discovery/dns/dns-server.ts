import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6 } from "node:net";
import type { Socket } from "node:net";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { limitConnections } from "../../../common/net/connection-limit.js";
import { bindableHost } from "../../../common/net/dual-stack.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import { closeServer, trackSockets } from "../../../common/net/server-lifecycle.js";
import { nextTurn } from "../../../common/async/next-turn.js";
import { UNFRAGMENTED_BYTES, withLengthPrefix } from "./dns-message.js";
import { DnsResponder } from "./dns-responder.js";
import type { DnsClient, DnsResponderOptions } from "./dns-responder.js";

const QUERY_BYTES_MAX = 4_096;
const LENGTH_BYTES = 2;
const IDLE_TIMEOUT_MS = 10_000;

/** Serves DNS over UDP and TCP on the same port. @throws Error if either cannot be bound. */
export async function serveDns(
  listen: ListenConfig,
  options: DnsResponderOptions,
): Promise<{ close(): Promise<void> }> {
  const [host, port] = [await bindableHost(listen.host), listen.port];
  const responder = new DnsResponder(options);
  const udpSocket = createSocket(isIPv6(host) ? "udp6" : "udp4");
  const respond = async (data: Buffer, client: DnsClient, clientPort: number): Promise<void> => {
    const response = await responder.respond(data, client);
    if (response === null || isClosed) return;
    udpSocket.send(response, clientPort, client.address, (error: NodeJS.ErrnoException | null) => {
      // Some systems limit the size of a datagram, macOS to 9,216 bytes. After other errors the client retries.
      if (error?.code === "EMSGSIZE" && client.datagramBytesMax === undefined)
        void respond(data, { ...client, datagramBytesMax: UNFRAGMENTED_BYTES }, clientPort);
    });
  };
  udpSocket.on("message", (data, from) => {
    // Nothing can be sent to port 0: Node would throw.
    if (from.port === 0 || data.length > QUERY_BYTES_MAX) return;
    void respond(data, { address: from.address, isTcp: false }, from.port);
  });
  // Some clients half-close the connection as soon as they have sent the query.
  const tcpServer = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on("error", () => socket.destroy());
    socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy());
    void serveConnection(socket, responder).catch(() => socket.destroy());
  });
  const sockets = trackSockets(tcpServer);
  limitConnections(tcpServer, { isLoopback: isLoopbackHost(host) });
  let isClosed = false;
  const close = async (): Promise<void> => {
    isClosed = true;
    responder.close();
    udpSocket.close();
    await closeServer(tcpServer, sockets);
  };
  try {
    udpSocket.bind(port, host);
    await once(udpSocket, "listening");
    tcpServer.listen({ host, port });
    await once(tcpServer, "listening");
  } catch (thrown) {
    await close();
    throw thrown;
  }
  // Errors such as a network outage are transient, and the socket keeps receiving.
  udpSocket.on("error", () => undefined);
  return { close };
}

/** Serves the queries of one TCP connection in order. */
async function serveConnection(socket: Socket, responder: DnsResponder): Promise<void> {
  const client = { address: socket.remoteAddress ?? "", isTcp: true };
  let buffered = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    buffered = Buffer.concat([buffered, chunk as Buffer]);
    while (buffered.length >= LENGTH_BYTES) {
      const length = buffered.readUInt16BE(0);
      if (length > QUERY_BYTES_MAX) return void socket.destroy();
      if (buffered.length < LENGTH_BYTES + length) break;
      const response = await responder.respond(
        buffered.subarray(LENGTH_BYTES, LENGTH_BYTES + length),
        client,
      );
      buffered = buffered.subarray(LENGTH_BYTES + length);
      if (response === null) return void socket.destroy();
      // Wait for the write (back pressure), then yield, so that a flood of queries cannot delay health checks.
      await new Promise((resolve) => socket.write(withLengthPrefix(response), resolve));
      await nextTurn();
      if (socket.destroyed) return;
    }
  }
  socket.end();
}
