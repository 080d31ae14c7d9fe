import { createServer as createTcpServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { createServer } from "node:tls";
import type { TLSSocket } from "node:tls";
import { ServerCredentials } from "@grpc/grpc-js";
import type { Server } from "@grpc/grpc-js";
import type { ListenConfig } from "../../config/schema/values.js";
import { ClusterduckError, messageOf } from "../../errors.js";
import type { Logger } from "../../logging/logger.js";
import { limitConnections } from "../../net/connection-limit.js";
import { peerIpOf } from "../../net/dual-stack.js";
import { listenOnPort, trackSockets } from "../../net/server-lifecycle.js";
import { describeCertificate, parsePeerCertificate } from "../../tls/certificate.js";
import type { Certificate } from "../../tls/certificate.js";
import { offersStream, readClientHello } from "../../tls/client-hello.js";
import { tlsFileLabel, tlsServerOptions } from "../../tls/material.js";
import { watchPeerCertificate } from "../../tls/peer-watch.js";
import type { TlsView } from "../../tls/source.js";
import { peerProblemOf } from "../../tls/problems.js";
import { RefusalLog } from "../refusal-log.js";

export type TlsListener = {
  /** Resolves to the bound port. @throws the listening socket's error */
  listen(at: ListenConfig): Promise<number>;
  /** Serves a connection that another process has accepted. */
  take(socket: Socket): void;
  /** The error for a peer (`address:port`) with a bad certificate; also schedules its disconnect. Null if valid. */
  refusalOf(peer: string): ClusterduckError | null;
  /** Keeps a peer's connection open because it sent a valid token. Its calls without a token are still refused. */
  admit(peer: string): void;
  /** Stops listening. A connection that finishes its handshake later is dropped. */
  close(): void;
  /** The open connections. */
  readonly sockets: ReadonlySet<Socket>;
};

/** Whether to trust a certificate that the CA has not signed. Rechecked while the peer is connected. */
export type VouchCheck = (certificate: CertificateSummary) => boolean;
export type CertificateSummary = Pick<Certificate, "identity" | "fingerprint" | "notBeforeMs" | "notAfterMs">;

/** Takes over connections for agent streams before their TLS handshake. */
export interface StreamOffloader {
  /** Whether it can take connections now. If not, the ClientHello is not inspected. */
  isAccepting(): boolean;
  /** Offers a connection; false leaves it to the listener. @param clientHello The bytes read so far. */
  take(socket: Socket, clientHello: Uint8Array): boolean;
}

export type TlsListenOptions = {
  readonly vouchFor: VouchCheck;
  readonly isForFleet: boolean;
  /** Loads the data that `vouchFor` needs for this certificate, if that is asynchronous. */
  readonly prepareVouch?: (certificate: CertificateSummary) => Promise<void>;
  readonly streams?: StreamOffloader | undefined;
  readonly tls: TlsView;
  readonly logger: Logger;
};

const HANDSHAKE_TIMEOUT_MS = 10_000;
/** The most connections without a valid certificate that may be open and not yet authenticated by a token. */
const UNAUTHENTICATED_MAX = 16;
/** How long such a connection stays open without a call, and after a refused one: its client may have renewed since. */
const CLOSE_AFTER_MS = { idle: 5_000, refused: 500 };
/** After a restart, all agents connect together. Beyond the backlog, their attempts would time out and back off. */
const FLEET_BACKLOG = 10_000;

/**
 * Accepts TLS connections for a gRPC server, because the listener of grpc-js hides handshake errors. A connection with
 * a bad certificate is accepted briefly so that its calls fail with an explanation, which a TLS alert cannot carry.
 */
export function createTlsListener(server: Server, options: TlsListenOptions): TlsListener {
  const { tls, logger, vouchFor, prepareVouch, streams } = options;
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const refusals = new Map<string, Refusal>();
  const refusalLog = new RefusalLog(logger);
  const tlsServer = createServer({
    ...tlsServerOptions(tls.material),
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    ALPNProtocols: ["h2"],
  });

  const tcpServer = createTcpServer();
  const sockets = trackSockets(tcpServer);
  const port = (): number | undefined => (tcpServer.address() as AddressInfo | null)?.port;
  limitConnections(tcpServer, {
    isForFleet: options.isForFleet,
    onFull: (message) => {
      const hint = "If these are agents, raise the open file limit (LimitNOFILE or ulimit -n)";
      refusalLog.warn("full", "grpc.connection_refused", { port: port(), message, hint });
    },
  });

  tcpServer.on("connection", (socket) => {
    if (socket.on("error", () => undefined).destroyed) return;
    if (streams?.isAccepting() !== true) return void tlsServer.emit("connection", socket);
    readClientHello(socket, HANDSHAKE_TIMEOUT_MS, (clientHello) => {
      if (offersStream(clientHello) && streams.take(socket, clientHello)) return void sockets.delete(socket);
      socket.unshift(clientHello);
      tlsServer.emit("connection", socket);
    });
  });

  const logRefusal = (socket: Socket, fields: Readonly<Record<string, unknown>>): void => {
    const from = peerIpOf(socket);
    refusalLog.warn(from, "tls.refused", { from, ...fields, ca: tlsFileLabel(tls.config, "ca") });
  };

  const refuse = (socket: TLSSocket, certificate: Certificate | null): void => {
    const context = { wallMs: tls.wallMs(), expected: "client" } as const;
    const { message, hint } = peerProblemOf(String(socket.authorizationError), certificate, context);
    const error = new ClusterduckError("UNAUTHENTICATED", message, { hint });
    const log = (): void =>
      logRefusal(socket, {
        certificate: certificate === null ? "none" : describeCertificate(certificate),
        error,
      });
    // Joining hosts and clients with a token need no certificate, so that is logged only when a call is refused.
    if (certificate !== null) log();
    const from = peerIpOf(socket);
    const peer = `${from}:${socket.remotePort ?? ""}`;
    const refusal: Refusal = { socket, from, error, log, phase: "idle" };
    enterPhase(refusal, "idle");
    refusals.set(peer, refusal);
    socket.once("close", () => {
      clearTimeout(refusal.timer);
      refusals.delete(peer);
    });
    const unauthenticated = [...refusals.values()].filter(({ phase }) => phase !== "admitted");
    if (unauthenticated.length > UNAUTHENTICATED_MAX) chooseEviction(unauthenticated)?.socket.destroy();
  };

  let isClosed = false;
  const onSecureConnection = async (socket: TLSSocket): Promise<void> => {
    socket.on("error", () => undefined);
    // grpc-js requests the certificate for every call, and Node.js converts it each time. In TLS 1.3 it cannot change.
    const presented = socket.getPeerCertificate(true);
    socket.getPeerCertificate = () => presented;
    // Node.js returns an empty object if there is no certificate.
    const { raw } = presented as { readonly raw?: Buffer };
    const certificate = socket.authorized || raw === undefined ? null : parsePeerCertificate(raw);
    if (certificate !== null && prepareVouch !== undefined) await prepareVouch(certificate);
    // The shutdown has missed this connection, which would keep its peer from the next server on this port.
    if (isClosed) socket.destroy();
    if (socket.destroyed) return;
    const isVouchedFor = certificate !== null && vouchFor(certificate);
    // grpc-js trusts this flag.
    if (isVouchedFor) socket.authorized = true;
    if (socket.authorized) {
      watchPeerCertificate(socket, tls, {
        onEnd: (ended, why) =>
          logger.info("tls.ended", {
            from: peerIpOf(socket),
            certificate: describeCertificate(ended),
            why,
          }),
        ...(isVouchedFor ? { vouchFor } : {}),
      });
    } else refuse(socket, certificate);
    injector.injectConnection(socket);
  };
  tlsServer.on("secureConnection", (socket) => {
    onSecureConnection(socket).catch((thrown: unknown) => {
      // Any peer with any certificate gets this far, so an error must affect only its connection.
      logRefusal(socket, { reason: messageOf(thrown) });
      socket.destroy();
    });
  });
  tlsServer.on("tlsClientError", (error, socket) => {
    logRefusal(socket, { reason: describeHandshakeError(error) });
    // After the handshake timeout, Node.js leaves the connection open.
    socket.destroy();
  });
  const unsubscribe = tls.onChange((material) => tlsServer.setSecureContext(tlsServerOptions(material)));

  return {
    listen: async (at) => {
      const backlog = options.isForFleet ? FLEET_BACKLOG : undefined;
      const bound = await listenOnPort(tcpServer, { host: at.host, port: at.port, backlog });
      tcpServer.on("error", (error) => logger.error("tls.listener_failed", { error }));
      return bound;
    },
    take: (socket) => void tcpServer.emit("connection", socket),
    refusalOf: (peer) => {
      const refusal = refusals.get(peer);
      refusal?.log();
      if (refusal?.phase === "idle") enterPhase(refusal, "refused");
      return refusal?.error ?? null;
    },
    admit: (peer) => {
      const refusal = refusals.get(peer);
      if (refusal !== undefined) enterPhase(refusal, "admitted");
    },
    close: () => {
      isClosed = true;
      unsubscribe();
      tcpServer.close();
    },
    sockets,
  };
}

/** A connection whose certificate was rejected. It stays open briefly, or for good once a token admits it. */
type Refusal = {
  readonly error: ClusterduckError;
  /** The peer's IP address. */
  readonly from: string;
  readonly socket: TLSSocket;
  readonly log: () => void;
  phase: "idle" | "refused" | "admitted";
  timer?: NodeJS.Timeout;
};

function enterPhase(refusal: Refusal, phase: Refusal["phase"]): void {
  refusal.phase = phase;
  clearTimeout(refusal.timer);
  if (phase !== "admitted") refusal.timer = setTimeout(() => refusal.socket.destroy(), CLOSE_AFTER_MS[phase]);
}

/**
 * Chooses the connection to evict: the oldest one of the address that has the most. A flood from one address then
 * cannot lock out a client with a token.
 */
function chooseEviction(unauthenticated: readonly Refusal[]): Refusal | undefined {
  const countOf = (from: string): number => unauthenticated.filter((each) => each.from === from).length;
  const most = Math.max(...unauthenticated.map(({ from }) => countOf(from)));
  return unauthenticated.find(({ from }) => countOf(from) === most);
}

function describeHandshakeError(error: Error): string {
  const { code } = error as NodeJS.ErrnoException;
  if (
    code === "ERR_SSL_HTTP_REQUEST" ||
    code === "ERR_SSL_WRONG_VERSION_NUMBER" ||
    code === "ERR_SSL_PACKET_LENGTH_TOO_LONG"
  )
    return "the client does not use TLS: it has no certificates configured";
  if (code === "ECONNRESET")
    return "the client disconnected during the TLS handshake: it may not trust this server's certificate";
  return messageOf(error);
}
