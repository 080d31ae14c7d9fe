/**
 * Repeats an exchange of HTTP/2 frames that crashes an unpatched Node.js, and forces a garbage collection after each
 * connection (`--expose-gc`). The argument names the exchange. The frames follow RFC 9113, sections 3.4, 4.1 and 6.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:http2";
import type { ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import { connect as connectSocket, createServer as createSocketServer } from "node:net";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setImmediate as turn } from "node:timers/promises";
import { applyHttp2Workarounds } from "../../common/net/http2-workarounds.js";

const CONNECTIONS = 50;
/** More than the socket buffers hold when the peer does not read. */
const LARGE_BODY = Buffer.alloc(16 * 1024 * 1024);

const [DATA, HEADERS, SETTINGS, GOAWAY, WINDOW_UPDATE] = [0, 1, 4, 7, 8];
const [END_STREAM, END_HEADERS] = [1, 4];
const frame = (type: number, flags: number, stream: number, payload: Buffer): Buffer => {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(type, 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
};
const [name, value] = [Buffer.from("x-name"), Buffer.alloc(90, "v")];
const header = Buffer.concat([Buffer.from([0x40, name.length]), name, Buffer.from([value.length]), value]);
const settings = frame(SETTINGS, 0, 0, Buffer.alloc(0));
const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const [post, http, root, authority] = [0x83, 0x86, 0x84, 0x41];
const requestHeaders = Buffer.from([post, http, root, authority, 1, 0x78]);

applyHttp2Workarounds();
const exchanges = {
  client: prepareClient,
  server: prepareServer,
  clientCloses: () => prepareLateRequest("client"),
  serverCloses: () => prepareLateRequest("server"),
};
const exchange = await exchanges[process.argv[2] as keyof typeof exchanges]();
for (let at = 0; at < CONNECTIONS; at++) {
  await exchange();
  globalThis.gc?.();
}
process.exit(0);

/** The peer's header block has no end. The client destroys its session, as a health check does after a timeout. */
async function prepareClient(): Promise<() => Promise<void>> {
  const status200 = Buffer.from([0x88]);
  const responseFrames = [
    settings,
    frame(HEADERS, 0, 1, Buffer.concat([status200, header])),
    frame(DATA, 0, 1, value),
  ];
  const server = createSocketServer((socket) => {
    socket.on("error", () => undefined);
    socket.once("data", () =>
      socket.write(Buffer.concat(responseFrames), () => setTimeout(() => socket.destroy(), 3)),
    );
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return () =>
    new Promise((resolve) => {
      const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
      setTimeout(() => {
        session.destroy();
        resolve();
      }, 15);
      session.on("error", () => undefined);
      const request = session.request({ ":method": "POST", ":path": "/" });
      request.on("error", () => undefined);
      request.resume();
      request.end("x");
    });
}

/** The peer's header block has no end. The server abandons a response that the peer does not read. */
async function prepareServer(): Promise<() => Promise<void>> {
  const window = Buffer.from([0x7f, 0, 0, 0]);
  const largestWindows = [
    frame(SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), window])),
    frame(WINDOW_UPDATE, 0, 0, window),
  ];
  const requestFrames = Buffer.concat([
    preface,
    ...largestWindows,
    frame(HEADERS, END_HEADERS, 1, requestHeaders),
    frame(HEADERS, END_STREAM, 1, header),
  ]);
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  return async () => {
    const socket = connectSocket((server.address() as AddressInfo).port, "127.0.0.1");
    socket.on("error", () => undefined).pause();
    const connected = once(server, "session") as Promise<[ServerHttp2Session]>;
    const requested = once(server, "stream") as Promise<[ServerHttp2Stream]>;
    socket.write(requestFrames);
    const [[session], [stream]] = await Promise.all([connected, requested]);
    session.on("error", () => undefined);
    stream.on("error", () => undefined);
    stream.respond({ ":status": 200 });
    await turn();
    stream.write(LARGE_BODY);
    await turn();
    stream.destroy();
    await turn();
    // Not once(), which rejects when Node.js 26 reports the reset.
    const ended = new Promise((resolve) => session.once("close", resolve));
    socket.destroy();
    await ended;
    await turn();
  };
}

/** Two more requests arrive after the server has queued its GOAWAY frame, and before that frame is sent. */
async function prepareLateRequest(closer: "client" | "server"): Promise<() => Promise<void>> {
  const request = (stream: number) => frame(HEADERS, END_HEADERS | END_STREAM, stream, requestHeaders);
  const upload = [frame(HEADERS, END_HEADERS, 5, requestHeaders), frame(DATA, END_STREAM, 5, value)];
  const goaway = closer === "client" ? [frame(GOAWAY, 0, 0, Buffer.alloc(8))] : [];
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  return async () => {
    const socket = connectSocket((server.address() as AddressInfo).port, "127.0.0.1").setNoDelay();
    const received = buffer(socket);
    socket.write(Buffer.concat([preface, settings, request(1)]));
    const [stream] = (await once(server, "stream")) as [ServerHttp2Stream];
    await turn();
    socket.write(Buffer.concat([...goaway, request(3), ...upload]));
    if (closer === "server") stream.session?.close();
    await turn();
    stream.respond({ ":status": 200 }, { endStream: true });
    // The server names the first request as the last that it processed, so the client may repeat the others.
    assert.ok((await received).includes(frame(GOAWAY, 0, 0, Buffer.from([0, 0, 0, 1, 0, 0, 0, 0]))));
  };
}
