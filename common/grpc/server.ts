import { setMaxListeners } from "node:events";
import { Server, ServerCredentials, logVerbosity, setLogVerbosity } from "@grpc/grpc-js";
import type { UntypedHandleCall } from "@grpc/grpc-js";
import type { ListenConfig } from "../config/model.js";
import { ClusterduckError, messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { assertMayListen } from "../tls/demand.js";
import type { TlsSource } from "../tls/source.js";
import type { Caller } from "../auth/roles.js";
import { socketPathsFor } from "../net/local-socket.js";
import type { TokenAuthenticator, CallTransport } from "./caller.js";
import { authInterceptor } from "./auth-interceptor.js";
import type { AuthInterceptorOptions } from "./auth-interceptor.js";
import { healthService } from "./health.js";
import { HeldMessages } from "./held-messages.js";
import type { BoundService } from "./service.js";
import { grpcServiceDefinition, serve } from "./serve-call.js";
import type { ServeOptions } from "./serve-call.js";
import { listenAtSocket } from "./socket-listener.js";
import type { SocketListener } from "./socket-listener.js";
import { createTlsListener } from "./tls-listener.js";
import type { StreamTaker, TlsListenOptions, TlsListener, Vouch } from "./tls-listener.js";

export type GrpcServerOptions = {
  readonly listen: ListenConfig;
  readonly logger: Logger;
  readonly services: readonly BoundService[];
  /** Null or left out: none, and then it listens on loopback only. */
  readonly tls?: TlsSource | null;
  /**
   * Takes calls at a unix socket too, which stands for the port on this host. Without TLS the port then is only for
   * services that operators call, and whoever has no token is a guest to them. Default: no.
   */
  readonly hasSocket?: boolean;
  /** Whether a certificate that no authority has signed is as good as if one had. Left out: none is. */
  readonly vouchFor?: Vouch;
  /** Every agent has a connection here: with TLS, most of the files that the process may open are for this port. Default: no. */
  readonly isForFleet?: boolean;
  /** With TLS: who may serve agents' streams in this server's place. Left out: nobody. */
  readonly streams?: StreamTaker | undefined;
  /** Left out: tokens are nothing here. */
  readonly readToken?: TokenAuthenticator;
  /** Told of every answer to a caller, in bytes. */
  readonly onSent?: (who: Caller, bytes: number) => void;
  /** Largest message taken, bytes. Default: 4 MiB. */
  readonly messageBytesMax?: number;
  /** An idle connection is asked whether it lives after this long, milliseconds. Default: 10 s. */
  readonly keepaliveMs?: number;
};

export type GrpcServer = {
  /** `host:port`, with the port that port 0 became. */
  readonly address: string;
  readonly port: number;
  /** Ends streams with STOPPING, lets other calls finish for `graceMs`, then cuts them off. */
  close(graceMs?: number): Promise<void>;
};

const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Calls at one time over one connection. Each may hold a message that is almost complete; whoever has more to ask waits for an
 * answer, as HTTP/2 clients do by themselves.
 */
const STREAMS_MAX = 100;
const KEEPALIVE_MS = 10_000;
const GRACE_MS = 2_000;

/**
 * Starts a gRPC server with a health service beside the given ones. With TLS every caller shows a certificate, and
 * each service takes those of its own callers only; the health service takes all.
 * @throws ClusterduckError LISTEN_FAILED when the address cannot be had, or is beyond loopback without TLS.
 */
export async function createGrpcServer(options: GrpcServerOptions): Promise<GrpcServer> {
  const { listen, logger } = options;
  const tls = options.tls ?? null;
  assertMayListen(listen, tls !== null);
  quietenGrpc();
  const stopping = new AbortController();
  // Every stream listens, and Node would take more than ten for a leak and say so.
  setMaxListeners(0, stopping.signal);
  let listener: TlsListener | null = null;
  let socket: SocketListener | null = null;
  const gates = {
    ...options,
    socketPath: () => socket?.path ?? null,
    refusalOf: (peer: string) => listener?.refusalOf(peer) ?? null,
    admit: (peer: string) => listener?.admit(peer),
  };
  const server = makeServer(gates, stopping.signal, tls === null ? "port" : "tls");
  const local = options.hasSocket !== true ? null : makeServer(gates, stopping.signal, "socket");

  if (tls !== null) {
    const { vouchFor = () => false, isForFleet = false, streams } = options;
    listener = createTlsListener(server, { tls, logger, vouchFor, isForFleet, streams });
  }
  const openSocket = async (port: number): Promise<SocketListener | null> => {
    if (local === null) return null;
    try {
      return await listenAtSocket(
        local,
        () => socketPathsFor({ host: listen.host, port }),
        listen.controlGroup ?? null,
      );
    } catch (thrown) {
      if (tls === null) {
        // That the port is taken tells more.
        if (listen.port !== 0) await assertCanListen(listen);
        throw thrown;
      }
      // Certificates lead in as well.
      logger.warn("grpc.no_socket", { error: thrown });
      return null;
    }
  };
  // Before the port, where others can know that: whoever found only the port would be a guest there.
  if (listen.port !== 0) socket = await openSocket(listen.port);
  let port: number;
  try {
    port = await (listener === null ? bind(server, listen) : bindTls(listener, listen));
    if (listen.port === 0) socket = await openSocket(port);
  } catch (thrown) {
    socket?.close();
    socket?.cut();
    server.forceShutdown();
    throw thrown;
  }
  const address = hostPort(listen.host, port);
  return {
    address,
    port,
    close: async (graceMs = GRACE_MS) => {
      stopping.abort(new ClusterduckError("STOPPING", `The server at ${address} is stopping`));
      socket?.close();
      listener?.close();
      await Promise.all([
        shutDown(server, graceMs, () => listener?.cut()),
        ...(local === null ? [] : [shutDown(local, graceMs, () => socket?.cut())]),
      ]);
    },
  };
}

export type RelayServer = Pick<TlsListener, "take"> & { close(): Promise<void> };

type RelayOptions = Pick<ServerOptions, "services" | "messageBytesMax" | "onCall"> &
  Pick<TlsListenOptions, "tls" | "logger" | "vouchFor" | "inquire">;

/** A server for connections that another process has accepted. It lets in whom that one would. */
export function createRelayServer(options: RelayOptions): RelayServer {
  quietenGrpc();
  const gates = {
    ...options,
    refusalOf: (peer: string) => listener.refusalOf(peer),
    admit: () => undefined,
  };
  const server = makeServer(gates, new AbortController().signal, "tls");
  const listener: TlsListener = createTlsListener(server, { ...options, isForFleet: true });
  return {
    take: (socket) => listener.take(socket),
    close: () => shutDown(server, GRACE_MS, () => listener.cut()),
  };
}

type ServerOptions = AuthInterceptorOptions &
  Pick<GrpcServerOptions, "onSent" | "messageBytesMax" | "keepaliveMs"> &
  Pick<ServeOptions, "onCall">;

function makeServer(options: ServerOptions, stopping: AbortSignal, way: CallTransport): Server {
  const { logger, services } = options;
  const keepaliveMs = options.keepaliveMs ?? KEEPALIVE_MS;
  const held = new HeldMessages();
  const server = new Server({
    "grpc.max_receive_message_length": options.messageBytesMax ?? MESSAGE_BYTES_MAX,
    "grpc.max_send_message_length": -1,
    "grpc.max_concurrent_streams": STREAMS_MAX,
    "grpc.keepalive_time_ms": keepaliveMs,
    "grpc.keepalive_timeout_ms": keepaliveMs,
    "grpc.enable_channelz": 0,
    interceptors: [authInterceptor(way, held, options)],
  });
  for (const { desc, handlers } of [...services, healthService(services)]) {
    const { readToken, socketPath, onCall, onSent = () => undefined } = options;
    const serving = { logger, stopping, way, readToken, socketPath, onSent, onCall, held };
    const implementation = desc.methods.map((method) => [
      method.localName,
      serve(method, handlers[method.localName], serving),
    ]);
    server.addService(
      grpcServiceDefinition(desc),
      Object.fromEntries(implementation) as Record<string, UntypedHandleCall>,
    );
  }
  return server;
}

function shutDown(server: Server, graceMs: number, cut: () => void): Promise<void> {
  return new Promise<void>((resolve) => {
    const timer = setTimeout(() => {
      server.forceShutdown();
      cut();
      // Not left to grpc-js: it waits for ever for a session that was just breaking off.
      resolve();
    }, graceMs);
    server.tryShutdown(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}

async function bindTls(listener: TlsListener, { host, port }: ListenConfig): Promise<number> {
  try {
    return await listener.listen({ host, port });
  } catch (thrown) {
    listener.close();
    throw listenError(hostPort(host, port), thrown instanceof Error ? thrown : new Error(String(thrown)));
  }
}

/** For whoever listens much later, and should say at once that it cannot. @throws ClusterduckError LISTEN_FAILED */
export async function assertCanListen(listen: ListenConfig): Promise<void> {
  quietenGrpc();
  const server = new Server();
  try {
    await bind(server, listen);
  } finally {
    server.forceShutdown();
  }
}

function bind(server: Server, listen: ListenConfig): Promise<number> {
  const address = hostPort(listen.host, listen.port);
  return new Promise((resolve, reject) => {
    server.bindAsync(address, ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(port);
      else reject(listenError(address, error));
    });
  });
}

function listenError(address: string, cause: Error): ClusterduckError {
  // grpc-js reports the system's error code only inside its message.
  const code = (cause as NodeJS.ErrnoException).code ?? cause.message;
  const [why, hint] = /EADDRINUSE/.test(code)
    ? ["the address is in use", "Stop the program that listens there, or configure another port"]
    : /EACCES/.test(code)
      ? ["permission denied", "Ports below 1024 require privileges; configure a higher port"]
      : /EADDRNOTAVAIL|ENOTFOUND|EAI_AGAIN/.test(code)
        ? ["this host does not have that address", "Configure an address of this host"]
        : [messageOf(cause), "Configure another address"];
  return new ClusterduckError("LISTEN_FAILED", `Cannot listen on ${address}: ${why}`, { cause, hint });
}

function hostPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** grpc-js also prints what it throws; we log it once, as our own event, unless somebody asked for its trace. */
function quietenGrpc(): void {
  if (process.env["GRPC_VERBOSITY"] === undefined) setLogVerbosity(logVerbosity.NONE);
}
