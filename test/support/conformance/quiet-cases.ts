/** The conformance cases on streams that carry no data for longer than the response timeout. */
import { once } from "node:events";
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from "node:http";
import { connect } from "node:net";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { Client, credentials } from "@grpc/grpc-js";

import { toBytes } from "../grpc-echo.js";
import { until } from "../until.js";
import { DIFFERS, silentNode } from "./cases.js";
import type { ConformanceCase, ConformanceSetup } from "./cases.js";
import { exchange, openRequest } from "./client.js";

/** Opens a stream. The result makes the node send again, and returns what the client then receives. */
type Open = (setup: ConformanceSetup) => Promise<() => Promise<string>>;

export const QUIET_CASES: readonly ConformanceCase[] = [
  [
    "Quiet gRPC stream, server-sent events, Redis subscription and TCP connection",
    "grpc, events, redis, response",
    async (setup) => {
      const streams = await Promise.all(
        [grpcStream, serverSentEvents, subscription, tcpConnection].map((open) => open(setup)),
      );
      await silentNode(setup);
      await silentNode(setup);
      return (await Promise.all(streams.map((resume) => resume()))).join(", ");
    },
  ],
  [
    "A response pauses, without `Accept: text/event-stream` in the request",
    DIFFERS,
    async (setup) => {
      // On a busy machine, the first part itself can exceed the short timeout.
      const { response } = await until(async () => {
        const stream = await openResponse(setup, setup.impatient.web, {});
        return stream.response.statusCode === 200 && stream;
      }, "the start of a response");
      return text(response).then(
        () => "completed",
        () => "closed",
      );
    },
  ],
];

const grpcStream: Open = async ({ impatient }) => {
  const client = new Client(`127.0.0.1:${impatient.rpc}`, credentials.createInsecure());
  const stream = client.makeBidiStreamRequest("/test.Talk/Talk", toBytes, String);
  stream.write("first");
  await once(stream, "data");
  const next = nextWord(stream);
  return () => {
    stream.write("grpc");
    return next.finally(() => {
      stream.cancel();
      client.close();
    });
  };
};

const serverSentEvents: Open = async (setup) => {
  const { response, node } = await openResponse(setup, setup.impatient.webSockets, {
    accept: "application/json, text/event-stream",
  });
  await once(response, "data");
  const next = nextWord(response);
  return () => {
    node?.end("data: events\n\n");
    return next;
  };
};

const subscription: Open = async ({ impatient }) => {
  const socket = connect(impatient.redis, "127.0.0.1");
  socket.write("SUBSCRIBE news\r\n");
  await once(socket, "data");
  const next = nextWord(socket);
  return async () => {
    await exchange(impatient.redis, "PUBLISH news redis\r\nQUIT\r\n");
    return next.finally(() => socket.destroy());
  };
};

const tcpConnection: Open = async ({ impatient }) => {
  const socket = connect(impatient.tcp, "127.0.0.1");
  await once(socket, "connect");
  const next = nextWord(socket);
  return () => {
    socket.end("request");
    return next;
  };
};

async function openResponse({ handlers }: ConformanceSetup, port: number, headers: OutgoingHttpHeaders) {
  const responses: ServerResponse[] = [];
  handlers.set("/quiet", (_, response) => {
    responses.push(response);
    response.writeHead(200, { "content-type": "text/event-stream" }).write("data: first\n\n");
  });
  const [response] = (await once(openRequest(port, { path: "/quiet", headers }).end(), "response")) as [
    IncomingMessage,
  ];
  return { response, node: responses[0] };
}

/** The last word of the next data, or "closed". */
function nextWord(stream: Readable): Promise<string> {
  return new Promise((resolve) => {
    stream.once("data", (data) => resolve(String(data).trim().split(/\s/).at(-1) ?? ""));
    for (const event of ["error", "close"]) stream.on(event, () => resolve("closed"));
  });
}
