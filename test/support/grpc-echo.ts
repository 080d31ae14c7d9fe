/** A gRPC server that responds with its own port, so that tests can see where a proxy routed a call. */
import type { TestContext } from "node:test";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import type {
  ServerDuplexStream,
  ServerUnaryCall,
  ServiceDefinition,
  sendUnaryData,
  Client,
} from "@grpc/grpc-js";

import { atEnd } from "./at-end.js";

const bytes = {
  requestSerialize: (data: Buffer) => data,
  requestDeserialize: (data: Buffer) => data,
  responseSerialize: (data: Buffer) => data,
  responseDeserialize: (data: Buffer) => data,
};
const SERVICE: ServiceDefinition = {
  ask: { path: "/test.Talk/Ask", requestStream: false, responseStream: false, ...bytes },
  talk: { path: "/test.Talk/Talk", requestStream: true, responseStream: true, ...bytes },
};

export async function startGrpcServer(
  t: TestContext,
): Promise<{ readonly server: Server; readonly port: number }> {
  const server = new Server();
  server.addService(SERVICE, {
    ask: (_call: ServerUnaryCall<Buffer, Buffer>, respond: sendUnaryData<Buffer>) =>
      respond(null, Buffer.from(String(port))),
    talk: (stream: ServerDuplexStream<Buffer, Buffer>) =>
      void stream.on("data", (data: Buffer) => stream.write(Buffer.from(`${port} ${data.toString()}`))),
  });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  atEnd(t, () => server.forceShutdown());
  return { server, port };
}

const CALL_TIMEOUT_MS = 10_000;

/** Makes one unary call and returns the port of the server that handled it. */
export function callForPort(client: Client): Promise<string> {
  const deadline = Date.now() + CALL_TIMEOUT_MS;
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest("/test.Talk/Ask", toBytes, String, "", { deadline }, (error, response) =>
      error === null ? resolve(response ?? "") : reject(error),
    );
  });
}

export function toBytes(text: string): Buffer {
  return Buffer.from(text);
}
