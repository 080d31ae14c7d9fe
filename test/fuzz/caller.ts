/** Calls gRPC methods with whatever bytes it is given, over Node's own HTTP/2. */
import { connect, constants } from "node:http2";
import type { ClientHttp2Session, SecureClientSessionOptions } from "node:http2";
import { setTimeout as delay } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";

/** Protocols by which a connection stays with the coordinator, and by which it goes to a worker. */
export const OFFERS = [["h2"], ["h2", STREAM_PROTOCOL]];

/** Longer than a coordinator takes for any answer that it has at once. */
const PATIENCE_MS = 500;

export class Caller {
  readonly #address: string;
  readonly #tls: SecureClientSessionOptions;
  #session: ClientHttp2Session | null = null;

  constructor(address: string, tls: SecureClientSessionOptions) {
    this.#address = address;
    this.#tls = tls;
  }

  /** Sends the frames one after the other, `betweenMs` apart; resolves when the call is over, or has been for a while. */
  async call(path: string, frames: readonly Uint8Array[], betweenMs = 0): Promise<void> {
    const stream = this.#open().request({
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
    });
    const closed = new Promise<void>((resolve) => stream.once("close", resolve));
    stream.on("error", () => undefined).resume();
    for (const frame of frames) {
      if (stream.destroyed || !stream.writable) break;
      stream.write(frame);
      if (betweenMs > 0) await delay(betweenMs);
    }
    stream.end();
    await Promise.race([closed, delay(PATIENCE_MS)]);
    if (!stream.closed) stream.close(constants.NGHTTP2_CANCEL);
  }

  close(): void {
    this.#session?.destroy();
  }

  #open(): ClientHttp2Session {
    if (this.#session === null || this.#session.destroyed || this.#session.closed) {
      const session = connect(`https://${this.#address}`, {
        // Node's own would offer no other protocol beside HTTP/2.
        createConnection: ({ hostname: host, port }) =>
          connectTls({ host, port: Number(port), ALPNProtocols: ["h2"], ...this.#tls }),
      });
      session.on("error", () => undefined);
      this.#session = session;
    }
    return this.#session;
  }
}

/** A message with what stands before it: whether it is compressed, and its length, which may be another one. */
export function framed(message: Uint8Array, length = message.length, isCompressed = 0): Buffer {
  const frame = Buffer.alloc(5 + message.length, isCompressed);
  frame.writeUInt32BE(length, 1);
  frame.set(message, 5);
  return frame;
}
