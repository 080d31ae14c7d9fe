/** The nodes behind the load balancers of the conformance test. */
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { createSecureServer } from "node:http2";
import { createServer as createHttpsServer } from "node:https";
import { createServer as createTcpServer } from "node:net";
import type { Server } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { createSecureContext, createServer as createTlsServer } from "node:tls";
import type { TLSSocket, TlsOptions } from "node:tls";
import { WebSocketServer } from "ws";

import type { JsonObject } from "../../../common/config/json.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import type { NodeSlice } from "../../../coordinator/render/balancer-view.js";
import { checkedTlsOf } from "../../../coordinator/render/node-tls.js";
import { atEnd, temporaryFolder } from "../at-end.js";
import { createAuthority } from "../certificates.js";
import { clusterOf } from "../cluster-config.js";
import { freePort } from "../free-port.js";
import { startGrpcServer } from "../grpc-echo.js";
import { nodeSlice } from "../haproxy-views.js";
import { listenForTest } from "../listening.js";
import { startRedis } from "../redis-server.js";
import type { Site } from "./balancers.js";

/** The request as a node received it. By default, the node returns this as its response body. */
export type EchoedRequest = {
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: readonly string[];
  readonly bodyBytes: number;
  readonly sni: string | false | undefined;
};

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

export async function startSites(t: TestContext) {
  /** Responses other than the default, by URL. */
  const handlers = new Map<string, Handler>();
  const handle: Handler = (request, response) => (handlers.get(request.url ?? "") ?? echo)(request, response);
  const portOf = async (server: Server): Promise<number> => {
    const { address } = await listenForTest(t, server);
    return address.kind === "tcp" ? address.port : 0;
  };
  const nodeOf = async (server: Server) => nodeSlice(`127.0.0.1:${await portOf(server)}`);
  const webNode = () => {
    const server = createServer({ maxHeaderSize: 1_000_000 }, handle);
    server.on("checkContinue", (request, response) => {
      if (!handlers.has(request.url ?? "")) response.writeContinue();
      handle(request, response);
    });
    return nodeOf(server);
  };
  const [first, second] = [await webNode(), await webNode()];

  const upgrading = createServer(handle);
  const webSockets = new WebSocketServer({ noServer: true });
  upgrading.on("upgrade", (request, socket, head) => {
    if (request.headers.upgrade === "websocket")
      webSockets.handleUpgrade(request, socket, head, (each) =>
        each.on("message", (data) => each.send(data)),
      );
    else
      socket.end(
        `HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: ${request.headers.upgrade}\r\n\r\n`,
      );
  });

  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const [a, b] = [authority.issue(["DNS:a.test"]), authority.issue(["DNS:b.test"])];
  const pem = join(await temporaryFolder(t), "a.pem");
  await writeFile(pem, a.cert + a.key);
  /** The handshake fails unless the client sends this name. */
  const requiring = (name: string, { cert, key } = a): TlsOptions => ({
    minVersion: "TLSv1.3",
    SNICallback: (sent, done) =>
      done(null, sent === name ? createSecureContext({ cert, key, ca: authority.ca }) : undefined),
  });
  const httpsPort = (options: TlsOptions) => portOf(createHttpsServer(options, handle));
  const [portA, portB] = [await httpsPort(requiring("a.test")), await httpsPort(requiring("b.test", b))];
  const anyNamePort = await httpsPort({ cert: a.cert, key: a.key });
  const mutualPort = await httpsPort({ ...requiring("a.test"), ca: authority.ca, requestCert: true });
  const tlsTcpPort = await portOf(
    createTlsServer(requiring("a.test"), (socket) =>
      socket.on("error", () => {}).end(`SNI ${sniOf(socket)}`),
    ),
  );
  // With an SNICallback, Node.js loses ALPN whenever TLS 1.3 asks for a second ClientHello.
  const ALPNCallback = ({ servername }) => (servername === "a.test" ? "h2" : undefined);
  const grpcPort = await portOf(
    createSecureServer(
      { cert: a.cert, key: a.key, minVersion: "TLSv1.3", ALPNCallback },
      (request, response) => {
        response.writeHead(200, { "content-type": "application/grpc", "x-large": "x".repeat(12_000) });
        response.end(
          `SNI ${sniOf(request.socket as TLSSocket)}, ${String(request.headers["x-forwarded-proto"])}`,
        );
      },
    ),
  );
  const secure = (host: string, port: number, attributes: NodeAttributes = {}): NodeSlice =>
    nodeSlice(`${host}:${port}`, {
      ip: "127.0.0.1",
      attributes: { ssl: true, ca_file: authority.caFile, ...attributes },
    });
  const afterEnd = createTcpServer({ allowHalfOpen: true }, (socket) =>
    socket.resume().on("end", () => socket.end("response")),
  );
  const refusing = nodeSlice(`127.0.0.1:${await freePort()}`);
  const rpc = nodeSlice(`127.0.0.1:${(await startGrpcServer(t)).port}`);
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  const eitherVersionPort = await portOf(
    createSecureServer({ cert: a.cert, key: a.key, allowHTTP1: true }, (request, response) =>
      response.end(`HTTP/${request.httpVersion[0]}`),
    ),
  );
  /** The request lines that reached the site `anyMethod`. Node's own HTTP server refuses unknown methods. */
  const requestLines: string[] = [];
  const anyMethodNode = () =>
    nodeOf(
      createTcpServer((socket) =>
        socket.once("data", (data) => {
          const [line = ""] = data.toString().split("\r\n");
          requestLines.push(line);
          socket.end(
            line.includes("/abort")
              ? ""
              : "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
          );
        }),
      ),
    );

  const sites = {
    web: { nodes: [first, second] },
    https: { nodes: [first], bind: `ssl crt ${pem}` },
    proxied: { nodes: [first], bind: "accept-proxy" },
    upgrading: { nodes: [await nodeOf(upgrading)] },
    refusing: { nodes: [first, refusing] },
    names: {
      nodes: [secure("a.test", portA), secure("b.test", portB), secure("c.test", await freePort())],
      ...checked({ tls: true }),
    },
    serverName: { nodes: [secure("127.0.0.1", portA)], ...checked({ tls: { server_name: "a.test" } }) },
    otherName: { nodes: [secure("b.test", portA)], ...checked({ url: "https://a.test/health" }) },
    sniAttribute: { nodes: [secure("b.test", portA, { sni: "a.test" })] },
    verifyHost: { nodes: [secure("b.test", portA, { verifyhost: "a.test" })] },
    clientCertificate: { nodes: [secure("a.test", mutualPort, { crt: pem })], ...checked({ tls: true }) },
    wrongName: { nodes: [secure("b.test", anyNamePort)], ...checked({ tls: true }) },
    unverified: { nodes: [secure("b.test", anyNamePort, { verify: "none" })] },
    unverifiedChecks: { nodes: [secure("b.test", anyNamePort)], ...checked({ tls: { skip_verify: true } }) },
    plainChecks: { nodes: [secure("b.test", anyNamePort)] },
    nameless: { nodes: [secure("127.0.0.1", anyNamePort)] },
    mixed: { nodes: [first, secure("a.test", portA)], ...checked({ tls: true }) },
    grpc: { type: "grpc", nodes: [secure("a.test", grpcPort)], bind: "proto h2", ...checked({ tls: true }) },
    tcp: { type: "tcp", nodes: [await nodeOf(afterEnd)] },
    tlsTcp: { type: "tcp", nodes: [secure("a.test", tlsTcpPort)], ...checked({ tls: true }) },
    http2: { nodes: [first], bind: `ssl crt ${pem} alpn h2,http/1.1` },
    onlyHttp2: { nodes: [first], bind: `ssl crt ${pem} proto h2` },
    eitherVersion: { nodes: [secure("a.test", eitherVersionPort, { sni: "a.test" })] },
    nodeAlpn: { nodes: [secure("a.test", eitherVersionPort, { sni: "a.test", alpn: "h2" })] },
    rpc: { type: "grpc", nodes: [rpc, refusing] },
    rpcTls: { type: "grpc", nodes: [rpc], bind: `ssl crt ${pem}` },
    tcpAlpn: { type: "tcp", nodes: [rpc], bind: `ssl crt ${pem} alpn h2` },
    redis: { type: "redis", nodes: [nodeSlice(redis.addr)] },
    tcpRefusing: { type: "tcp", nodes: [first, refusing] },
    anyMethod: { nodes: [await anyMethodNode(), await anyMethodNode()] },
  } satisfies Record<string, Site>;
  return { sites, handlers, requestLines, caFile: authority.caFile };
}

export type Sites = Awaited<ReturnType<typeof startSites>>;

function echo(request: IncomingMessage, response: ServerResponse): void {
  const { url = "", headers, rawHeaders } = request;
  let bodyBytes = 0;
  request.on("data", (chunk: Buffer) => (bodyBytes += chunk.length));
  request.on("end", () => {
    const sni = sniOf(request.socket as TLSSocket);
    response.end(JSON.stringify({ url, headers, rawHeaders, bodyBytes, sni } satisfies EchoedRequest));
  });
}

function sniOf(socket: TLSSocket): EchoedRequest["sni"] {
  return (socket as { servername?: string | false }).servername;
}

/** The TLS settings that the renderers derive from a health check with these options. */
function checked(options: JsonObject): Pick<Site, "checkedTls"> {
  const checkedTls = checkedTlsOf(clusterOf({ name: "" }).checks.map((check) => ({ ...check, options })));
  return checkedTls === undefined ? {} : { checkedTls };
}
