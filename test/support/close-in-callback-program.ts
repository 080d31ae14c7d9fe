/** Closes connections that have other calls open, each time as soon as one call has its response. */
import { once } from "node:events";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { GrpcConnection } from "../../common/grpc/connection.js";

const CONNECTIONS = 30;

const server = createServer().listen(0, "127.0.0.1");
server.on("stream", (stream, headers) => {
  stream.on("error", () => undefined);
  if (headers[":path"] === "/refused") stream.respond({ ":status": 200 }, { endStream: true });
  if (headers[":path"] === "/answered") {
    stream.respond({ ":status": 200 }, { waitForTrailers: true });
    stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" })).end("response");
  }
});
await once(server, "listening");

for (let at = 0; at < CONNECTIONS; at++) {
  const connection = new GrpcConnection(`127.0.0.1:${(server.address() as AddressInfo).port}`, {});
  const session = await connection.session();
  const open = (path: string) =>
    session
      .request({ ":method": "POST", ":path": path })
      .on("error", () => undefined)
      .resume();
  const finished = at % 2 === 0 ? once(open("/refused"), "response") : once(open("/answered").end(), "end");
  open("/open");
  open("/open");
  await finished;
  connection.close();
  await once(session, "close");
}
server.close();
