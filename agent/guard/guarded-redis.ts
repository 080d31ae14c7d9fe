import { NOBODY, NOBODY_ADDR, askRun } from "../../checks/redis/redis-server.js";
import { endpointAs } from "../../redis/endpoint.js";
import { RedisConnection } from "../../redis/resp/connection.js";
import type { RedisLine } from "../../redis/resp/connection.js";
import { parseInfo } from "../../redis/info-text.js";
import type { InfoFields } from "../../redis/info-text.js";
import { joinAddress } from "../../redis/role.js";
import { canonicalAddress } from "../../common/model/address.js";
import type { CheckConfig } from "../../common/config/model.js";
import { FollowedPrimary } from "./followed-primary.js";
import type { Connect } from "./followed-primary.js";

export type Seen = {
  /** Another one after each start of the server. */
  readonly run: string;
  /** Another one each time that it leads though it has followed; empty: it never has. */
  readonly promotion: string;
  readonly place: "leading" | "following" | "fenced";
};

/** A Redis as the agent beside it speaks to it. One that stands still answers when it wakes, however late. */
export interface GuardedRedis {
  /** Called when it hangs up while it is asked nothing: it may be about to start anew. */
  onLoss: () => void;
  /** Called when whom it follows has ended, also if somebody is there again; once more at every look, as long as it follows. */
  onPrimaryEnd: (primary: string) => void;
  /** @throws ConnectionError when it is gone, ReplyError while it is loading or when it refuses. */
  look(): Promise<Seen>;
  /**
   * Has it take no writes. Sent at once, so that one that stands still does it first when it wakes. If it has started since
   * `run`, it gives its data to nobody, either. @throws as `look`.
   */
  fence(run: string): Promise<void>;
  /** Has it follow nobody, if it still follows `primary`: resolves to whether it did. @throws as `look`. */
  part(primary: string): Promise<boolean>;
  /** Addresses of those that still followed it after this call. @throws as `look`. */
  followers(): Promise<ReadonlySet<string>>;
  close(): void;
}

/** More than any primary has: WAIT then asks all of them, and waits for its time. */
const ALL = "1000";
const FOLLOWERS_ANSWER_MS = 40;
/** Writes wait for so long at the most, should nobody be left to say more. Milliseconds. */
const HELD_MS = 1_000;
/** As Redis shows that it never had another replication id. */
const NONE = "0".repeat(40);

export class RedisBeside implements GuardedRedis {
  readonly #connect: Connect;
  readonly #addr: string;
  readonly #primary: FollowedPrimary;
  #connection: RedisLine | null = null;
  #run = "";
  onLoss = (): void => undefined;
  onPrimaryEnd = (_primary: string): void => undefined;

  /** @param checks Those of its cluster. */
  constructor(
    checks: readonly CheckConfig[],
    addr: string,
    connect: Connect = (at, onLoss) => new RedisConnection(endpointAs(checks, at), onLoss),
  ) {
    this.#connect = connect;
    this.#addr = addr;
    this.#primary = new FollowedPrimary(connect, (primary) => this.onPrimaryEnd(primary));
  }

  async look(): Promise<Seen> {
    const connection = await this.#open();
    const fields = await replication(connection);
    const primary = primaryOf(fields);
    const place = primary === null ? "leading" : primary === NOBODY_ADDR ? "fenced" : "following";
    this.#primary.watch(place === "following" ? primary : null);
    const earlier = fields.get("master_replid2") ?? NONE;
    return { run: this.#run, place, promotion: earlier === NONE ? "" : earlier };
  }

  async fence(run: string): Promise<void> {
    const connection = await this.#open();
    const tell = (...words: readonly string[]): Promise<unknown> =>
      connection.send("CLIENT", words).catch(() => undefined);
    const isNew = run !== "" && run !== this.#run;
    // All in one go: should the server stand still now, it does this before all else when it wakes.
    // While it loads its data it refuses to follow nobody, and would take writes before it is asked again.
    if (isNew) void tell("PAUSE", String(HELD_MS), "WRITE");
    const isFenced = connection.send("REPLICAOF", NOBODY);
    // One that has asked for a copy of all data would still get it, and lose its own.
    if (isNew) void tell("KILL", "TYPE", "replica");
    await isFenced;
    // Many a client looks for the primary only when the one that it knows hangs up.
    await Promise.all([tell("KILL", "TYPE", "normal"), tell("KILL", "TYPE", "pubsub")]);
    if (isNew) await tell("UNPAUSE");
  }

  async part(primary: string): Promise<boolean> {
    const connection = await this.#open();
    if (primaryOf(await replication(connection)) !== primary) return false;
    await connection.send("REPLICAOF", NOBODY);
    return true;
  }

  async followers(): Promise<ReadonlySet<string>> {
    const connection = await this.#open();
    const before = Number((await replication(connection)).get("master_repl_offset"));
    // The first question makes the stream longer, and the answer to the second one shows who has read that.
    await connection.send("WAIT", [ALL, String(FOLLOWERS_ANSWER_MS)]);
    await connection.send("WAIT", [ALL, String(FOLLOWERS_ANSWER_MS)]);
    const after = await replication(connection);
    return new Set(
      [...after].flatMap(([name, text]) => (/^slave\d+$/.test(name) ? follower(text, before) : [])),
    );
  }

  close(): void {
    this.#primary.watch(null);
    this.#connection?.destroy();
  }

  async #open(): Promise<RedisLine> {
    if (this.#connection === null || this.#connection.isEnded)
      this.#connection = this.#connect(this.#addr, () => this.onLoss());
    const connection = this.#connection;
    if (connection.isOpen) return connection;
    await connection.open();
    this.#run = await askRun(connection);
    return connection;
  }
}

async function replication(connection: RedisLine): Promise<InfoFields> {
  return parseInfo(String(await connection.send("INFO", ["replication"])));
}

/** Null: nobody, it leads. */
function primaryOf(fields: InfoFields): string | null {
  if (fields.get("role") === "master") return null;
  return joinAddress(fields.get("master_host"), fields.get("master_port"));
}

/** Source: https://redis.io/docs/latest/commands/info/, "slaveXXX". */
function follower(text: string, before: number): readonly string[] {
  const fields = new Map(text.split(",").map((part) => part.split("=", 2) as [string, string]));
  const hasRead = fields.get("state") === "online" && Number(fields.get("offset")) > before;
  return hasRead ? [canonicalAddress(joinAddress(fields.get("ip"), fields.get("port")))] : [];
}
