import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, constants } from "node:http2";
import type { ClientHttp2Session, ClientHttp2Stream, IncomingHttpHeaders } from "node:http2";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { gzipSync } from "node:zlib";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import type { ServerDuplexStream, sendUnaryData } from "@grpc/grpc-js";
import { grpcFrame } from "../../test/fuzz/raw-grpc-client.js";
import { silentLogger } from "../logging/logger.js";
import { longTest } from "../../test/support/effort.js";
import { authInterceptor } from "./auth-interceptor.js";
import { BufferLimiter } from "./buffer-limiter.js";

const MIB = 1024 * 1024;
const WHOLE = grpcFrame(Buffer.alloc(MIB));
const HALF = grpcFrame(Buffer.alloc(MIB), 2 * MIB);

const MISBEHAVIOURS: Readonly<Record<string, (from: ClientHttp2Session) => readonly ClientHttp2Stream[]>> = {
  "begins messages and ends none": (from) => times(5, () => send(from, "take", HALF)),
  "sends requests and does not end their calls": (from) => times(5, () => send(from, "take", WHOLE)),
  "sends to a handler that does not read": (from) => [send(from, "talk", ...times(5, () => WHOLE))],
  "reads no responses": (from) => times(5, () => send(from, "give").pause()),
  "lets responses queue up": (from) => times(2, () => send(from, "flood").pause()),
  "leaves calls open that were refused": (from) =>
    times(300, () =>
      from.request({ ...headersOf("take"), "grpc-encoding": "gzip" }).on("error", () => undefined),
    ),
  "opens calls without end": (from) => times(300, () => send(from, "take")),
};

for (const [behaviour, begin] of Object.entries(MISBEHAVIOURS))
  longTest(
    `a client that ${behaviour} has its calls reset, and other clients are not affected`,
    { timeout: 60_000 },
    async (t) => {
      const port = await serve(t, new BufferLimiter(4.5 * MIB));
      const slow = send(session(t, port, "127.0.0.2"), "take", HALF);

      const calls = begin(session(t, port, "127.0.0.1"));

      const code = await Promise.race(
        calls.map((call) => new Promise((resolve) => call.once("error", () => resolve(call.rstCode)))),
      );
      assert.equal(code, constants.NGHTTP2_ENHANCE_YOUR_CALM);
      slow.end(Buffer.alloc(MIB));
      const [headers] = (await once(slow, "trailers")) as [IncomingHttpHeaders];
      assert.equal(headers["grpc-status"], "0");
    },
  );

test(
  "a message that arrives byte by byte is charged for the overhead of its chunks",
  { timeout: 60_000 },
  async (t) => {
    const from = session(t, await serve(t, new BufferLimiter(MIB / 16)), "127.0.0.1");
    const call = send(from, "take", grpcFrame(Buffer.alloc(0), MIB));
    const closed = once(call, "error");

    for (let count = 0; count < 1_000 && !call.destroyed; count++)
      await new Promise((resolve) => call.write("x", resolve));

    await closed;
    assert.equal(call.rstCode, constants.NGHTTP2_ENHANCE_YOUR_CALM);
  },
);

test("a compressed request is refused without being decompressed", async (t) => {
  const from = session(t, await serve(t, new BufferLimiter()), "127.0.0.1");
  const packed = gzipSync(Buffer.alloc(MIB));

  const call = from.request({ ...headersOf("take"), "grpc-encoding": "gzip" }).on("error", () => undefined);
  call.end(grpcFrame(packed, packed.length, 1));

  const [headers] = (await once(call, "response")) as [IncomingHttpHeaders];
  assert.match(decodeURI(String(headers["grpc-message"])), /Compressed requests are not supported/);
});

/**
 * `take` is unary and returns an empty response. The streams read nothing: `give` writes one large response, `flood`
 * three.
 */
async function serve(t: TestContext, limiter: BufferLimiter): Promise<number> {
  const open = { refusalOf: () => null, admit: () => undefined };
  const server = new Server({
    interceptors: [authInterceptor("port", limiter, { ...open, logger: silentLogger, services: [] })],
  });
  const writing = (count: number) => (call: ServerDuplexStream<Buffer, Buffer>) => {
    limiter.onStream(call);
    call.read(0);
    times(count, () => call.write(Buffer.alloc(MIB)));
  };
  const take = (_call: unknown, answer: sendUnaryData<Buffer>): void => answer(null, Buffer.alloc(0));
  const same = (value: Buffer): Buffer => value;
  server.register("/test/take", take, same, same, "unary");
  for (const [name, count] of Object.entries({ talk: 0, give: 1, flood: 3 }))
    server.register(`/test/${name}`, writing(count), same, same, "bidi");
  t.after(() => server.forceShutdown());
  return new Promise((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
}

function session(t: TestContext, port: number, localAddress: string): ClientHttp2Session {
  const made = connect(`http://127.0.0.1:${port}`, { localAddress, maxSessionMemory: 100 } as object);
  t.after(() => made.destroy());
  return made.on("error", () => undefined);
}

function send(from: ClientHttp2Session, method: string, ...frames: readonly Buffer[]): ClientHttp2Stream {
  const call = from.request(headersOf(method)).on("error", () => undefined);
  for (const frame of frames) call.write(frame);
  return call.resume();
}

function headersOf(method: string) {
  return { ":method": "POST", ":path": `/test/${method}`, "content-type": "application/grpc" };
}

function times<Made>(count: number, make: () => Made): readonly Made[] {
  return Array.from({ length: count }, make);
}
