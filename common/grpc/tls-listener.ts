import { once } from "node:events";
import { createServer as createTcpServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { createServer } from "node:tls";
import type { TLSSocket } from "node:tls";
import { ServerCredentials } from "@grpc/grpc-js";
import type { Server } from "@grpc/grpc-js";
import type { ListenConfig } from "../config/model.js";
import { ClusterduckError, messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { limitConnections } from "../net/connection-limit.js";
import { describeCertificate, shownCertificate } from "../tls/certificate.js";
import type { Certificate } from "../tls/certificate.js";
import { offersStream, readClientHello } from "../tls/client-hello.js";
import { nameOf, serverOptions } from "../tls/material.js";
import { endWithCertificate } from "../tls/peer-watch.js";
import type { TlsView } from "../tls/source.js";
import { complaintOfPeer } from "../tls/words.js";
import { RefusalLog } from "./refusals.js";

export type TlsListener = {
  /** Resolves with the port that port 0 became. @throws the listening socket's error */
  listen(at: ListenConfig): Promise<number>;
  /** A connection that was accepted elsewhere. */
  take(socket: Socket): void;
  /** Why nothing may be done over this connection, which then ends; null: its certificate is good. Peers are named as grpc-js does. */
  refusalOf(peer: string): ClusterduckError | null;
  /** A connection without a good certificate stays, for calls with a token; all others are refused on it as before. */
  admit(peer: string): void;
  /** Takes no new connections; those that there are stay. */
  close(): void;
  /** Breaks off those that there are. */
  cut(): void;
};

/** Whether somebody is who a certificate says, though no authority has signed it. Asked again as long as it is connected. */
export type Vouch = (certificate: Vouched) => boolean;
export type Vouched = Pick<Certificate, "identity" | "fingerprint" | "notBeforeMs" | "notAfterMs">;

/** Serves connections that are for an agent's stream, from their handshake on. */
export interface StreamTaker {
  /** Whether it is worth finding out what a connection is for. */
  isWilling(): boolean;
  /** False: it leaves it to the listener. @param clientHello All that was read of it. */
  take(socket: Socket, clientHello: Uint8Array): boolean;
}

export type TlsListenOptions = {
  readonly vouchFor: Vouch;
  readonly isForFleet: boolean;
  /** Resolves when `vouchFor` can tell. Left out: it always can. */
  readonly inquire?: (certificate: Vouched) => Promise<void>;
  readonly streams?: StreamTaker | undefined;
  readonly tls: TlsView;
  readonly logger: Logger;
};

/** A caller that takes longer to shake hands, milliseconds, is gone or means no good. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
/** Strangers that may show a token, or hear why they are refused, at one time. */
const REFUSED_MAX = 16;
/** How long a stranger may take to ask and to hear it, milliseconds. */
const REFUSED_MS = 5_000;
/** How long after it was told, milliseconds: a new connection may have a better certificate. */
const TOLD_MS = 500;

/**
 * Takes TLS connections for a gRPC server. The listener is ours rather than grpc-js's, which swallows what goes
 * wrong in a handshake. A connection with a bad certificate is let in just so far that every call on it is
 * answered with what is wrong: TLS itself would only break it off.
 */
export function createTlsListener(server: Server, options: TlsListenOptions): TlsListener {
  const { tls, logger, vouchFor, inquire, streams } = options;
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const refusals = new Map<string, Refusal>();
  const refusalLog = new RefusalLog(logger);
  const acceptor = createServer({
    ...serverOptions(tls.material),
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    ALPNProtocols: ["h2"],
  });

  const front = createTcpServer();
  const port = (): number | undefined => (front.address() as AddressInfo | null)?.port;
  limitConnections(front, {
    isForFleet: options.isForFleet,
    onFull: (message) => {
      const hint = "If these are agents, raise the open file limit (LimitNOFILE or ulimit -n)";
      refusalLog.tell("full", "grpc.connection_refused", { port: port(), message, hint });
    },
  });

  front.on("connection", (socket) => {
    if (socket.on("error", () => undefined).destroyed) return;
    if (streams?.isWilling() !== true) return void acceptor.emit("connection", socket);
    readClientHello(socket, HANDSHAKE_TIMEOUT_MS, (clientHello) => {
      if (offersStream(clientHello) && streams.take(socket, clientHello)) return;
      socket.unshift(clientHello);
      acceptor.emit("connection", socket);
    });
  });

  const tell = (
    socket: { readonly remoteAddress?: string | undefined },
    fields: Readonly<Record<string, unknown>>,
  ): void => {
    const from = socket.remoteAddress ?? "unknown";
    refusalLog.tell(from, "tls.refused", { from, ...fields, ca: nameOf(tls.config, "ca") });
  };

  const sockets = new Set<TLSSocket>();
  const letIn = async (socket: TLSSocket): Promise<void> => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket)).on("error", () => undefined);
    const certificate = socket.authorized ? null : certificateOf(socket);
    if (certificate !== null && inquire !== undefined) await inquire(certificate);
    if (socket.destroyed) return;
    const isVouchedFor = certificate !== null && vouchFor(certificate);
    // What Node says of it is what grpc-js goes by.
    if (isVouchedFor) socket.authorized = true;
    const refusal = refusalFor(socket, certificate, tls.wallMs());
    if (refusal === null) {
      endWithCertificate(socket, tls, {
        onEnd: (ended, why) =>
          logger.info("tls.ended", {
            from: socket.remoteAddress,
            certificate: describeCertificate(ended),
            why,
          }),
        ...(isVouchedFor ? { vouchFor } : {}),
      });
    } else {
      tell(socket, { certificate: refusal.certificate, error: refusal.error });
      const peer = `${socket.remoteAddress ?? ""}:${socket.remotePort ?? ""}`;
      let timer = setTimeout(() => socket.destroy(), REFUSED_MS);
      let isTold = false;
      const endSoon = (): void => {
        if (isTold) return;
        isTold = true;
        clearTimeout(timer);
        timer = setTimeout(() => socket.destroy(), TOLD_MS);
      };
      let isAdmitted = false;
      const admit = (): void => {
        isAdmitted = isTold = true;
        clearTimeout(timer);
      };
      const from = socket.remoteAddress ?? "";
      const cut = (): void => void socket.destroy();
      refusals.set(peer, { error: refusal.error, from, cut, endSoon, admit, isAdmitted: () => isAdmitted });
      socket.once("close", () => {
        clearTimeout(timer);
        refusals.delete(peer);
      });
      const waiting = [...refusals.values()].filter((each) => !each.isAdmitted());
      if (waiting.length > REFUSED_MAX) longestOfMost(waiting)?.cut();
    }
    injector.injectConnection(socket);
  };
  acceptor.on("secureConnection", (socket) => {
    letIn(socket).catch((thrown: unknown) => {
      // Anybody gets this far, with any certificate: it may cost the connection, and no more.
      tell(socket, { reason: messageOf(thrown) });
      socket.destroy();
    });
  });
  acceptor.on("tlsClientError", (error, socket) => tell(socket, { reason: wordsFor(error) }));
  const unsubscribe = tls.onChange((material) => acceptor.setSecureContext(serverOptions(material)));

  return {
    listen: async (at) => {
      await once(front.listen(at), "listening");
      front.on("error", (error) => logger.error("tls.listener_failed", { error }));
      return port() ?? at.port;
    },
    take: (socket) => void front.emit("connection", socket),
    refusalOf: (peer) => {
      const refusal = refusals.get(peer);
      refusal?.endSoon();
      return refusal?.error ?? null;
    },
    admit: (peer) => refusals.get(peer)?.admit(),
    close: () => {
      unsubscribe();
      front.close();
    },
    cut: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
}

type Refusal = {
  readonly error: ClusterduckError;
  /** Its address. */
  readonly from: string;
  readonly cut: () => void;
  readonly endSoon: () => void;
  readonly admit: () => void;
  readonly isAdmitted: () => boolean;
};

/**
 * Who has waited longest of the address that has most of them: somebody with a token, which comes with the first call, is not shut
 * out by others.
 */
function longestOfMost(waiting: readonly Refusal[]): Refusal | undefined {
  const countOf = (from: string): number => waiting.filter((each) => each.from === from).length;
  const most = Math.max(...waiting.map(({ from }) => countOf(from)));
  return waiting.find(({ from }) => countOf(from) === most);
}

function refusalFor(
  socket: TLSSocket,
  certificate: Certificate | null,
  wallMs: number,
): { readonly certificate: string; readonly error: ClusterduckError } | null {
  if (socket.authorized) return null;
  const { message, hint } = complaintOfPeer(String(socket.authorizationError), certificate, {
    wallMs,
    expected: "client",
  });
  return {
    certificate: certificate === null ? "none" : describeCertificate(certificate),
    error: new ClusterduckError("UNAUTHENTICATED", message, { hint }),
  };
}

function certificateOf(socket: TLSSocket): Certificate | null {
  // Node gives an empty object where there is no certificate.
  const { raw } = socket.getPeerCertificate() as { readonly raw?: Buffer };
  return raw === undefined ? null : shownCertificate(raw);
}

function wordsFor(error: Error): string {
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
