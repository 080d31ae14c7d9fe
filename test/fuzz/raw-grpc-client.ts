/** A gRPC client that sends arbitrary bytes, built directly on node:http2. */
import { connect, constants } from "node:http2";
import type { ClientHttp2Session, SecureClientSessionOptions } from "node:http2";
import { setTimeout as delay } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";

/** ALPN offers. The first keeps a connection in the coordinator's main process; the second sends it to a worker. */
export const ALPN_OFFERS = [["h2"], ["h2", STREAM_PROTOCOL]];

/** Longer than a coordinator needs for any response that does not block. */
const RESPONSE_TIMEOUT_MS = 500;

export class RawGrpcClient {
  readonly #address: string;
  readonly #tls: SecureClientSessionOptions;
  #session: ClientHttp2Session | null = null;

  constructor(address: string, tls: SecureClientSessionOptions) {
    this.#address = address;
    this.#tls = tls;
  }

  /** Sends the frames `betweenMs` apart. Resolves when the call ends, or cancels it after a short timeout. */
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
    await Promise.race([closed, delay(RESPONSE_TIMEOUT_MS)]);
    if (!stream.closed) stream.close(constants.NGHTTP2_CANCEL);
  }

  close(): void {
    // GrpcConnection.close() says why this waits.
    setImmediate(() => this.#session?.destroy());
  }

  #open(): ClientHttp2Session {
    if (this.#session === null || this.#session.destroyed || this.#session.closed) {
      const session = connect(`https://${this.#address}`, {
        // The default connection of node:http2 offers only h2 in ALPN.
        createConnection: ({ hostname: host, port }) =>
          connectTls({ host, port: Number(port), ALPNProtocols: ["h2"], ...this.#tls }),
      });
      session.on("error", () => undefined);
      this.#session = session;
    }
    return this.#session;
  }
}

/** Adds the gRPC frame header: the compression flag and the length, which may be deliberately wrong. */
export function grpcFrame(message: Uint8Array, length = message.length, isCompressed = 0): Buffer {
  const frame = Buffer.alloc(5 + message.length, isCompressed);
  frame.writeUInt32BE(length, 1);
  frame.set(message, 5);
  return frame;
}
