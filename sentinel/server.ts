import type { Socket } from "node:net";

import { ReplyReader } from "../redis/resp/reply-reader.js";
import type { Clock } from "../common/clock.js";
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
import type { KnownClusters } from "./known-clusters.js";
import { createListener } from "./listener.js";
import type { Tier } from "./questions.js";

export type SentinelOptions = {
  readonly config: SentinelConfig;
  readonly clusters: KnownClusters;
  readonly tier: () => Tier;
  /** Null: it answers questions only. */
  readonly operations: Operations | null;
  readonly clock: Pick<Clock, "after">;
};

export type SentinelServer = { readonly port: number; close(): Promise<void> };

const CONNECTIONS_MAX = 2_000;
/** Of what was sent to somebody who does not read it. */
const UNREAD_BYTES_MAX = 1024 * 1024;
const COMMAND_BYTES_MAX = 64 * 1024;
const ASTERISK = 0x2a;

/**
 * Answers clients of Redis Sentinel, which then need no other setting than the address: who the primary is, and when it is
 * another one. @throws ClusterduckError LISTEN_FAILED, and what is wrong with the password's file or the certificate
 */
export async function startSentinel(options: SentinelOptions): Promise<SentinelServer> {
  const { config, clusters, tier, operations, clock } = options;
  const { listen } = config;
  const door = await Door.open(config);
  const clients = new Map<Socket, Client>();
  let lastId = 0;

  const send = (socket: Socket, client: Client, answers: readonly Answer[]): void => {
    if (answers.length === 0 || socket.writableEnded) return;
    socket.write(answers.map((answer) => encodeAnswer(answer, client.protocol)).join(""));
    if (socket.writableLength > UNREAD_BYTES_MAX) socket.destroy();
    else if (client.isOver) socket.end();
  };
  const serve = (socket: Socket): void => {
    const client: Client = {
      id: ++lastId,
      from: `${socket.remoteAddress ?? ""}:${socket.remotePort ?? ""}`,
      protocol: 2,
      channels: new Set(),
      patterns: new Map(),
      isIn: door.isOpen,
      isOver: false,
    };
    clients.set(socket, client);
    socket.setNoDelay(true);
    socket.on("error", () => undefined).once("close", () => clients.delete(socket));
    const read = readCommands();
    const take = async (bytes: Buffer): Promise<void> => {
      const { commands, problem } = read(bytes);
      for (const command of commands) {
        if (client.isOver || socket.destroyed) return;
        const knowledge = { clusters: clusters.all, ...tier() };
        send(socket, client, await answersTo(command, client, { door, knowledge, operations }));
      }
      if (problem === null) return;
      client.isOver = true;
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

  const unsubscribe = clusters.onChange((news) => {
    for (const announcement of news.flatMap(announcementsOf))
      for (const [socket, client] of clients) send(socket, client, messagesFor(client, announcement));
  });
  const { server, stop } = await createListener(config.tls, clock, serve);
  const isLoopback = isLoopbackHost(listen.host);
  limitConnections(server, { connectionsMax: CONNECTIONS_MAX, isLoopback });
  await new Promise<void>((resolve, reject) => {
    const place = `${listen.host}:${listen.port}`;
    server.once("error", (cause) =>
      reject(
        new ClusterduckError(
          "LISTEN_FAILED",
          `Cannot answer Sentinel's clients at ${place}: ${messageOf(cause)}`,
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
      stop();
      for (const socket of clients.keys()) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

type Read = { readonly commands: readonly (readonly string[])[]; readonly problem: string | null };

/** The commands that have come in whole, in their order, and what stands after them that is none. */
function readCommands(): (bytes: Buffer) => Read {
  let commands: string[][] = [];
  const reader = new ReplyReader((command) => {
    reader.resetLimit();
    commands.push(Array.isArray(command) ? command.map(String) : []);
  }, COMMAND_BYTES_MAX);
  return (bytes) => {
    commands = [];
    // People and simple checks write `PING` and a line end.
    if (bytes[0] !== ASTERISK && reader.isBetween)
      return { commands: [bytes.toString("latin1").trim().split(/\s+/)], problem: null };
    try {
      reader.push(bytes);
      return { commands, problem: null };
    } catch (thrown) {
      return { commands, problem: messageOf(thrown) };
    }
  };
}
