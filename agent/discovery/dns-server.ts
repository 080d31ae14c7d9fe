import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6 } from "node:net";
import type { Socket } from "node:net";
import { decode, encode } from "dns-packet";
import type { DecodedPacket } from "dns-packet";
import type { ListenConfig } from "../../common/config/model.js";
import { limitConnections } from "../../common/net/connection-limit.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { nextTurn } from "../../common/next-turn.js";
import { TCP_BYTES_MAX, answerTo, bytesFor, encodeWithin, failed, malformed } from "./dns-answers.js";
import type { Around } from "./dns-answers.js";

/** Of a question; ours have a few dozen. */
const QUESTION_BYTES_MAX = 4_096;
const LENGTH_BYTES = 2;
const HEADER_BYTES = 12;
/** In its third byte. */
const RESPONSE_BIT = 0x80;
/** A connection that asks nothing is closed. Milliseconds. */
const IDLE_MS = 10_000;

/** Answers by UDP and by TCP, on the same port. @throws Error when one of them cannot be had. */
export async function serveDns(
  { host, port }: ListenConfig,
  around: Around,
): Promise<{ close(): Promise<void> }> {
  const datagrams = createSocket(isIPv6(host) ? "udp6" : "udp4");
  datagrams.on("message", (data, from) => {
    // Nothing can be sent to port 0, and Node throws at whoever tries.
    if (from.port === 0 || data.length > QUESTION_BYTES_MAX) return;
    void answer(data, around, bytesFor).then((response) => {
      if (response === null || isClosed) return;
      // Whoever has gone meanwhile needs no answer.
      datagrams.send(response, from.port, from.address, () => undefined);
    });
  });
  const sockets = new Set<Socket>();
  // Some end their half as soon as they have asked.
  const streams = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    socket.on("error", () => socket.destroy());
    socket.setTimeout(IDLE_MS, () => socket.destroy());
    void converse(socket, around).catch(() => socket.destroy());
  });
  limitConnections(streams, { isLoopback: isLoopbackHost(host) });
  let isClosed = false;
  const close = async (): Promise<void> => {
    isClosed = true;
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
async function converse(socket: Socket, around: Around): Promise<void> {
  let waiting = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    waiting = Buffer.concat([waiting, chunk as Buffer]);
    while (waiting.length >= LENGTH_BYTES) {
      const length = waiting.readUInt16BE(0);
      if (length > QUESTION_BYTES_MAX) return void socket.destroy();
      if (waiting.length < LENGTH_BYTES + length) break;
      const response = await answer(
        waiting.subarray(LENGTH_BYTES, LENGTH_BYTES + length),
        around,
        () => TCP_BYTES_MAX,
      );
      waiting = waiting.subarray(LENGTH_BYTES + length);
      if (response === null) return void socket.destroy();
      const head = Buffer.alloc(LENGTH_BYTES);
      head.writeUInt16BE(response.length);
      // Who does not read gets no more, and who asks thousands at once keeps no check waiting.
      await new Promise((resolve) => socket.write(Buffer.concat([head, response]), resolve));
      await nextTurn();
      if (socket.destroyed) return;
    }
  }
  socket.end();
}

/** Null: it is no question. */
async function answer(
  data: Buffer,
  around: Around,
  bytesMax: (query: DecodedPacket) => number,
): Promise<Buffer | null> {
  const isQuestion = data.length >= HEADER_BYTES && (data.readUInt8(2) & RESPONSE_BIT) === 0;
  if (!isQuestion) return null;
  let query: DecodedPacket;
  try {
    query = decode(data);
  } catch {
    return encode(malformed(data.readUInt16BE(0)));
  }
  try {
    const bytes = bytesMax(query);
    return encodeWithin(await answerTo(query, around, bytes), bytes);
  } catch {
    // Questions and nodes' addresses are others' words: neither ends the agent.
    return encode(failed(query));
  }
}
