/** The conformance cases on protocol negotiation, gRPC, unusual methods and their retries. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTls } from "node:tls";
import type { ConnectionOptions } from "node:tls";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client, credentials } from "@grpc/grpc-js";

import { callForPort } from "../grpc-echo.js";
import { needProgram } from "../needs.js";
import { DIFFERS, distinctOutcomes, forEachMethod } from "./cases.js";
import type { ConformanceCase, ConformanceSetup } from "./cases.js";
import { send, sendRaw } from "./client.js";

export const PROTOCOL_CASES: readonly ConformanceCase[] = [
  ["ALPN on an HTTP bind with `ssl` but without `alpn`", DIFFERS, ({ ports }) => selected(ports.https)],
  ["ALPN with alpn h2,http/1.1", "h2", ({ ports }) => selected(ports.http2)],
  [
    "ALPN for a client without HTTP/2",
    "http/1.1",
    ({ ports }) => selected(ports.http2, { ALPNProtocols: ["http/1.1"] }),
  ],
  ["ALPN with proto h2", "h2", ({ ports }) => selected(ports.onlyHttp2)],
  ["ALPN on a gRPC frontend", "h2", ({ ports }) => selected(ports.rpcTls)],
  ["ALPN in TCP mode", "h2", ({ ports }) => selected(ports.tcpAlpn)],
  [
    "In TCP mode, a client offers only protocols that `alpn` does not list",
    DIFFERS,
    ({ ports }) =>
      selected(ports.tcpAlpn, { ALPNProtocols: ["mqtt"] }).then(
        () => "passes",
        () => "fails",
      ),
  ],
  ["Client with only TLS 1.2", "h2", ({ ports }) => selected(ports.http2, { maxVersion: "TLSv1.2" })],
  ["Client with only TLS 1.3", "h2", ({ ports }) => selected(ports.http2, { minVersion: "TLSv1.3" })],
  ["HTTP/2 without TLS on an HTTP bind without `proto h2`", DIFFERS, priorKnowledge],
  [
    "TLS to an HTTP node that offers HTTP/2",
    "HTTP/1",
    async ({ ports }) => (await send(ports.eitherVersion)).body,
  ],
  [
    "`alpn: h2` on a node of an HTTP cluster",
    DIFFERS,
    async ({ ports }) => (await send(ports.nodeAlpn)).body,
  ],
  ["grpcio without TLS, with TLS, and in TCP mode", "OK UNIMPLEMENTED\n".repeat(3), strictGrpcCalls],

  [
    "Unusual methods",
    "passes",
    delivered("/", "OPTIONS", "LIST", "BAN", "PURGE", "QUERY", "PROPFIND", "VERSION-CONTROL", "MY_METHOD"),
  ],
  ["Method with digits or lower-case letters", DIFFERS, delivered("/", "list", "LIST2")],
  [
    "`QUERY` without `Content-Type`, which RFC 10008 requires",
    DIFFERS,
    async ({ ports }) => {
      const { status } = await send(ports.anyMethod, { method: "QUERY" });
      return status === 200 ? "passes" : String(status);
    },
  ],
  ["`TRACE`", DIFFERS, delivered("/", "TRACE")],
  ["`OPTIONS *`", DIFFERS, delivered("*", "OPTIONS")],

  ["Deliveries of a write that the node aborts", "1", abortedWrites()],
  [
    "Deliveries of an aborted write with an Upgrade offer",
    "1",
    abortedWrites({ connection: "Upgrade", upgrade: "TLS/1.2" }),
  ],
  ["Deliveries of an aborted write that accepts events", "1", abortedWrites({ accept: "text/event-stream" })],
  ["gRPC call to a node that refuses connections", "retried", refusedGrpcCalls],
  [
    "TCP connection to a node that refuses connections",
    "200",
    async ({ ports }) =>
      (await distinctOutcomes(async () => String((await send(ports.tcpRefusing)).status))).join(),
  ],
];

/** The protocol that the TLS handshake selects. */
async function selected(port: number, options: ConnectionOptions = {}): Promise<string> {
  const socket = connectTls({
    host: "127.0.0.1",
    port,
    rejectUnauthorized: false,
    ALPNProtocols: ["h2", "http/1.1"],
    ...options,
  });
  await once(socket, "secureConnect");
  const protocol = socket.alpnProtocol || "none";
  socket.destroy();
  return protocol;
}

function priorKnowledge({ ports }: ConformanceSetup): Promise<string> {
  const session = connectHttp2(`http://127.0.0.1:${ports.web}`).on("error", () => {});
  return once(session.request(), "response")
    .then(
      () => "passes",
      () => "fails",
    )
    .finally(() => session.destroy());
}

async function strictGrpcCalls({ ports, caFile }: ConformanceSetup): Promise<string> {
  const script = fileURLToPath(new URL("./grpc-call.py", import.meta.url));
  const args = [script, caFile, ports.rpc, ports.rpcTls, ports.tcpAlpn].map(String);
  return (await promisify(execFile)(needProgram("grpcio"), args)).stdout;
}

function delivered(target: string, ...methods: readonly string[]) {
  return forEachMethod(methods, async (method, { ports, requestLines }) => {
    const line = `${method} ${target} HTTP/1.1`;
    const { status } = await sendRaw(
      ports.anyMethod,
      line,
      "Host: shop",
      "Content-Type: text/plain",
      "Connection: close",
    );
    return status === 200 && requestLines.at(-1) === line ? "passes" : String(status);
  });
}

function abortedWrites(headers: Readonly<Record<string, string>> = {}) {
  return forEachMethod(
    ["POST", "PUT", "PATCH", "DELETE", "LOCK", "MOVE", "BAN"],
    async (method, { ports, requestLines }) => {
      const before = requestLines.length;
      await send(ports.anyMethod, { method, path: "/abort", headers });
      return String(requestLines.length - before);
    },
  );
}

async function refusedGrpcCalls({ ports }: ConformanceSetup): Promise<string> {
  const client = new Client(`127.0.0.1:${ports.rpc}`, credentials.createInsecure(), {
    "grpc.enable_retries": 0,
  });
  const outcomes = await distinctOutcomes(() => callForPort(client).then(() => "retried", String));
  client.close();
  return outcomes.join();
}
