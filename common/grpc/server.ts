import { setMaxListeners } from "node:events";
import type { Server as NetServer, Socket } from "node:net";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import type { UntypedHandleCall } from "@grpc/grpc-js";
import { formatAddress } from "../model/address.js";
import type { ListenConfig } from "../config/schema/values.js";
import { ClusterduckError, messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { bindableHost } from "../net/dual-stack.js";
import { trackSockets } from "../net/server-lifecycle.js";
import { assertMayListen } from "../tls/require-tls.js";
import type { TlsSource } from "../tls/source.js";
import type { Caller } from "../auth/roles.js";
import { socketPathsFor } from "../net/local-socket.js";
import { silenceGrpcLogs } from "./silence-logs.js";
import type { TokenAuthenticator, CallTransport } from "./caller.js";
import { authInterceptor } from "./auth-interceptor.js";
import type { AuthInterceptorOptions } from "./auth-interceptor.js";
import { healthService } from "./health.js";
import { BufferLimiter } from "./buffer-limiter.js";
import type { BoundService } from "./service.js";
import { grpcServiceDefinition, toGrpcHandler } from "./serve-call.js";
import type { ServeOptions } from "./serve-call.js";
import { listenAtSocket } from "./sockets/socket-listener.js";
import type { SocketListener } from "./sockets/socket-listener.js";
import { createTlsListener } from "./sockets/tls-listener.js";
import type { StreamOffloader, TlsListenOptions, TlsListener, VouchCheck } from "./sockets/tls-listener.js";

export type GrpcServerOptions = {
  readonly listen: ListenConfig;
  readonly logger: Logger;
  readonly services: readonly BoundService[];
  /** Without TLS, the server may listen only on loopback. */
  readonly tls?: TlsSource | null;
  /**
   * Also listen on a control socket, the local equivalent of the port. Without TLS the port then serves only operator
   * services, and callers without a token are guests. Default: false.
   */
  readonly hasSocket?: boolean;
  /** Accepts specific certificates that the CA has not signed. Default: none. */
  readonly vouchFor?: VouchCheck;
  /** All agents connect to this port, so with TLS it may use most of the open file limit. Default: false. */
  readonly isForFleet?: boolean;
  /** With TLS, takes over the connections that carry agent streams. */
  readonly streams?: StreamOffloader | undefined;
  /** If omitted, access tokens are ignored. */
  readonly readToken?: TokenAuthenticator;
  /** Called with the size of every response. */
  readonly onSent?: (who: Caller, bytes: number) => void;
  /** The largest request accepted. Default: 4 MiB. */
  readonly messageBytesMax?: number;
  /** The interval of keepalive pings. Default: 10 s. */
  readonly keepaliveMs?: number;
};

export type GrpcServer = {
  /** `host:port`, with the actual port if 0 was requested. */
  readonly address: string;
  readonly port: number;
  /** Ends streams with STOPPING, gives other calls `graceMs` to finish, then closes their connections. */
  close(graceMs?: number): Promise<void>;
};

const MESSAGE_BYTES_MAX = 4 * 1024 * 1024;
/** Concurrent calls per connection, each of which may buffer a whole message. Clients queue further calls. */
const STREAMS_MAX = 100;
const KEEPALIVE_MS = 10_000;
const GRACE_MS = 2_000;

/**
 * Starts a gRPC server with the given services and the health service. With TLS, each service accepts only its listed
 * certificate roles, and the health service accepts all roles.
 * @throws ClusterduckError LISTEN_FAILED if binding fails, or for a non-loopback address without TLS.
 */
export async function createGrpcServer(options: GrpcServerOptions): Promise<GrpcServer> {
  const { listen, logger } = options;
  const tls = options.tls ?? null;
  assertMayListen(listen, tls !== null);
  silenceGrpcLogs();
  const stopping = new AbortController();
  // Every stream adds a listener, and Node.js warns about more than ten.
  setMaxListeners(0, stopping.signal);
  let listener: TlsListener | null = null;
  let socket: SocketListener | null = null;
  const authOptions = {
    ...options,
    socketPath: () => socket?.path ?? null,
    refusalOf: (peer: string) => listener?.refusalOf(peer) ?? null,
    admit: (peer: string) => listener?.admit(peer),
  };
  const server = makeServer(authOptions, stopping.signal, tls === null ? "port" : "tls");
  const socketServer = options.hasSocket !== true ? null : makeServer(authOptions, stopping.signal, "socket");

  if (tls !== null) {
    const { vouchFor = () => false, isForFleet = false, streams } = options;
    listener = createTlsListener(server, { tls, logger, vouchFor, isForFleet, streams });
  }
  const openSocket = async (port: number): Promise<SocketListener | null> => {
    if (socketServer === null) return null;
    try {
      return await listenAtSocket(
        socketServer,
        () => socketPathsFor({ host: listen.host, port }),
        listen.controlGroup ?? null,
      );
    } catch (thrown) {
      if (tls === null) {
        // If the port is taken too, report that: "address in use" is the more helpful error.
        if (listen.port !== 0) await assertCanListen(listen);
        throw thrown;
      }
      // Not fatal with TLS, because clients can use certificates.
      logger.warn("grpc.no_socket", { error: thrown });
      return null;
    }
  };
  // Open the socket first if the port is known: a client that found only the port would be a guest.
  if (listen.port !== 0) socket = await openSocket(listen.port);
  let port: number;
  try {
    port = await (listener === null ? bind(server, listen) : listener.listen(listen));
    if (listen.port === 0) socket = await openSocket(port);
  } catch (thrown) {
    socket?.close();
    socket?.sockets.forEach((each) => each.destroy());
    listener?.close();
    server.forceShutdown();
    throw thrown instanceof ClusterduckError ? thrown : listenError(listen, thrown as Error);
  }
  const sockets = listener?.sockets ?? trackBoundSockets(server);
  const address = formatAddress({ kind: "tcp", host: listen.host, port });
  return {
    address,
    port,
    close: async (graceMs = GRACE_MS) => {
      stopping.abort(new ClusterduckError("STOPPING", `The server at ${address} is stopping`));
      socket?.close();
      listener?.close();
      await Promise.all([
        shutDown(server, graceMs, sockets),
        socketServer && shutDown(socketServer, graceMs, socket?.sockets),
      ]);
    },
  };
}

export type RelayServer = Pick<TlsListener, "take"> & { close(): Promise<void> };

type RelayOptions = Pick<ServerOptions, "services" | "messageBytesMax" | "onCall"> &
  Pick<TlsListenOptions, "tls" | "logger" | "vouchFor" | "prepareVouch">;

/** A server for connections that another process has accepted. It authenticates callers in the same way. */
export function createRelayServer(options: RelayOptions): RelayServer {
  silenceGrpcLogs();
  const authOptions = {
    ...options,
    refusalOf: (peer: string) => listener.refusalOf(peer),
    admit: () => undefined,
  };
  const server = makeServer(authOptions, new AbortController().signal, "tls");
  const listener: TlsListener = createTlsListener(server, { ...options, isForFleet: true });
  return {
    take: (socket) => listener.take(socket),
    close: () => shutDown(server, GRACE_MS, listener.sockets),
  };
}

type ServerOptions = AuthInterceptorOptions &
  Pick<GrpcServerOptions, "onSent" | "messageBytesMax" | "keepaliveMs"> &
  Pick<ServeOptions, "onCall">;

function makeServer(options: ServerOptions, stopping: AbortSignal, transport: CallTransport): Server {
  const { services } = options;
  const keepaliveMs = options.keepaliveMs ?? KEEPALIVE_MS;
  const limiter = new BufferLimiter();
  const server = new Server({
    "grpc.max_receive_message_length": options.messageBytesMax ?? MESSAGE_BYTES_MAX,
    "grpc.max_send_message_length": -1,
    "grpc.max_concurrent_streams": STREAMS_MAX,
    "grpc.keepalive_time_ms": keepaliveMs,
    "grpc.keepalive_timeout_ms": keepaliveMs,
    "grpc.enable_channelz": 0,
    interceptors: [authInterceptor(transport, limiter, options)],
  });
  const serveOptions = { ...options, stopping, transport, limiter };
  for (const { desc, handlers } of [...services, healthService(services)]) {
    const implementation = desc.methods.map((method) => [
      method.localName,
      toGrpcHandler(method, handlers[method.localName], serveOptions),
    ]);
    server.addService(
      grpcServiceDefinition(desc),
      Object.fromEntries(implementation) as Record<string, UntypedHandleCall>,
    );
  }
  return server;
}

/** The connections at the ports that grpc-js has bound, one per address of the host. It has no API for them. */
function trackBoundSockets(server: Server): ReadonlySet<Socket> {
  const sockets = new Set<Socket>();
  for (const bound of (server["http2Servers"] as ReadonlyMap<NetServer, unknown>).keys())
    trackSockets(bound, sockets);
  return sockets;
}

/**
 * @param sockets The server's connections. `forceShutdown` leaves them open until their peers close them, and with
 * Node.js 24 and newer, `tryShutdown` does not wait for injected ones.
 */
function shutDown(server: Server, graceMs: number, sockets: Iterable<Socket> = []): Promise<void> {
  return new Promise<void>((resolve) => {
    const timer = setTimeout(() => {
      server.forceShutdown();
      for (const socket of sockets) socket.destroy();
      // grpc-js would wait forever for a session that was already closing.
      resolve();
    }, graceMs);
    const closings = [...sockets].map((socket) => new Promise((done) => void socket.once("close", done)));
    void Promise.all([...closings, new Promise((done) => server.tryShutdown(done))]).then(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}

/**
 * Test-binds the address, so that a conflict is found before the server starts. @throws ClusterduckError LISTEN_FAILED
 */
export async function assertCanListen(listen: ListenConfig): Promise<void> {
  silenceGrpcLogs();
  const server = new Server();
  try {
    await bind(server, listen);
  } finally {
    server.forceShutdown();
  }
}

async function bind(server: Server, listen: ListenConfig): Promise<number> {
  const address = formatAddress({ kind: "tcp", host: await bindableHost(listen.host), port: listen.port });
  return new Promise((resolve, reject) => {
    server.bindAsync(address, ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(port);
      else reject(listenError(listen, error));
    });
  });
}

function listenError(listen: ListenConfig, cause: Error): ClusterduckError {
  const address = formatAddress({ kind: "tcp", ...listen });
  // grpc-js reports the system's error code only inside its message.
  const code = (cause as NodeJS.ErrnoException).code ?? cause.message;
  const [reason, hint] = /EADDRINUSE/.test(code)
    ? ["the address is in use", "Stop the program that listens there, or configure another port"]
    : /EACCES/.test(code)
      ? ["permission denied", "Ports below 1024 require privileges; configure a higher port"]
      : /EADDRNOTAVAIL|ENOTFOUND|EAI_AGAIN/.test(code)
        ? ["this host does not have that address", "Configure an address of this host"]
        : [messageOf(cause), "Configure another address"];
  return new ClusterduckError("LISTEN_FAILED", `Cannot listen on ${address}: ${reason}`, { cause, hint });
}
