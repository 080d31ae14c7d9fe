import { X509Certificate } from "node:crypto";
import type { RequestListener, Server as HttpServerOfNode } from "node:http";
import { createServer } from "node:https";
import type { Server } from "node:https";
import type { TLSSocket } from "node:tls";
import { fastify } from "fastify";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

import { ADMIN_GRANT, describeGrant } from "../../../common/auth/roles.js";
import type { TlsConfig } from "../../../common/config/schema/tls.js";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { ClusterduckError, hasCode, messageOf } from "../../../common/errors.js";
import { authorise } from "../../../common/grpc/authorise.js";
import { bearerToken } from "../../../common/grpc/caller.js";
import type { BoundService } from "../../../common/grpc/service.js";
import { limitConnections } from "../../../common/net/connection-limit.js";
import { bindableHost } from "../../../common/net/dual-stack.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import { admitPipelined } from "../../../common/net/pipelining.js";
import { trackSockets } from "../../../common/net/server-lifecycle.js";
import { readCertificate } from "../../../common/tls/certificate.js";
import { assertMayListen } from "../../../common/tls/require-tls.js";
import { tlsServerOptions } from "../../../common/tls/material.js";
import { watchPeerCertificate } from "../../../common/tls/peer-watch.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { identityAs } from "../../../common/tls/identity.js";
import { peerProblemOf } from "../../../common/tls/problems.js";
import type { HttpAuth } from "../access/http-auth.js";
import type { TokenFiles } from "../access/token-files.js";
import type { ControlContext } from "../context.js";
import { addRestApi } from "./api.js";
import type { RestApiOptions } from "./api.js";
import type { Metrics } from "./metrics/metrics.js";
import { loadPublicCertificate } from "./public-certificate.js";
import { addWebUi } from "./web-ui.js";
import { readinessOf } from "./readiness.js";
import { sendProblem } from "./problem-details.js";
import { rejectCrossSiteRequests } from "./cross-site.js";
import { MALFORMED_REQUEST_HANDLERS } from "./malformed-requests.js";

/**
 * If the public certificate and the coordinator's own have different key types, Node offers both, and this order
 * decides which is presented. RSA comes first, because the coordinator's own is never RSA.
 */
const PUBLIC_FIRST = {
  honorCipherOrder: true,
  sigalgs: `${["RSA-PSS", "RSA", "ECDSA"].flatMap((kind) => ["SHA256", "SHA384", "SHA512"].map((hash) => `${kind}+${hash}`)).join(":")}:ed25519`,
};

export type HttpServer = {
  readonly address: string;
  /** The host name in the `http_tls` certificate, if there is one. */
  readonly publicName: string | null;
  readonly close: () => Promise<void>;
};

const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Maximum length of a path parameter. The longest is a Unix socket address. */
const PARAM_CHARS_MAX = 500;

export type HttpServerOptions = Pick<RestApiOptions, "moduleRoutes"> & {
  readonly context: ControlContext;
  readonly metrics: Metrics;
  /** The control service, including authorization and forwarding to the leader. */
  readonly control: BoundService;
  readonly access: HttpAuth;
  readonly tokenFiles: TokenFiles;
  readonly tls: TlsSource | null;
  /** The certificate for browsers. If null, they get the coordinator's own. */
  readonly publicTls: Pick<TlsConfig, "cert" | "key"> | null;
};

/**
 * Serves the web UI, `/api/v1`, `/livez`, `/readyz[?verbose]` and `/metrics`. Loopback uses plain HTTP, so local
 * monitoring needs no certificate. Other addresses use TLS, and `/metrics` then requires a client certificate or a token.
 * @throws ClusterduckError LISTEN_FAILED if the address cannot be bound, or is not loopback and TLS is missing.
 */
export async function startHttpServer(listen: ListenConfig, options: HttpServerOptions): Promise<HttpServer> {
  const { tls, publicTls, context } = options;
  assertMayListen(listen, tls !== null);
  const secure = isLoopbackHost(listen.host) ? null : tls;
  let httpsServer: Server | null = null;
  const certificate =
    secure === null || publicTls === null
      ? null
      : await loadPublicCertificate(publicTls, secure, context.clock);
  const sni = certificate === null ? {} : { SNICallback: certificate.sniCallback, ...PUBLIC_FIRST };
  const fastifyOptions = {
    logger: false,
    forceCloseConnections: true,
    routerOptions: { maxParamLength: PARAM_CHARS_MAX },
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
    ...MALFORMED_REQUEST_HANDLERS,
  } as const;
  const server =
    secure === null
      ? fastify(fastifyOptions)
      : fastify({
          ...fastifyOptions,
          serverFactory: (handler: RequestListener): HttpServerOfNode => {
            httpsServer = createServer({ ...httpsOptions(secure), ...sni }, handler);
            httpsServer.on("secureConnection", (socket) => {
              if (socket.authorized) watchPeerCertificate(socket, secure, { onEnd: () => undefined });
            });
            return httpsServer;
          },
        });
  limitConnections(server.server, { isLoopback: isLoopbackHost(listen.host) });
  // `forceCloseConnections` misses those in their TLS handshake.
  const sockets = trackSockets(server.server);
  server.addHook("preClose", async () => sockets.forEach((socket) => socket.destroy()));
  serializePipelined(server);
  server.setNotFoundHandler((request, reply) => sendProblem(reply, notFoundError(request)));
  rejectCrossSiteRequests(server, options.access, secure !== null);
  addRoutes(server, options, secure);
  await addWebUi(server);
  await server.register(async (scope) => addRestApi(scope, options), { prefix: "/api/v1" });
  const unsubscribe = secure?.onChange((material) =>
    httpsServer?.setSecureContext(tlsServerOptions(material)),
  );
  const close = async (): Promise<void> => {
    unsubscribe?.();
    await server.close();
  };
  try {
    const url = await server.listen({ host: await bindableHost(listen.host), port: listen.port });
    return { address: new URL(url).host, publicName: certificate?.name ?? null, close };
  } catch (thrown) {
    await close();
    const isInUse = hasCode(thrown, "EADDRINUSE");
    throw new ClusterduckError(
      "LISTEN_FAILED",
      `Cannot listen on ${listen.host}:${listen.port} (HTTP): ${isInUse ? "the address is in use" : messageOf(thrown)}`,
      { cause: thrown, hint: "Set another port with `coordinator: {http: HOST:PORT}`" },
    );
  }
}

/** Replaces Fastify's schema compilers, so that it does not load Ajv at every start. Routes validate with protobuf. */
function noSchemas(): never {
  throw new Error("Routes of this server cannot have JSON schemas");
}

/**
 * Delays a pipelined request until its response owns the socket. A queued response gets no `close` event if the
 * connection ends, so its resources would leak.
 */
function serializePipelined(server: FastifyInstance): void {
  server.addHook("onRequest", (request, { raw }, done) => {
    if (!admitPipelined(request.raw, raw)) return;
    if (raw.socket === null)
      raw.once("socket", () => setImmediate(() => request.raw.socket.destroyed || done()));
    else done();
  });
}

function httpsOptions(tls: TlsSource) {
  return {
    ...tlsServerOptions(tls.material),
    requestCert: true,
    // Health probes have no client certificate. `/metrics` checks the certificate itself, and explains a rejection.
    rejectUnauthorized: false,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
  };
}

function addRoutes(
  server: FastifyInstance,
  { context, metrics, tokenFiles }: HttpServerOptions,
  tls: TlsSource | null,
): void {
  server.get("/livez", async (_request, reply) => reply.type("text/plain").send("ok\n"));

  server.get<{ Querystring: { verbose?: string } }>("/readyz", async (request, reply) => {
    const checks = readinessOf(context);
    const isReady = checks.every((check) => check.isOk);
    const lines = checks
      .map((check) => `[${check.isOk ? "+" : "-"}]${check.name}: ${check.detail}\n`)
      .join("");
    const isVerbose = request.query.verbose !== undefined || !isReady;
    return reply
      .code(isReady ? 200 : 503)
      .type("text/plain")
      .send(`${isVerbose ? lines : ""}${isReady ? "ok" : "not ready"}\n`);
  });

  server.get("/metrics", async (request, reply) => {
    if (tls !== null && !authorizeMetrics(request, reply, tls, tokenFiles)) return reply;
    return reply.type(metrics.registry.contentType).send(await metrics.registry.metrics());
  });
}

/** Whether the metrics token or the client certificate grants access to all clusters. If not, sends the error response. */
function authorizeMetrics(
  { raw }: FastifyRequest,
  reply: FastifyReply,
  tls: TlsSource,
  tokenFiles: TokenFiles,
): boolean {
  const token = bearerToken(raw.headers.authorization);
  if (token !== null && tokenFiles.find("metrics", token) !== null) return true;
  const socket = raw.socket as TLSSocket;
  const bytes = (socket.getPeerCertificate() as { readonly raw?: Buffer }).raw;
  const certificate = bytes === undefined ? null : readCertificate(new X509Certificate(bytes));
  if (socket.authorized) {
    const caller =
      certificate && (identityAs(certificate, tls.material.identity.name) ?? certificate.identity);
    const denied = authorise({
      service: "metrics",
      allowedRoles: ["client"],
      isSelfCallable: true,
      caller,
      own: tls.material.identity,
    });
    const { grant = ADMIN_GRANT } = caller ?? {};
    if (denied === null && grant.clusters === null) return true;
    const detail =
      denied?.message ??
      `Permission denied: metrics require access to all clusters, and you are ${describeGrant(grant)}`;
    void reply.code(403).type("text/plain").send(`${detail}\n`);
    return false;
  }
  if (certificate === null && tokenFiles.isConfigured("metrics")) {
    const detail =
      "Metrics require a bearer token from coordinator.metrics_token_file, or a client certificate";
    void reply.code(401).header("www-authenticate", "Bearer").type("text/plain").send(`${detail}\n`);
    return false;
  }
  const { message, hint } = peerProblemOf(String(socket.authorizationError), certificate, {
    wallMs: tls.wallMs(),
    expected: "client",
  });
  void reply.code(401).type("text/plain").send(`${message}\n${hint}\n`);
  return false;
}

function notFoundError({ url }: FastifyRequest): ClusterduckError {
  return new ClusterduckError("NOT_FOUND", `No such path: ${url}`, { hint: "/api/v1/openapi.json" });
}
