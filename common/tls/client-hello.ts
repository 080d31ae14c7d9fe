/** Inspects the unencrypted ClientHello of a TLS connection. Source: RFC 8446, sections 4.1.2 and 5.1; RFC 7301. */
import type { Socket } from "node:net";
import { systemClock } from "../async/clock.js";

/** An ALPN name that marks a connection for an agent stream. It is offered next to `h2` and never selected. */
export const STREAM_PROTOCOL = "clusterduck-stream";

const HANDSHAKE = 22;
const HEADER_BYTES = 5;
const RECORD_BYTES_MAX = 16_384;

/** Reads the first TLS record (or the first chunk of other data) and pauses the socket. Closes it on timeout. */
export function readClientHello(socket: Socket, timeoutMs: number, onRead: (bytes: Buffer) => void): void {
  const cancel = systemClock.deadline(timeoutMs, () => socket.destroy());
  let bytes = Buffer.alloc(0);
  const onData = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    const isComplete =
      bytes.length >= HEADER_BYTES &&
      bytes.length >= HEADER_BYTES + Math.min(RECORD_BYTES_MAX, bytes.readUInt16BE(3));
    if (bytes[0] === HANDSHAKE && !isComplete) return;
    cancel();
    socket.off("data", onData).pause();
    onRead(bytes);
  };
  socket.on("data", onData).once("close", cancel);
}

/** Whether it offers `STREAM_PROTOCOL`. A substring search is enough: this only routes, and grants no permission. */
export function offersStream(clientHello: Buffer): boolean {
  return clientHello.includes(String.fromCharCode(STREAM_PROTOCOL.length) + STREAM_PROTOCOL);
}
