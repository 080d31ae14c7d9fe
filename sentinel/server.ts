import { setMaxListeners } from "node:events";
import type { Socket } from "node:net";

import type { Clock } from "../common/async/clock.js";
import type { SentinelConfig } from "../common/config/model.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import { limitConnections } from "../common/net/connection-limit.js";
import { isLoopbackHost } from "../common/net/loopback.js";
import { announcementsOf, messagesFor } from "./announcements.js";
import { encodeAnswer } from "./answer.js";
import type { Answer } from "./answer.js";
import type { Operations } from "./changes.js";
import { answersTo } from "./commands.js";
import type { Client } from "./commands.js";
import { Door } from "./door.js";
import { isFailoverDetector, waitForReconnects } from "./failover-detectors.js";
import type { KnownClusters, News } from "./known-clusters.js";
import { createListener } from "./listener.js";
import type { Tier } from "./records.js";
import { createRequestReader } from "./request-reader.js";

export type SentinelOptions = {
  readonly config: SentinelConfig;
  readonly clusters: KnownClusters;
  readonly tier: () => Tier;
  /** Null: it answers questions only. */
  readonly operations: Operations | null;
  readonly clock: Clock;
};

export type SentinelServer = { readonly port: number; close(): Promise<void> };

const CONNECTIONS_MAX = 2_000;
/** Of what was sent to somebody who does not read it. */
const UNREAD_BYTES_MAX = 1024 * 1024;

/**
 * Answers clients of Redis Sentinel, which then need no other setting than the address: who the primary is, and when it is
 * another one. @throws ClusterduckError LISTEN_FAILED, and what is wrong with the password's file or the certificate
 */
export async function startSentinel(options: SentinelOptions): Promise<SentinelServer> {
  const { config, clusters, tier, operations, clock } = options;
  const { listen } = config;
  const door = await Door.open(config);
  const clients = new Map<Socket, Client>();
  const closing = new AbortController();
  // One listener for each cluster whose failover detectors are waiting.
  setMaxListeners(0, closing.signal);
  const startedAtMs = clock.monotonicMs();
  let lastId = 0;
  let commandsTotal = 0;

  const send = (socket: Socket, client: Client, answers: readonly Answer[]): void => {
    if (answers.length === 0 || !socket.writable) return;
    socket.write(answers.map((answer) => encodeAnswer(answer, client.protocol)).join(""));
    if (socket.writableLength > UNREAD_BYTES_MAX) socket.destroy();
    else if (client.isClosing) socket.end();
  };
  const serve = (socket: Socket): void => {
    const client: Client = {
      id: ++lastId,
      from: `${socket.remoteAddress ?? ""}:${socket.remotePort ?? ""}`,
      protocol: 2,
      name: "",
      library: "",
      channels: new Set(),
      patterns: new Map(),
      isAuthenticated: door.isOpen,
      hasQueried: false,
      isClosing: false,
    };
    clients.set(socket, client);
    socket.setNoDelay(true);
    socket.on("error", () => undefined).once("close", () => clients.delete(socket));
    const read = createRequestReader();
    const take = async (bytes: Buffer): Promise<void> => {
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
        send(socket, client, await answersTo(command, client, { door, view, stats, operations }));
      }
      if (problem === null) return;
      client.isClosing = true;
      send(socket, client, [{ error: `ERR Protocol error: ${problem}` }]);
    };
    socket.on("data", (bytes) => {
      // Clients write on before they are answered: each command waits for the one before it, and more is read after them.
      socket.pause();
      take(bytes).then(
        () => socket.resume(),
        (thrown: unknown) => socket.destroy(thrown as Error),
      );
    });
  };

  const publish = (news: News, receivers: readonly (readonly [Socket, Client])[]): void => {
    for (const announcement of announcementsOf(news, tier()))
      for (const [socket, client] of receivers) send(socket, client, messagesFor(client, announcement));
  };
  const announce = (news: News): void => {
    const all = [...clients];
    const detectors = all.filter(([, client]) => isFailoverDetector(client));
    if (news.kind !== "switched" || detectors.length === 0) return publish(news, all);
    publish(
      news,
      all.filter(([, client]) => !isFailoverDetector(client)),
    );
    void waitForReconnects(news.from.primary, clock, closing.signal).then(() =>
      publish(
        news,
        detectors.filter(([socket]) => clients.has(socket)),
      ),
    );
  };
  const unsubscribe = clusters.onChange((news) => news.forEach(announce));
  const { server, stop } = await createListener(config.tls, clock, serve);
  const isLoopback = isLoopbackHost(listen.host);
  limitConnections(server, { connectionsMax: CONNECTIONS_MAX, isLoopback });
  await new Promise<void>((resolve, reject) => {
    const place = `${listen.host}:${listen.port}`;
    server.once("error", (cause) =>
      reject(
        new ClusterduckError(
          "LISTEN_FAILED",
          `Cannot listen for Sentinel clients on ${place}: ${messageOf(cause)}`,
          { cause },
        ),
      ),
    );
    server.listen({ host: listen.host, port: listen.port }, resolve);
  });
  const address = server.address();
  return {
    port: typeof address === "object" && address !== null ? address.port : listen.port,
    close: async () => {
      unsubscribe();
      closing.abort();
      stop();
      for (const socket of clients.keys()) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
