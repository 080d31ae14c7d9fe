/** The commands that coordinators and agents send to a simulated server. */
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import { LEADER_NAME_PREFIX } from "../../../modules/redis/client/takeover.js";
import { infoReply, roleReply } from "./redis-info.js";
import type { InfoSource } from "./redis-info.js";

/** One client connection, as the server sees it. */
export type ClientSession = {
  readonly run: number;
  /** The client is neither a coordinator nor an agent. */
  readonly isStranger?: true;
  readonly usesUnixSocket?: true;
  isBlocked: boolean;
  /** The server has closed the connection. */
  isClosed?: boolean;
  readonly queue: (() => void)[];
  readonly reply: (reply: RedisReply) => void;
  readonly hangUp: () => void;
  /** The client has stopped waiting for replies. */
  readonly isAbandoned: () => boolean;
};

export interface CommandTarget extends InfoSource {
  readonly primary: string | null;
  readonly isPaused: boolean;
  readonly deniesClientList: boolean;
  readonly config: Map<string, string>;
  readonly disklessLoad: string;
  changeRole(primary: string | null, session: ClientSession): void;
  pauseWrites(durationMs: number): void;
  unpauseWrites(): void;
  disconnectClients(except: ClientSession | null): number;
  onCommand(command: string): void;
}

/** The reply to HELLO 0. */
const NO_PROTOCOL = new ReplyError("NOPROTO unsupported protocol version");

/** The connections that have a name, by server. A connection's index is its client ID. */
const NAMED = new WeakMap<CommandTarget, { readonly session: ClientSession; readonly name: string }[]>();

const REFUSED_WHILE_LOADING: ReadonlySet<string> = new Set([
  "REPLICAOF",
  "SLAVEOF",
  "WAIT",
  "PING",
  "DBSIZE",
]);

export function execute(
  redis: CommandTarget,
  session: ClientSession,
  name: string,
  args: readonly string[],
): void {
  if (session.isClosed === true) return;
  if (redis.isLoading && REFUSED_WHILE_LOADING.has(name))
    return session.reply(new ReplyError("LOADING Redis is loading the dataset in memory"));
  redis.stats.commands++;
  if (name === "HELLO") {
    redis.stats.protocolErrors++;
    return session.reply(NO_PROTOCOL);
  }
  if (name === "WAIT") return wait(redis, session, Number(args[1]));
  if (name === "CLIENT" && args[0] === "SETNAME")
    return session.reply(setName(redis, session, args[1] ?? ""));
  session.reply(query(redis, name, args) ?? change(redis, session, name, args));
}

/** Handles read-only commands. Returns null if the command changes something or is unknown. */
function query(redis: CommandTarget, name: string, args: readonly string[]): RedisReply {
  if (name === "PING") return "PONG";
  if (name === "ROLE") return roleReply(redis);
  if (name === "DBSIZE") return redis.keys;
  if (name === "INFO")
    return infoReply(
      redis,
      args.map((section) => section.toLowerCase()),
    );
  if (name === "CLIENT" && args[0] === "LIST")
    return redis.deniesClientList ? new ReplyError("NOPERM no permissions") : listClients(redis);
  if (name === "CONFIG" && args[0] === "GET") return configGet(redis, args.slice(1));
  return null;
}

function change(
  redis: CommandTarget,
  session: ClientSession,
  name: string,
  args: readonly string[],
): RedisReply {
  const [first = "", second = "", third = ""] = args;
  if (name === "REPLICAOF" || name === "SLAVEOF") return replicaOf(redis, session, first, second);
  redis.onCommand([name, ...args].join(" "));
  switch (`${name} ${first}`) {
    case "CLIENT PAUSE":
      redis.pauseWrites(Number(second));
      return "OK";
    case "CLIENT UNPAUSE":
      redis.unpauseWrites();
      return "OK";
    case "CLIENT KILL":
      return second === "ID" ? killClient(redis, Number(third)) : killClients(redis, session, third);
    case "CONFIG REWRITE":
      redis.disk.configuredPrimary = redis.primary;
      return "OK";
    case "CONFIG RESETSTAT":
      Object.assign(redis.stats, { commands: 1, protocolErrors: 0, roleCommands: 0 });
      return "OK";
    case "CONFIG SET":
      redis.config.set(second, third);
      return "OK";
    default:
      return new ReplyError(`ERR unknown command '${name} ${first}'`);
  }
}

function replicaOf(redis: CommandTarget, session: ClientSession, host: string, port: string): RedisReply {
  const isNoOne = `${host} ${port}`.toUpperCase() === "NO ONE";
  if (!isNoOne && !(/^\d+$/.test(port) && Number(port) <= 65_535))
    return new ReplyError("ERR Invalid master port");
  redis.stats.roleCommands++;
  const target = isNoOne ? null : `${host}:${port}`;
  if (target === redis.primary) return isNoOne ? "OK" : "OK Already connected to specified master";
  redis.changeRole(target, session);
  return "OK";
}

/** Only the names of leaders matter. */
function setName(redis: CommandTarget, session: ClientSession, name: string): RedisReply {
  if (!name.startsWith(LEADER_NAME_PREFIX)) return "OK";
  const named = NAMED.get(redis) ?? [];
  const id = named.findIndex((each) => each.session === session);
  named[id === -1 ? named.length : id] = { session, name };
  NAMED.set(redis, named);
  return "OK";
}

function listClients(redis: CommandTarget): string {
  return (NAMED.get(redis) ?? [])
    .map(({ session, name }, id) => (session.isClosed === true ? "" : `id=${id} name=${name} db=0\n`))
    .join("");
}

function killClient(redis: CommandTarget, id: number): number {
  const session = NAMED.get(redis)?.[id]?.session;
  if (session === undefined || session.isClosed === true) return 0;
  session.hangUp();
  return 1;
}

function killClients(redis: CommandTarget, session: ClientSession, type: string): number {
  if (type === "normal") return redis.disconnectClients(session);
  if (type !== "replica" && type !== "slave") return 0;
  const { length } = redis.replication.replicas;
  redis.replication.disconnectReplicas();
  return length;
}

function configGet({ config, disk, disklessLoad }: CommandTarget, names: readonly string[]): RedisReply {
  const defaults: Readonly<Record<string, string>> = {
    "replica-read-only": "yes",
    "slave-read-only": "yes",
    "min-replicas-to-write": "0",
    "repl-diskless-load": disklessLoad,
    masterauth: "",
    masteruser: "",
    appendonly: disk.hasAof ? "yes" : "no",
    appendfsync: disk.persistence === "aof-always" ? "always" : "everysec",
    "no-appendfsync-on-rewrite": "no",
    save: disk.persistence === "rdb" ? "3600 1 300 100 60 10000" : "",
  };
  return names.flatMap((name) => {
    const value = config.get(name) ?? defaults[name];
    return value === undefined ? [] : [name, value];
  });
}

/** Always waits for the timeout, as Redis does when the client asks for more replicas than there are. */
function wait(redis: CommandTarget, session: ClientSession, timeoutMs: number): void {
  const { replication } = redis;
  if (redis.primary !== null)
    return session.reply(new ReplyError("ERR WAIT cannot be used with replica instances."));
  const { offset } = replication;
  session.isBlocked = true;
  if (!redis.isPaused) replication.requestAcks();
  redis.process.after(timeoutMs, () => {
    session.isBlocked = false;
    session.reply(replication.replicas.filter(({ ackOffset }) => ackOffset >= offset).length);
    while (!session.isBlocked && session.queue.length > 0) session.queue.shift()?.();
  });
}
