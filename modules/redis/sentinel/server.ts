import { setMaxListeners } from "node:events";
import type { Socket } from "node:net";

import type { Clock } from "../../../common/async/clock.js";
import type { SentinelConfig } from "../../../common/config/schema/modules/sentinel.js";
import { causedBy } from "../../../common/errors.js";
import { limitConnections } from "../../../common/net/connection-limit.js";
import { peerIpOf } from "../../../common/net/dual-stack.js";
import { isLoopbackHost } from "../../../common/net/loopback.js";
import { closeServer, listenOnPort } from "../../../common/net/server-lifecycle.js";
import { announcementsOf, messagesFor } from "./announcements.js";
import { encodeResp } from "./resp-value.js";
import type { RespValue } from "./resp-value.js";
import type { SentinelOperations } from "./admin-commands.js";
import { handleCommand } from "./commands.js";
import type { SentinelClient } from "./commands.js";
import { SentinelAuth } from "./sentinel-auth.js";
import { isFailoverDetector, waitForReconnects } from "./failover-detectors.js";
import { clientEndpoint } from "./known-clusters.js";
import type { KnownClusters, SentinelEvent } from "./known-clusters.js";
import { createListener } from "./listener.js";
import type { SentinelTier } from "./records.js";
import { createRequestReader } from "./request-reader.js";
import { memoizeForTurn } from "../../../common/memoize.js";

export type SentinelOptions = {
  readonly config: SentinelConfig;
  readonly clusters: KnownClusters;
  readonly tier: () => SentinelTier;
  /** Executes the admin commands. Null makes the server read-only. */
  readonly operations: SentinelOperations | null;
  readonly clock: Clock;
};

export type SentinelServer = { readonly port: number; close(): Promise<void> };

const CONNECTIONS_MAX = 2_000;
/** A client that leaves more output than this unread is disconnected. */
const UNREAD_BYTES_MAX = 1024 * 1024;

/**
 * Serves the Redis Sentinel protocol, so that unmodified clients find the primary and learn of failovers.
 * @throws ClusterduckError LISTEN_FAILED, or an error about the password file or the certificate.
 */
export async function startSentinel(options: SentinelOptions): Promise<SentinelServer> {
  const { config, clusters, operations, clock } = options;
  // After a mass failure, hundreds of clients ask at once.
  const tier = memoizeForTurn(options.tier);
  const { listen } = config;
  const auth = await SentinelAuth.open(config);
  const clients = new Map<Socket, SentinelClient>();
  const closing = new AbortController();
  // Allows unlimited abort listeners: there is one for each cluster whose failover detectors are waiting.
  setMaxListeners(0, closing.signal);
  const startedAtMs = clock.monotonicMs();
  let lastId = 0;
  let commandsTotal = 0;

  const send = (socket: Socket, client: SentinelClient, replies: readonly RespValue[]): void => {
    if (replies.length === 0 || !socket.writable) return;
    socket.write(replies.map((reply) => encodeResp(reply, client.protocol)).join(""));
    if (socket.writableLength > UNREAD_BYTES_MAX) socket.destroy();
    else if (client.isClosing) socket.end();
  };
  const serve = (socket: Socket): void => {
    const client: SentinelClient = {
      id: ++lastId,
      from: `${peerIpOf(socket)}:${socket.remotePort ?? ""}`,
      protocol: 2,
      name: "",
      library: "",
      channels: new Set(),
      patterns: new Map(),
      isAuthenticated: auth.isDisabled,
      hasQueried: false,
      isClosing: false,
    };
    clients.set(socket, client);
    socket.setNoDelay(true);
    socket.on("error", () => undefined).once("close", () => clients.delete(socket));
    const read = createRequestReader();
    const onData = async (bytes: Buffer): Promise<void> => {
      const { commands, problem } = read(bytes);
      for (const command of commands) {
        if (client.isClosing || socket.destroyed) return;
        const view = { ...tier(), clusters, nowMs: clock.monotonicMs() };
        const stats = {
          port: socket.localPort ?? listen.port,
          uptimeMs: view.nowMs - startedAtMs,
          clients: clients.size,
          clientsMax: CONNECTIONS_MAX,
          connectionsTotal: lastId,
          commandsTotal: commandsTotal++,
        };
        send(socket, client, await handleCommand(command, client, { auth, view, stats, operations }));
      }
      if (problem === null) return;
      client.isClosing = true;
      send(socket, client, [{ error: `ERR Protocol error: ${problem}` }]);
    };
    socket.on("data", (bytes) => {
      // Back pressure: pipelined commands run in order, and reading resumes after the last one.
      socket.pause();
      onData(bytes).then(
        () => socket.resume(),
        (thrown: unknown) => socket.destroy(thrown as Error),
      );
    });
  };

  const publish = (event: SentinelEvent, receivers: readonly (readonly [Socket, SentinelClient])[]): void => {
    for (const announcement of announcementsOf(event, tier()))
      for (const [socket, client] of receivers) send(socket, client, messagesFor(client, announcement));
  };
  const announce = (event: SentinelEvent): void => {
    const all = [...clients];
    const detectors = all.filter(([, client]) => isFailoverDetector(client));
    if (event.kind !== "switched" || detectors.length === 0) return publish(event, all);
    const others = all.filter(([, client]) => !isFailoverDetector(client));
    publish(event, others);
    void waitForReconnects(clientEndpoint(event.from.primary, event.from), clock, closing.signal).then(() => {
      const stillConnected = detectors.filter(([socket]) => clients.has(socket));
      publish(event, stillConnected);
    });
  };
  const unsubscribe = clusters.onChange((events) => events.forEach(announce));
  const { server, stop } = await createListener(config.tls, clock, serve);
  const isLoopback = isLoopbackHost(listen.host);
  limitConnections(server, { connectionsMax: CONNECTIONS_MAX, isLoopback });
  const address = { host: listen.host, port: listen.port };
  const port = await listenOnPort(server, address).catch((cause: unknown) => {
    const action = `Cannot listen for Sentinel clients on ${listen.host}:${listen.port}`;
    throw causedBy(cause, "LISTEN_FAILED", action);
  });
  // A failed accept must not end the process.
  server.on("error", () => undefined);
  return {
    port,
    close: async () => {
      unsubscribe();
      closing.abort();
      stop();
      await closeServer(server, clients.keys());
    },
  };
}
