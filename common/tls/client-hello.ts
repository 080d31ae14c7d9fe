/** The first words of a TLS connection, which are not encrypted. Source: RFC 8446, sections 4.1.2 and 5.1; RFC 7301. */
import type { Socket } from "node:net";
import { systemClock } from "../async/clock.js";

/** Offered by ALPN beside `h2`, and never chosen: this connection is for an agent's stream and nothing else. */
export const STREAM_PROTOCOL = "clusterduck-stream";

const HANDSHAKE = 22;
const HEADER_BYTES = 5;
const RECORD_BYTES_MAX = 16_384;

/**
 * Reads the first record, after which a client waits for the server; of what is no TLS, whatever comes first. The socket is paused
 * then. One that takes longer than `timeoutMs` is broken off.
 */
export function readClientHello(socket: Socket, timeoutMs: number, onRead: (bytes: Buffer) => void): void {
  const cancel = systemClock.deadline(timeoutMs, () => socket.destroy());
  let bytes = Buffer.alloc(0);
  const onData = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    const isWhole =
      bytes.length >= HEADER_BYTES &&
      bytes.length >= HEADER_BYTES + Math.min(RECORD_BYTES_MAX, bytes.readUInt16BE(3));
    if (bytes[0] === HANDSHAKE && !isWhole) return;
    cancel();
    socket.off("data", onData).pause();
    onRead(bytes);
  };
  socket.on("data", onData).once("close", cancel);
}

/** It decides where a connection is served, and nothing about what it may: so the name is merely looked for, after its length. */
export function offersStream(clientHello: Buffer): boolean {
  return clientHello.includes(String.fromCharCode(STREAM_PROTOCOL.length) + STREAM_PROTOCOL);
}
