/**
 * Redis has no fencing tokens, so a leader's REPLICAOF can be held back by a partition or a stall, and run after a later
 * decision. The connection serves as the token instead: a leader names it, closes all older ones, and only then trusts
 * a status. A late command has then either run and shows in that status, or can never run.
 */
import type { Clock } from "../../../common/async/clock.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { numberOf, parseInfo } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import type { RedisSocket } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import { parseStatus } from "../../../common/redis/status.js";
import type { ServerStatus } from "../../../common/redis/status.js";

export type LeaderToken = {
  /** The terms of different installations are not comparable, so they leave each other's connections alone. */
  readonly installation: string;
  /** The Raft term in which this coordinator is the leader. */
  readonly term: number;
  /** The node's key. A server that is listed twice has two connections of one leader. */
  readonly node: string;
};

export type TakeoverHooks = {
  /** Null while this coordinator may not change the server. */
  readonly token: () => LeaderToken | null;
  /** False for another process that has the node's address. */
  readonly isNode: (status: ServerStatus) => boolean;
  readonly onTakeover?: (() => void) | undefined;
};

export const LEADER_NAME_PREFIX = "clusterduck-leader/";
/** CLIENT LIST blocks Redis and returns about 400 bytes per client, so it is not sent to a server with more. */
export const TAKEOVER_CLIENTS_MAX = 20_000;
export const TAKEOVER_REPLY_BYTES_MAX = 32 * 2 ** 20;

/** Orders the connections of one term, which belongs to one process. */
let lastSerial = 0;

/** The takeovers of one server. */
export class ConnectionTakeover {
  readonly #hooks: TakeoverHooks;
  readonly #clock: Clock;
  #last: { readonly connection: RedisSocket; readonly term: number; readonly untilMs: number } | undefined;
  #name = "";
  #renewals = 0;

  constructor(hooks: TakeoverHooks, clock: Clock) {
    this.#hooks = hooks;
    this.#clock = clock;
  }

  /** The token with which the connection has to take over now. Null if its INFO can be used as it is. */
  dueToken(connection: RedisSocket, info: InfoFields): LeaderToken | null {
    const [token, last] = [this.#hooks.token(), this.#last];
    const isDone =
      last?.connection === connection &&
      last.term === token?.term &&
      this.#clock.monotonicMs() < last.untilMs;
    return token === null || isDone || !this.#hooks.isNode(parseStatus(info)) ? null : token;
  }

  /**
   * Names the connection and closes the older ones, as far as the server allows it.
   * @returns An INFO that ran afterwards.
   * @throws ConnectionError, or ReplyError if the server is busy or rejects INFO.
   */
  async run(connection: RedisSocket, token: LeaderToken, before: InfoFields): Promise<InfoFields> {
    const clientCount = numberOf(before, "connected_clients") ?? 0;
    let retryMs = Infinity;
    const client = (...args: readonly string[]): Promise<RedisReply> =>
      connection.send("CLIENT", args).catch((thrown: unknown) => {
        if (!(thrown instanceof ReplyError) || thrown.message.startsWith("BUSY")) throw thrown;
        // The operator may grant the right later, but each denial adds to ACL LOG.
        retryMs = thrown.message.startsWith("LOADING") ? 0 : TIMING.rareMs;
        return "";
      });
    const own = [token.installation, token.term, token.node, ++lastSerial].map(encodeURIComponent);
    this.#name = LEADER_NAME_PREFIX + own.join("/");
    const [, list, info] = await Promise.all([
      client("SETNAME", this.#name),
      clientCount <= TAKEOVER_CLIENTS_MAX ? client("LIST", "TYPE", "normal") : "",
      connection.send("INFO", []),
    ]);
    const kills = olderConnections(String(list), own).map((id) => client("KILL", "ID", id));
    const replies = kills.length === 0 ? [info] : await Promise.all([...kills, connection.send("INFO", [])]);
    this.#last = { connection, term: token.term, untilMs: this.#clock.monotonicMs() + retryMs };
    this.#hooks.onTakeover?.();
    return parseInfo(String(replies.at(-1)));
  }

  /** Adds a renewal to the name, as lease-names.ts describes. Only an acknowledged one is counted. */
  async renewLease(connection: RedisSocket, leaseMs: number): Promise<void> {
    if (this.#last?.connection !== connection) return;
    await connection.send("CLIENT", ["SETNAME", `${this.#name}/lease/${this.#renewals}/${leaseMs}`]);
    this.#renewals++;
  }
}

/**
 * The client IDs of earlier leaders, and of connections that this leader has given up. A higher term is left alone but
 * does not stop this leader, because it may be a leftover of the coordinators from before a restore.
 */
function olderConnections(list: string, [installation, term, node, serial]: readonly string[]): string[] {
  const prefix = ` name=${LEADER_NAME_PREFIX}${installation}/`;
  return list.split("\n").flatMap((line) => {
    const [itsTerm, itsNode, itsSerial] = line.split(prefix)[1]?.split(/[/ ]/) ?? [];
    const isOlder =
      Number(itsTerm) < Number(term) ||
      (itsTerm === term && itsNode === node && Number(itsSerial) < Number(serial));
    return isOlder ? [line.slice("id=".length, line.indexOf(" "))] : [];
  });
}
