import type { Socket } from "node:net";

import type { Clock } from "../../../common/async/clock.js";
import type { SentinelConfig } from "../../../common/config/schema/modules/sentinel.js";
import { causedBy } from "../../../common/errors.js";
import { peerIpOf } from "../../../common/net/dual-stack.js";
import { closeServer, listenOnPort, trackSockets } from "../../../common/net/server-lifecycle.js";
import { announcementsOf, messagesFor } from "./announcements.js";
import { encodeResp } from "./resp-value.js";
import type { RespValue } from "./resp-value.js";
import type { SentinelOperations } from "./admin-commands.js";
import { handleCommand } from "./commands.js";
import { newSentinelClient } from "./client-commands.js";
import type { SentinelClient } from "./client-commands.js";
import type { PortCapacity } from "./port/capacity.js";
import { dropWhenVanished } from "./port/keep-alive.js";
import { Reachability } from "./port/reachability.js";
import type { ReachabilityOptions } from "./port/reachability.js";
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
  readonly capacity: PortCapacity;
  /** Default: from `clusters`. Set it if that gets no new health check results without a quorum, as on an agent. */
  readonly checkedAsReplicaAtMs?: ReachabilityOptions["checkedAsReplicaAtMs"];
  readonly clock: Clock;
};

export type SentinelServer = { readonly port: number; close(): Promise<void> };

/** Connections beyond the limit that get an error reply. More are closed without one. */
const REFUSING_MAX = 32;
/** A client that leaves more output than this unread is disconnected. */
const UNREAD_BYTES_MAX = 1024 * 1024;

/**
 * Serves the Redis Sentinel protocol, so that unmodified clients find the primary and learn of failovers.
 * @throws ClusterduckError LISTEN_FAILED, or an error about the password file or the certificate.
 */
export async function startSentinel(options: SentinelOptions): Promise<SentinelServer> {
  const { config, clusters, operations, capacity, clock } = options;
  // After a mass failure, hundreds of clients ask at once.
  const tier = memoizeForTurn(options.tier);
  const { listen } = config;
  const auth = await SentinelAuth.open(config);
  const clients = new Map<Socket, SentinelClient>();
  const closing = new AbortController();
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
    socket.on("error", () => undefined);
    if (clients.size >= capacity.clientsMax) {
      socket.resume().end("-ERR max number of clients reached\r\n", () => socket.destroy());
      return capacity.onRefusal();
    }
    const from = `${peerIpOf(socket)}:${socket.remotePort ?? ""}`;
    const client = newSentinelClient({ id: ++lastId, from, isAuthenticated: auth.isDisabled });
    clients.set(socket, client);
    socket.setNoDelay(true).once("close", () => clients.delete(socket));
    dropWhenVanished(socket, clock);
    const read = createRequestReader();
    const onData = async (bytes: Buffer): Promise<void> => {
      const { commands, problem } = read(bytes);
      for (const command of commands) {
        if (client.isClosing || socket.destroyed) return;
        const view = {
          ...tier(),
          clusters: reachability,
          get nowMs() {
            return clock.monotonicMs();
          },
        };
        const stats = {
          port: socket.localPort ?? listen.port,
          uptimeMs: view.nowMs - startedAtMs,
          clients: clients.size,
          clientsMax: capacity.clientsMax,
          refusedTotal: capacity.refusedTotal,
          connectionsTotal: lastId,
          commandsTotal: commandsTotal++,
        };
        const replies = await handleCommand(command, client, { auth, view, reachability, stats, operations });
        if (client.mutedCommands > 0 && !client.isClosing) client.mutedCommands -= 1;
        else send(socket, client, replies);
      }
      if (problem === null) return;
      client.isClosing = true;
      send(socket, client, [{ error: `ERR Protocol error: ${problem}` }]);
    };
    let replied: Promise<unknown> = Promise.resolve();
    // Tools such as netcat close their side after the request, and wait for the reply.
    socket.allowHalfOpen = true;
    socket.once("end", () => void replied.then(() => socket.end()));
    socket.on("data", (bytes) => {
      // Back pressure: pipelined commands run in order, and reading resumes after the last one.
      socket.pause();
      replied = onData(bytes).then(
        () => socket.resume(),
        (thrown: unknown) => socket.destroy(thrown as Error),
      );
    });
  };

  const publish = (event: SentinelEvent, receivers: readonly (readonly [Socket, SentinelClient])[]): void => {
    const announcements = announcementsOf(event, tier());
    for (const [socket, client] of receivers)
      send(
        socket,
        client,
        announcements.flatMap((each) => messagesFor(client, each)),
      );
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
  const hasQuorum = (): boolean => tier().usable >= tier().quorum;
  const reachability = new Reachability({
    clusters,
    hasQuorum,
    checkedAsReplicaAtMs:
      options.checkedAsReplicaAtMs ??
      (({ info, progress }) => (info?.isLinkUp === true ? progress?.repliedAtMs : undefined)),
    announce,
    clock,
  });
  const unsubscribe = clusters.onChange((events) => events.forEach(announce));
  const { server, stop } = await createListener(config.tls, clock, serve);
  const sockets = trackSockets(server);
  // There is no limit per address, because a whole fleet can be behind one NAT.
  server.on("drop", capacity.onRefusal).maxConnections = capacity.clientsMax + REFUSING_MAX;
  // The backlog is large, because all clients connect at the same time after a failover.
  const address = { host: listen.host, port: listen.port, backlog: capacity.clientsMax };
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
      reachability.close();
      closing.abort();
      stop();
      await closeServer(server, sockets);
    },
  };
}
