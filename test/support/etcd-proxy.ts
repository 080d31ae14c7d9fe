import { once } from "node:events";
import { connect, createServer } from "node:http2";
import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";

type FaultyProxy = {
  address: string;
  /** The error with which to reject a transaction or a compaction, given its path and body. Null passes it on. */
  errorFor: (request: string) => string | null;
};

/** Passes gRPC calls on to etcd, and injects the errors that a test cannot make etcd return. */
export async function faultyProxy(t: TestContext, endpoint: string): Promise<FaultyProxy> {
  const upstream = connect(`http://${endpoint}`).on("error", () => undefined);
  const proxy: FaultyProxy = { address: "", errorFor: () => null };
  const forward = async (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<void> => {
    const path = headers[":path"] ?? "";
    stream.on("error", () => undefined);
    const body = /(Txn|Compact)$/.test(path) ? await buffer(stream).catch(() => null) : null;
    if (stream.destroyed || upstream.destroyed) return;
    const message = body && proxy.errorFor(`${path} ${body.toString()}`);
    if (message !== null) {
      const error = { "grpc-status": "2", "grpc-message": message };
      stream.respond({ "content-type": "application/grpc", ...error }, { endStream: true });
      return;
    }
    const call = upstream.request(headers).on("error", () => stream.destroy());
    let trailers = {};
    call.on("trailers", (received) => (trailers = received));
    call.on("response", (response) => {
      if (stream.destroyed) return;
      const endStream = "grpc-status" in response;
      stream.respond(response, { endStream, waitForTrailers: !endStream });
      if (!endStream) call.pipe(stream);
    });
    stream.on("wantTrailers", () => stream.sendTrailers(trailers)).on("close", () => call.destroy());
    if (body === null) stream.pipe(call);
    else call.end(body);
  };
  const server = createServer().on("stream", (stream, headers) => void forward(stream, headers));
  await once(server.listen(0, "127.0.0.1"), "listening");
  proxy.address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  atEnd(t, () => {
    upstream.destroy();
    server.close();
  });
  return proxy;
}
