/** Fuzzes the gRPC and Raft ports below the message level, with corrupted HTTP/2 frames and TLS records. */
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import type { OpenInterface } from "../fuzz-interface.js";
import { grpcFrame, ALPN_OFFERS } from "../raw-grpc-client.js";
import { mangled } from "../mangle.js";

/** How long a connection stays open if the server does not close it. */
const LINGER_MS = 30;

export const openRaw: OpenInterface = async (target) => {
  const certificate = await target.certificate("client", "fuzz");
  const call = await recordedCall();
  const hello = Buffer.from(`16030100c8010000c40303${"ab".repeat(200)}`, "hex");
  const addresses = target.members.flatMap(({ grpc, raft }) => [grpc, raft]);
  return {
    name: "bytes",
    converse: async (chance) => {
      const port = Number(chance.pick(addresses).split(":")[1]);
      const isEncrypted = !chance.oneIn(4);
      const socket = isEncrypted
        ? connectTls({ ...certificate, host: "127.0.0.1", port, ALPNProtocols: chance.pick(ALPN_OFFERS) })
        : connectTcp({ host: "127.0.0.1", port });
      await sendRawBytes(socket, mangled(isEncrypted ? call : hello, chance, [call, hello]));
    },
    close: () => undefined,
  };
};

/** Writes the bytes, collects the response for a short time, and closes the socket. */
export async function sendRawBytes(socket: Socket, bytes: Uint8Array): Promise<Buffer> {
  const response: Buffer[] = [];
  const closed = new Promise((resolve) => socket.on("close", resolve));
  socket.on("error", () => undefined).on("data", (chunk: Buffer) => response.push(chunk));
  socket.write(bytes);
  await Promise.race([closed, delay(LINGER_MS)]);
  socket.destroy();
  return Buffer.concat(response);
}

/** Records the first bytes that a gRPC client sends: preface, settings, headers and a message. */
async function recordedCall(): Promise<Buffer> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const session = connectHttp2(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  session.on("error", () => undefined);
  const path = "/clusterduck.v1.ControlService/GetStatus";
  const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
  session
    .request(headers)
    .on("error", () => undefined)
    .end(grpcFrame(Buffer.alloc(0)));
  const [socket] = (await once(server, "connection")) as [Socket];
  const received: Buffer[] = [];
  socket.on("error", () => undefined).on("data", (bytes: Buffer) => received.push(bytes));
  await delay(200);
  session.destroy();
  socket.destroy();
  server.close();
  return Buffer.concat(received);
}
