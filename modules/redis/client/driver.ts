/** The commands that read and change the replication role of one Redis server. */
import type { Clock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { ClusterduckError, causedBy, messageOf } from "../../../common/errors.js";
import { parseAddress } from "../../../common/model/address.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { ConfigRewrites } from "./config-rewrites.js";
import { endpointLoader, isSameRedisUser } from "../../../common/redis/endpoint.js";
import { parseInfo } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { ConnectionError, isHangUp } from "../../../common/redis/resp/connection-error.js";
import { CLIENT_NAME, RedisConnection } from "../../../common/redis/resp/connection.js";
import type { RedisSocket } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import { SAVE_ACL } from "../../../common/redis/save-hints.js";
import { HELLO_CHANNEL } from "../../../common/redis/sentinel-hellos.js";
import { FENCE_TARGET, parseStatus } from "../../../common/redis/status.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { SAMPLED_SECTIONS, Sampler } from "./sampler.js";
import { LEADER_NAME_PREFIX, TAKEOVER_REPLY_BYTES_MAX, ConnectionTakeover } from "./takeover.js";
import type { TakeoverHooks } from "./takeover.js";

/** @param onLoss Called when the server closes an idle connection. */
export type ConnectRedis = (addr: string, onLoss: () => void) => RedisSocket;

export type DriverOptions = {
  readonly addr: string;
  /** The cluster's health checks, whose credentials and TLS settings the driver uses. */
  readonly checks: readonly CheckConfig[];
  readonly clock: Clock;
  /** Null waits indefinitely, so that commands stay queued for a server that is stopped. */
  readonly timeoutMs: number | null;
  readonly onLoss?: () => void;
  /** Only commands that read are sent. All others succeed without reaching the server. */
  readonly isDryRun?: boolean;
  /**
   * The IP address and port to use for each node's name. Callers and TLS see only the names. If a lost node's address
   * has passed to another node, it counts as that of the earlier entry.
   */
  readonly routes?: () => Readonly<Record<string, string>>;
  /** Only for the leader. Each connection then yields a status only after a `ConnectionTakeover`. */
  readonly leader?: TakeoverHooks;
  /** Replaces the network in tests. */
  readonly connect?: ConnectRedis | undefined;
};

export const ACL_HINT = `Grant these ACL rights to the user of the cluster's health checks (NAME is its username, or default): \`ACL SETUSER NAME +info +replicaof +client|pause +client|unpause +client|kill +client|list +client|setname +config|get +config|set +config|rewrite +script|kill\`. ${SAVE_ACL}`;

export const LOGIN_HINT =
  "Correct the username and password of the cluster's health check. If the servers have different passwords, list both as `password: [NEW, OLD]`: duckctl config edit";

/** How often INFO reconnects. Fencing closes all client connections twice: by the agent, then by the leader. */
const RECONNECTS_MAX = 2;
/** Bounds the write pause of a restarted server if the process that fences it dies before lifting it. */
const RESTART_PAUSE_MS = 1_000;
const READ_COMMAND = /^(INFO|PING|CLIENT INFO|CONFIG GET)\b/;

/**
 * Only the methods that read INFO open a connection. Commands use the connection of the last status and are never resent,
 * so a command cannot reach a process that restarted, perhaps without its data, after the caller examined it.
 *
 * Methods throw ClusterduckError: UNREACHABLE, or CONFLICT when the server rejects the command. `cause` has the original.
 */
export class RedisDriver {
  readonly addr: string;
  #options: DriverOptions;
  #connection: RedisSocket | null = null;
  /** ACLs written for Sentinel allow only SLAVEOF, so the driver switches to it if REPLICAOF is denied. */
  #roleCommand: "REPLICAOF" | "SLAVEOF" = "REPLICAOF";
  #isClosed = false;
  #requestsInFlight = 0;
  /** The connection that delivered the last status. */
  #lastServed: RedisSocket | null = null;
  /** Continues the last status of the current connection. */
  #sampler: Sampler | null = null;
  /** The logins in flight, by their credentials. */
  readonly #logins = new Map<string, Promise<string | undefined>>();
  readonly #rewrites: ConfigRewrites;
  readonly #takeover: ConnectionTakeover | undefined;

  constructor(options: DriverOptions) {
    this.addr = options.addr;
    this.#rewrites = new ConfigRewrites(options.clock);
    this.#takeover = options.leader && new ConnectionTakeover(options.leader, options.clock);
    this.#options = options;
  }

  async status(): Promise<ServerStatus> {
    return (await this.inspect()).status;
  }

  /** The status, and all fields of INFO. */
  async inspect(): Promise<{ readonly status: ServerStatus; readonly fields: InfoFields }> {
    const fields = await this.#info(RECONNECTS_MAX, false);
    this.#lastServed = this.#connection;
    const reported = parseStatus(fields);
    const status = this.#withNames(reported);
    this.#sampler = Sampler.after(fields, status, reported.source);
    return { status, fields };
  }

  /**
   * Updates the last status at a fraction of its cost. Resolves to null if `status` is needed, because the server or the
   * connection has changed. The result has the uptime, the counters and `isShuttingDown` of that status.
   */
  async sample(): Promise<ServerStatus | null> {
    const sampler = this.#sampler;
    if (sampler === null || this.#connection?.isOpen !== true) return null;
    try {
      const reply = await this.#request("INFO", sendSample, "deadline");
      return sampler === this.#sampler ? sampler.read(String(reply)) : null;
    } catch (thrown) {
      this.#sampler = null;
      if (this.#isClosed || (replyErrorOf(thrown) === "" && !isHangUp(driverCause(thrown)))) throw thrown;
      return null;
    }
  }

  /** Like `status`, but first increments the server's `failsafeQueries`. The status may be as old as the call. */
  async countedStatus(): Promise<ServerStatus> {
    const fields = await this.#info(RECONNECTS_MAX, true);
    const wouldCount = this.#options.isDryRun === true && fields.has("total_error_replies");
    return { ...this.#withNames(parseStatus(fields)), ...(wouldCount ? { failsafeQueries: 0 } : {}) };
  }

  /** Increments `failsafeQueries`. Every user may send HELLO, and no client asks for protocol version 0. */
  countQuery(): void {
    if (this.#options.isDryRun !== true) void this.#connection?.send("HELLO", ["0"]).catch(ignore);
  }

  info(): Promise<InfoFields> {
    return this.#info(RECONNECTS_MAX, false);
  }

  /** Where the newest connection leads. Null if that is unknown. */
  get peer(): "local" | "remote" | null {
    return this.#connection?.peer ?? null;
  }

  /** Whether the server has required a password of the newest connection. */
  get isAuthenticated(): boolean {
    return this.#connection?.password !== undefined;
  }

  /** Whether the server has closed the connection of the last status, as it does when it exits. */
  get isClosedByServer(): boolean {
    return this.#lastServed?.isClosedByServer === true;
  }

  get remoteIp(): string | undefined {
    return this.#connection?.remoteIp;
  }

  /** The server's host has accepted the newest connection, which it does even for a stalled server. */
  get isAccepted(): boolean {
    return this.peer !== null || this.#connection?.isConnected === true;
  }

  async #info(reconnects: number, isCounted: boolean): Promise<InfoFields> {
    if (!this.#isClosed && (this.#connection === null || this.#connection.isEnded)) {
      this.#connection = this.#connect();
      this.#sampler = null;
    }
    const { clock, timeoutMs } = this.#options;
    const takeover = this.#takeover;
    const sendInfo = async (connection: RedisSocket): Promise<InfoFields> => {
      if (!connection.isOpen) await connection.open();
      for (;;) {
        const sentMs = clock.monotonicMs();
        const send = (): Promise<RedisReply> => {
          if (isCounted) this.countQuery();
          return connection.send("INFO", []);
        };
        const reply = await (isCounted && connection.together !== undefined
          ? connection.together(send)
          : send());
        const fields = parseInfo(String(reply));
        const token = takeover?.dueToken(connection, fields);
        const current = takeover && token ? await takeover.run(connection, token, fields) : fields;
        // A reply that was buffered while this process was stalled is too old to act on.
        if (isCounted || timeoutMs === null || clock.monotonicMs() - sentMs <= timeoutMs) return current;
      }
    };
    try {
      const fields = (await this.#request("INFO", sendInfo, "deadline")) as InfoFields;
      this.#rewrites.onInfo(fields);
      return fields;
    } catch (thrown) {
      if (reconnects === 0 || this.#isClosed || !isHangUp(driverCause(thrown))) throw thrown;
      return this.#info(reconnects - 1, isCounted);
    }
  }

  /** Whether the server rejects writes because it cannot persist them. */
  isRejectingWrites(): Promise<boolean> {
    return this.#send("PING").then(
      () => false,
      (thrown: unknown) => replyErrorOf(thrown).startsWith("MISCONF"),
    );
  }

  /** Resolves on any reply, also an error. */
  async ping(): Promise<void> {
    await this.#send("PING").catch((thrown: unknown) => {
      if (replyErrorOf(thrown) === "") throw thrown;
    });
  }

  async promote(): Promise<void> {
    await this.#changeRole("NO", "ONE");
  }

  async replicateFrom(addr: string): Promise<void> {
    const primary = parseAddress(this.#routeTo(addr));
    if (primary.kind === "unix")
      throw new ClusterduckError("CONFLICT", `Redis cannot replicate from the Unix socket ${addr}`, {
        hint: "Give that server a TCP port, and add it as HOST:PORT. Then remove the node of the socket",
      });
    await this.#changeRole(primary.host, String(primary.port));
  }

  /**
   * Makes the server a replica without a primary. It keeps its data and offset, rejects writes, and refuses to start a
   * sync to other replicas.
   */
  async detach(): Promise<void> {
    await this.#changeRole(...FENCE_TARGET);
  }

  /**
   * Detaches a primary and closes its client connections. The commands that stop writes are sent together, so a
   * stopped server runs them as soon as it continues.
   * @param hasRestarted The server may hold less than its replicas, which must not finish a sync from it.
   */
  async fence({ hasRestarted }: { readonly hasRestarted: boolean }): Promise<void> {
    // A server that is loading rejects REPLICAOF, and would accept writes before the next attempt.
    if (hasRestarted) void this.pauseWrites(RESTART_PAUSE_MS).catch(ignore);
    const detached = this.detach();
    if (hasRestarted) void this.#send("CLIENT", "KILL", "TYPE", "replica").catch(ignore);
    await detached;
    await this.dropClients();
    if (hasRestarted) await this.resumeWrites().catch(ignore);
  }

  /** Checks the right to change roles. Redis applies ACLs before it rejects the invalid port, so nothing changes. */
  canChangeRole(): Promise<boolean> {
    return this.#changeRole("127.0.0.1", "none").then(
      () => true,
      (thrown: unknown) => !isForbidden(thrown),
    );
  }

  async pauseWrites(durationMs: number): Promise<void> {
    await this.#send("CLIENT", "PAUSE", String(durationMs), "WRITE");
  }

  async resumeWrites(): Promise<void> {
    await this.#send("CLIENT", "UNPAUSE");
  }

  /** Disconnects clients, because many look for the new primary only when their connection closes. Best effort. */
  async dropClients(): Promise<void> {
    await Promise.all(
      ["normal", "pubsub"].map((type) => this.#send("CLIENT", "KILL", "TYPE", type).catch(ignore)),
    );
  }

  /** Like `dropClients`, but spares clusterduck's own connections, such as a running backup. False if it may not list them. */
  async dropApplicationClients(): Promise<boolean> {
    const clients = await this.applicationClients();
    if (clients === null) return false;
    const filters = clients.map((line) => ["ID", line.slice("id=".length, line.indexOf(" "))]);
    await Promise.all(
      [...filters, ["TYPE", "pubsub"]].map((filter) => this.#send("CLIENT", "KILL", ...filter).catch(ignore)),
    );
    return true;
  }

  /** The reply to CLIENT LIST, without subscribers. Null if it may not list them. */
  async clientList(): Promise<string | null> {
    const list = await this.#send("CLIENT", "LIST", "TYPE", "normal").catch(() => null);
    return typeof list === "string" ? list : null;
  }

  /** Only for the leader, once a quorum has confirmed it after the previous call ended. */
  async renewLease(leaseMs: number): Promise<void> {
    await this.#request("CLIENT SETNAME", async (connection) =>
      this.#takeover?.renewLease(connection, leaseMs),
    );
  }

  /** The lines of CLIENT LIST, without subscribers and clusterduck's own connections. Null if it may not list them. */
  async applicationClients(): Promise<readonly string[] | null> {
    const list = await this.clientList();
    if (list === null) return null;
    const isOwn = (line: string): boolean =>
      line.includes(` name=${CLIENT_NAME} `) || line.includes(` name=${LEADER_NAME_PREFIX}`);
    return list.split("\n").filter((line) => line.startsWith("id=") && !isOwn(line));
  }

  async commandStats(): Promise<InfoFields> {
    return parseInfo(String(await this.#send("INFO", "commandstats")));
  }

  /** Writes the role to the configuration file. Best effort: a server may have no file. */
  async persistConfig(): Promise<void> {
    await this.rewriteConfig().then(
      () => this.#rewrites.onSuccess(),
      (thrown: unknown) => this.#rewrites.onError(replyErrorOf(thrown)),
    );
  }

  async rewriteConfig(): Promise<void> {
    await this.#send("CONFIG", "REWRITE");
  }

  /** Why the server could not write its configuration file. Undefined unless the last attempt failed. */
  get rewriteError(): string | undefined {
    return this.#rewrites.error;
  }

  /** Whether `persistConfig` should be repeated now, because the configuration file may be outdated. */
  isRewriteDue(): Promise<boolean> {
    return this.#rewrites.isDue(() => this.commandStats());
  }

  /** This connection as the server sees it. */
  async clientInfo(): Promise<string> {
    return String(await this.#send("CLIENT", "INFO"));
  }

  /** Each Sentinel that monitors the server subscribes to its hello channel. 0 if PUBSUB is denied. */
  async countSentinels(): Promise<number> {
    const reply = await this.#send("PUBSUB", "NUMSUB", HELLO_CHANNEL).catch((thrown: unknown) => {
      if (!isForbidden(thrown)) throw thrown;
    });
    const count = Array.isArray(reply) ? Number(reply[1]) : 0;
    if (count === 0) return 0;
    // The readiness check subscribes too, for a few seconds.
    const list = String(await this.#send("CLIENT", "LIST", "TYPE", "pubsub").catch(ignore));
    return count - list.split("\n").filter((line) => line.includes(` name=${CLIENT_NAME} `)).length;
  }

  async getConfig(name: string): Promise<string> {
    const reply = await this.#send("CONFIG", "GET", name);
    return Array.isArray(reply) ? String(reply[1] ?? "") : "";
  }

  async setConfig(name: string, value: string): Promise<void> {
    await this.#request(`CONFIG SET ${name}`, (connection) =>
      connection.send("CONFIG", ["SET", name, value]),
    );
  }

  /**
   * Sets `masterauth` to the health check's password that the primary accepts. The operator's own password stays if it
   * works or belongs to another user. Best effort. Resolves to whether it changed.
   * @param primary This driver itself for the primary, which needs the password once it is demoted.
   * @param otherSources The operator's own password also counts as working if one of these accepts it.
   */
  async setMasterAuth(primary: RedisDriver, otherSources: readonly RedisDriver[] = []): Promise<boolean> {
    try {
      const { username = "", passwords } = await endpointLoader(this.#options.checks, this.addr)();
      if (passwords.length === 0) return false;
      const [masteruser, current] = await Promise.all([
        this.getConfig("masteruser"),
        this.getConfig("masterauth"),
      ]);
      // An empty value cannot become outdated, and a demotion sets it.
      if (current === "" && primary === this) return false;
      const isManaged = current === "" || passwords.includes(current);
      const isCheckUser = current === "" || isSameRedisUser(masteruser, username);
      // A password that is not valid UTF-8 was garbled by decoding, so it cannot be tested.
      if (!isManaged && (!isCheckUser || current.includes("\ufffd"))) return false;
      // A rotation may have removed the current password from the check already.
      const candidates = isManaged ? passwords : [current, ...passwords];
      for (const user of isCheckUser ? [username] : [masteruser, username]) {
        const password = await primary.#findAcceptedPassword(user, candidates);
        if (password === undefined) continue;
        if (password === current && isSameRedisUser(user, masteruser)) return false;
        for (const source of isManaged ? [] : otherSources)
          if ((await source.#findAcceptedPassword(user, candidates)) === current) return false;
        // The operator may have set a password during these logins.
        if ((await this.getConfig("masterauth")) !== current) return false;
        await this.setConfig("masteruser", user);
        await this.setConfig("masterauth", password);
        return true;
      }
      return false;
    } catch {
      return false;
    }
  }

  /** Stops a script or function that has not written. Resolves to whether it did. */
  async stopScript(): Promise<boolean> {
    const replies = await Promise.allSettled(["SCRIPT", "FUNCTION"].map((name) => this.#send(name, "KILL")));
    return replies.some(({ status }) => status === "fulfilled");
  }

  /** Closes the connection once it is idle, so that the next one has these settings. Until then, commands still reach a stalled server. */
  async reconfigure(checks: DriverOptions["checks"]): Promise<void> {
    const connection = this.#connection;
    this.#options = { ...this.#options, checks };
    do {
      if (connection?.isOpen === true) await this.ping().catch(ignore);
      // The next command of an operation follows the last reply before any timer.
      await this.#options.clock.sleep(TIMING.instantMs);
    } while (connection === this.#connection && connection?.isOpen === true && this.#requestsInFlight > 0);
    if (connection === this.#connection) this.disconnect();
  }

  /** Closes the connection. The next status opens a new one, and resolves the address again. */
  disconnect(): void {
    if (this.#connection !== null) this.#end(this.#connection, null);
  }

  close(): void {
    this.#isClosed = true;
    this.disconnect();
  }

  /**
   * The first of the passwords that the server accepts now. Undefined if it needs none or rejects all. An open
   * connection stays authenticated when the password changes, so this takes a new one. Concurrent callers share it.
   */
  async #findAcceptedPassword(user: string, passwords: readonly string[]): Promise<string | undefined> {
    if (passwords.every((each) => each === this.#connection?.password)) return passwords[0];
    const key = JSON.stringify([user, passwords]);
    const login =
      this.#logins.get(key) ?? this.#logIn(user, passwords).finally(() => this.#logins.delete(key));
    this.#logins.set(key, login);
    return login;
  }

  async #logIn(user: string, passwords: readonly string[]): Promise<string | undefined> {
    const load = this.#endpointLoader();
    const login = { username: user || undefined, passwords, database: 0, isBrief: true };
    const fresh = new RedisDriver(this.#options);
    fresh.#connection = new RedisConnection(async () => ({ ...(await load()), ...login }), ignore);
    try {
      await fresh.#request("AUTH", (connection) => connection.open().then(() => null), "deadline");
      return fresh.#connection.password;
    } catch (thrown) {
      if (replyErrorOf(thrown).startsWith("WRONGPASS")) return undefined;
      throw thrown;
    } finally {
      fresh.close();
    }
  }

  async #changeRole(host: string, port: string): Promise<void> {
    try {
      await this.#send(this.#roleCommand, host, port);
    } catch (thrown) {
      if (!isForbidden(thrown)) throw thrown;
      const other = this.#roleCommand === "REPLICAOF" ? "SLAVEOF" : "REPLICAOF";
      await this.#send(other, host, port).then(
        () => (this.#roleCommand = other),
        (retryError: unknown) => {
          if (isForbidden(retryError)) throw thrown;
          this.#roleCommand = other;
          throw retryError;
        },
      );
    }
  }

  #send(name: string, ...args: readonly string[]): Promise<RedisReply> {
    return this.#request([name, ...args].join(" "), (connection) => connection.send(name, args));
  }

  /**
   * @param timer Only INFO uses a `deadline`, which a stall extends. For other commands the timeout is a safety limit:
   * it stops a leader that was stalled for so long that another one may have taken over.
   */
  async #request<Reply>(
    command: string,
    send: (connection: RedisSocket) => Promise<Reply>,
    timer: "after" | "deadline" = "after",
  ): Promise<Reply | "OK"> {
    const { clock, timeoutMs, isDryRun = false } = this.#options;
    if (isDryRun && !READ_COMMAND.test(command)) return "OK";
    const connection = this.#connection;
    if (connection === null) throw new ClusterduckError("UNREACHABLE", `Not connected to ${this.addr}`);
    const cancel =
      timeoutMs === null
        ? ignore
        : clock[timer](timeoutMs, () =>
            this.#end(connection, new ConnectionError("socket", `no response within ${timeoutMs} ms`)),
          );
    this.#requestsInFlight++;
    try {
      return await send(connection);
    } catch (thrown) {
      throw this.#wrapError(thrown, command);
    } finally {
      this.#requestsInFlight--;
      cancel();
    }
  }

  /** A command with a timeout should not outlast a partition, in which another leader may change the server's role. */
  #end(connection: RedisSocket, reason: ConnectionError | null): void {
    if (this.#options.timeoutMs === null) connection.destroy(reason);
    else connection.abort(reason);
  }

  #connect(): RedisSocket {
    const { addr, connect, onLoss = ignore } = this.#options;
    return (
      connect?.(this.#routeTo(addr), onLoss) ??
      new RedisConnection(this.#endpointLoader(), onLoss, TAKEOVER_REPLY_BYTES_MAX)
    );
  }

  #endpointLoader(): ReturnType<typeof endpointLoader> {
    return endpointLoader(this.#options.checks, this.#nameOf(this.addr), this.#routeTo(this.addr));
  }

  #withNames(status: ServerStatus): ServerStatus {
    return { ...status, source: this.#nameOf(status.source) };
  }

  #routeTo(addr: string): string {
    return this.#options.routes?.()[addr] ?? addr;
  }

  #nameOf(addr: string): string {
    return Object.entries(this.#options.routes?.() ?? {}).find(([, route]) => route === addr)?.[0] ?? addr;
  }

  #wrapError(cause: unknown, command: string): ClusterduckError {
    if (!(cause instanceof ReplyError))
      return new ClusterduckError("UNREACHABLE", `Cannot reach ${this.addr}: ${messageOf(cause)}`, { cause });
    return causedBy(cause, "CONFLICT", `${this.addr} rejected ${command}`, hintForReply(cause.message));
  }
}

/** The remedy for an error reply about the login or the rights. */
export function hintForReply(reply: string): string | undefined {
  if (reply.startsWith("NOPERM")) return ACL_HINT;
  return /^(NOAUTH|WRONGPASS)/.test(reply) ? LOGIN_HINT : undefined;
}

/** The connection error or error reply behind an error of the driver. */
export function driverCause(thrown: unknown): unknown {
  return thrown instanceof ClusterduckError ? thrown.cause : thrown;
}

/** The server's error reply. Empty if the server did not reply. */
export function replyErrorOf(thrown: unknown): string {
  const cause = driverCause(thrown);
  return cause instanceof ReplyError ? cause.message : "";
}

/** The command is denied by an ACL, renamed, or too new for the server. */
export function isForbidden(thrown: unknown): boolean {
  return /^(NOPERM|ERR unknown (sub)?command|ERR syntax error)/i.test(replyErrorOf(thrown));
}

function sendSample(connection: RedisSocket): Promise<RedisReply> {
  return connection.send("INFO", SAMPLED_SECTIONS);
}

function ignore(): void {}
