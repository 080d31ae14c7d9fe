import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6 } from "node:net";
import type { Socket } from "node:net";
import type { ListenConfig } from "../../common/config/model.js";
import { limitConnections } from "../../common/net/connection-limit.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { nextTurn } from "../../common/async/next-turn.js";
import { UNFRAGMENTED_BYTES, withLength } from "./dns-message.js";
import { DnsResponder } from "./dns-responder.js";
import type { Client, ResponderOptions } from "./dns-responder.js";

/** Of a question; ours have a few dozen. */
const QUESTION_BYTES_MAX = 4_096;
const LENGTH_BYTES = 2;
/** A connection that asks nothing is closed. Milliseconds. */
const IDLE_MS = 10_000;

/** Answers by UDP and by TCP, on the same port. @throws Error when one of them cannot be had. */
export async function serveDns(
  { host, port }: ListenConfig,
  options: ResponderOptions,
): Promise<{ close(): Promise<void> }> {
  const responder = new DnsResponder(options);
  const datagrams = createSocket(isIPv6(host) ? "udp6" : "udp4");
  const respond = async (data: Buffer, client: Client, clientPort: number): Promise<void> => {
    const response = await responder.respond(data, client);
    if (response === null || isClosed) return;
    datagrams.send(response, clientPort, client.address, (error: NodeJS.ErrnoException | null) => {
      // Some systems limit the size of a datagram, macOS to 9,216 bytes. After other errors the client retries.
      if (error?.code === "EMSGSIZE" && client.datagramBytesMax === undefined)
        void respond(data, { ...client, datagramBytesMax: UNFRAGMENTED_BYTES }, clientPort);
    });
  };
  datagrams.on("message", (data, from) => {
    // Nothing can be sent to port 0, and Node throws at whoever tries.
    if (from.port === 0 || data.length > QUESTION_BYTES_MAX) return;
    void respond(data, { address: from.address, isTcp: false }, from.port);
  });
  const sockets = new Set<Socket>();
  // Some end their half as soon as they have asked.
  const streams = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    socket.on("error", () => socket.destroy());
    socket.setTimeout(IDLE_MS, () => socket.destroy());
    void converse(socket, responder).catch(() => socket.destroy());
  });
  limitConnections(streams, { isLoopback: isLoopbackHost(host) });
  let isClosed = false;
  const close = async (): Promise<void> => {
    isClosed = true;
    responder.close();
    for (const socket of sockets) socket.destroy();
    datagrams.close();
    if (streams.listening) await new Promise((resolve) => streams.close(resolve));
  };
  try {
    datagrams.bind(port, host);
    await once(datagrams, "listening");
    streams.listen({ host, port });
    await once(streams, "listening");
  } catch (thrown) {
    await close();
    throw thrown;
  }
  // Such as a network that is down: the next question comes all the same.
  datagrams.on("error", () => undefined);
  return { close };
}

/** Question by question, in order. */
async function converse(socket: Socket, responder: DnsResponder): Promise<void> {
  const client = { address: socket.remoteAddress ?? "", isTcp: true };
  let waiting = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    waiting = Buffer.concat([waiting, chunk as Buffer]);
    while (waiting.length >= LENGTH_BYTES) {
      const length = waiting.readUInt16BE(0);
      if (length > QUESTION_BYTES_MAX) return void socket.destroy();
      if (waiting.length < LENGTH_BYTES + length) break;
      const response = await responder.respond(waiting.subarray(LENGTH_BYTES, LENGTH_BYTES + length), client);
      waiting = waiting.subarray(LENGTH_BYTES + length);
      if (response === null) return void socket.destroy();
      // Who does not read gets no more, and who asks thousands at once keeps no check waiting.
      await new Promise((resolve) => socket.write(withLength(response), resolve));
      await nextTurn();
      if (socket.destroyed) return;
    }
  }
  socket.end();
}
