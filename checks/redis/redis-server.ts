import type { Clock } from "../../common/clock.js";
import type { CheckConfig } from "../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import type { Facts } from "../../common/model/observation.js";
import { ConnectionError, isHangUp } from "../../redis/resp/connection-error.js";
import { RedisConnection } from "../../redis/resp/connection.js";
import type { RedisEndpoint, RedisLine } from "../../redis/resp/connection.js";
import { numberOf, parseInfo } from "../../redis/info-text.js";
import { factsOf } from "./judge-info.js";
import { ReplyError } from "../../redis/resp/reply-reader.js";
import type { Reply } from "../../redis/resp/reply-reader.js";
import { parseRole, roleFromInfo } from "../../redis/role.js";
import type { RedisRole } from "../../redis/role.js";
import { endpointAs } from "../../redis/endpoint.js";

/** A Redis that lives answers these within a millisecond. */
const ANSWER_MS = 2_000;
/** One that does not seem to live gets a chance. */
const LAST_WORD_MS = 100;

/** They change nothing, and may be asked twice. */
const QUESTIONS: ReadonlySet<string> = new Set(["ROLE", "INFO", "PING"]);

/** In a row. An agent fences once by itself, and once more when the leader says so. */
const HANG_UPS_MAX = 2;

/** Refuses at once whoever connects to it. */
export const NOBODY = ["127.0.0.1", "0"] as const;
/** Whom a server names that follows nobody, and does not lead either. */
export const NOBODY_ADDR = NOBODY.join(":");

/** Redis's own, `replica-priority`. */
const PRIORITY_DEFAULT = 100;

/** What helps where its user may not change roles, in the words of Redis's ACL. */
export const RIGHTS_HINT =
  "Let the user of this cluster's checks do that: ACL SETUSER NAME +role +info +replicaof +wait +client|pause +client|unpause +client|kill +config|get +config|set +config|rewrite";

export type Standing = {
  readonly role: RedisRole;
  /** Its own wish: whoever has the lowest number takes over before others, and one with 0 never does. */
  readonly priority: number;
  /** It has no keys. Asked only of a replica at offset 0, which says nothing of its data. */
  readonly isEmpty?: boolean;
};

/** Offsets are bytes of the replication stream. */
export type Extent = {
  readonly lineage: string;
  readonly offset: number;
  /** The lineage that it had before it led. */
  readonly earlier: string;
  readonly partedAt: number;
};

/** Another one after each start of the server. Empty: it does not say. */
export async function askRun(line: RedisLine): Promise<string> {
  return parseInfo(String(await line.send("INFO", ["server"]))).get("run_id") ?? "";
}

export type RedisServerOptions = {
  /** Those of its cluster. */
  readonly checks: readonly CheckConfig[];
  readonly addr: string;
  readonly clock: Clock;
  /** The checks get no answer from it. */
  readonly isSilent: boolean;
  /** Left out: over the network. */
  readonly connect?: ((addr: string) => RedisLine) | undefined;
};

/**
 * One start of one Redis whose role is changed. No command is sent twice, for one that may have been done must not be done
 * again unseen. A question is, where the server hangs up: each that is fenced does, and it may have the newest data.
 * Every method throws ClusterduckError UNREACHABLE, or CONFLICT where it refuses.
 */
export class RedisServer {
  readonly addr: string;
  readonly #checks: readonly CheckConfig[];
  readonly #endpoint: () => Promise<RedisEndpoint>;
  readonly #connect: RedisServerOptions["connect"];
  #connection: RedisLine;
  /** Resolves when the connection is open, and leads to the start of the server that was met first. */
  #met: Promise<void> | null = null;
  /** Of that start; null: none was met yet, empty: it does not say. */
  #run: string | null = null;
  /** It did not answer in time, or nobody needs it any more. */
  #isGivenUp = false;
  readonly #clock: Clock;
  /** How long it has for an answer. Milliseconds. */
  #answerMs: number;
  /** Whose password was last seen to. */
  #shownTo = "";

  constructor({ checks, addr, clock, isSilent, connect }: RedisServerOptions) {
    this.addr = addr;
    this.#checks = checks;
    this.#clock = clock;
    this.#answerMs = isSilent ? LAST_WORD_MS : ANSWER_MS;
    this.#endpoint = endpointAs(checks, addr);
    this.#connect = connect;
    this.#connection = this.#newConnection();
  }

  /** It seems to live, whatever the checks say. */
  get hasAnswered(): boolean {
    return this.#answerMs === ANSWER_MS;
  }

  async role(): Promise<RedisRole> {
    return parseRole(await this.#ask("ROLE"));
  }

  /** Another one after each start. */
  async run(): Promise<string> {
    return parseInfo(String(await this.#ask("INFO", "server"))).get("run_id") ?? "";
  }

  /** All that checks know of it, too. */
  async facts(): Promise<Facts> {
    const fields = parseInfo(String(await this.#ask("INFO")));
    return factsOf({ role: roleFromInfo(fields), fields });
  }

  /** Also how far its data are, when its primary is gone or has begun to send others: ROLE has forgotten that. */
  async standing(): Promise<Standing> {
    const fields = parseInfo(String(await this.#ask("INFO", "replication")));
    const role = roleFromInfo(fields);
    const offset = Number(fields.get("master_repl_offset"));
    return {
      role: role.kind === "replica" ? { ...role, offset } : role,
      priority: numberOf(fields, "slave_priority") ?? PRIORITY_DEFAULT,
      ...(role.kind === "replica" && offset === 0 ? { isEmpty: (await this.facts()).keys === "0" } : {}),
    };
  }

  /** Whether it takes no writes though it leads: `full` when it cannot save them, `loading` while it reads its data. */
  async distress(): Promise<"" | "full" | "loading"> {
    try {
      await this.#ask("PING");
      return "";
    } catch (thrown) {
      const words = thrown instanceof Error && thrown.cause instanceof ReplyError ? thrown.cause.message : "";
      if (words.startsWith("MISCONF")) return "full";
      if (words.startsWith("LOADING")) return "loading";
      throw thrown;
    }
  }

  /** How far its data go, and since where they are its own: until there they were those of whom it followed. */
  async extent(): Promise<Extent> {
    const fields = parseInfo(String(await this.#ask("INFO", "replication")));
    return {
      lineage: fields.get("master_replid") ?? "",
      offset: Number(fields.get("master_repl_offset")),
      earlier: fields.get("master_replid2") ?? "",
      partedAt: Number(fields.get("second_repl_offset")) - 1,
    };
  }

  /** Whoever writes waits, for this long at most, milliseconds. Redis 6.2. */
  async pauseWrites(durationMs: number): Promise<void> {
    await this.#ask("CLIENT", "PAUSE", String(durationMs), "WRITE");
  }

  async resumeWrites(): Promise<void> {
    await this.#ask("CLIENT", "UNPAUSE");
  }

  async lead(): Promise<void> {
    await this.#ask("REPLICAOF", "NO", "ONE");
  }

  /**
   * It follows nobody, and so takes no writes: its replicas keep their data and stay, no others are let in, and when it
   * leads again they need only what they missed.
   */
  async fence(): Promise<void> {
    await this.#ask("REPLICAOF", ...NOBODY);
  }

  async follow(addr: string): Promise<void> {
    const primary = parseAddress(addr);
    if (primary.kind === "unix") throw new ClusterduckError("CONFLICT", `Nobody can replicate from ${addr}`);
    if (this.#shownTo !== addr) await this.showPassword(addr);
    await this.#ask("REPLICAOF", primary.host, String(primary.port));
  }

  /**
   * Lets it show its primary the password that checks show there, unless somebody has given it one of its own to show.
   * Resolves to whether that has changed.
   */
  async showPassword(primary: string): Promise<boolean> {
    this.#shownTo = primary;
    try {
      const { username = "", passwords } = await this.#endpoint();
      if (passwords.length === 0) return false;
      const [, shown = ""] = (await this.#ask("CONFIG", "GET", "masterauth")) as readonly string[];
      const isOurs = shown === "" || passwords.includes(shown);
      const wanted = isOurs ? await this.#passwordAt(primary) : undefined;
      if (wanted === undefined || wanted === shown) return false;
      await this.#ask("CONFIG", "SET", "masteruser", username);
      await this.#ask("CONFIG", "SET", "masterauth", wanted);
      return true;
    } catch {
      // Its user may not, and somebody may have seen to it. What else is wrong, other commands tell.
      return false;
    }
  }

  async #passwordAt(addr: string): Promise<string | undefined> {
    const primary = new RedisServer({
      ...{ checks: this.#checks, addr, clock: this.#clock },
      isSilent: false,
      connect: this.#connect,
    });
    try {
      await primary.role();
      return primary.#connection.password;
    } finally {
      primary.close();
    }
  }

  /** Many a client finds the new primary only when the old one hangs up. */
  async dropClients(): Promise<void> {
    await this.#ask("CLIENT", "KILL", "TYPE", "normal");
    await this.#ask("CLIENT", "KILL", "TYPE", "pubsub");
  }

  /** Lets it begin in its present role when it is started again; without a file of its own it cannot. */
  async keepRole(): Promise<void> {
    await this.#ask("CONFIG", "REWRITE").catch(() => undefined);
  }

  close(): void {
    this.#isGivenUp = true;
    this.#connection.destroy();
  }

  async #ask(name: string, ...args: readonly string[]): Promise<Reply> {
    const answerMs = this.#answerMs;
    const cancel = this.#clock.after(answerMs, () => {
      this.#isGivenUp = true;
      this.#connection.destroy(new ConnectionError("closed", `no answer to ${name} within ${answerMs} ms`));
    });
    try {
      const reply = await this.#send(name, args, QUESTIONS.has(name) ? HANG_UPS_MAX : 0);
      this.#answerMs = ANSWER_MS;
      return reply;
    } catch (thrown) {
      throw this.#explain(thrown, [name, ...args].join(" "));
    } finally {
      cancel();
    }
  }

  async #send(name: string, args: readonly string[], hangUpsMax: number): Promise<Reply> {
    const connection = this.#connection;
    try {
      await (this.#met ??= this.#meet(connection));
      return await connection.send(name, args);
    } catch (thrown) {
      if (hangUpsMax === 0 || this.#isGivenUp || !isHangUp(thrown)) throw thrown;
      // Another question may have met the same end.
      if (connection === this.#connection) {
        this.#connection = this.#newConnection();
        this.#met = null;
      }
      return this.#send(name, args, hangUpsMax - 1);
    }
  }

  /** What was found out about a server says nothing of its next start, which may have no data. */
  async #meet(connection: RedisLine): Promise<void> {
    await connection.open();
    const run = await askRun(connection).catch((thrown: unknown) => {
      if (thrown instanceof ReplyError) return "";
      throw thrown;
    });
    if (this.#run === "") throw new Error("it has closed the connection");
    if (this.#run !== null && this.#run !== run) throw new Error("it has started anew");
    this.#run = run;
  }

  #newConnection(): RedisLine {
    return this.#connect?.(this.addr) ?? new RedisConnection(this.#endpoint, () => undefined);
  }

  #explain(thrown: unknown, command: string): ClusterduckError {
    if (thrown instanceof ClusterduckError) return thrown;
    const cause = messageOf(thrown);
    if (!(thrown instanceof ReplyError))
      return new ClusterduckError("UNREACHABLE", `Cannot reach ${this.addr}: ${cause}`, { cause: thrown });
    const hint = /^(NOPERM|NOAUTH|WRONGPASS)/.test(cause) ? RIGHTS_HINT : undefined;
    const message = `${this.addr} refuses ${command}: ${cause}`;
    return new ClusterduckError("CONFLICT", message, {
      cause: thrown,
      ...(hint === undefined ? {} : { hint }),
    });
  }
}
