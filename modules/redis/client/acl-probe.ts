/** Finds out which commands a Redis user may run, without side effects. */
import type { RedisSocket } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";

/** `forbidden`: by an ACL rule. `missing`: renamed, disabled, or too new for the server. */
export type CommandAccess = "allowed" | "forbidden" | "missing" | "unverified";

/** Not expected to exist. ACL key patterns narrower than `~*` do not match it. */
const PROBE_KEY = "{readiness-probe}clusterduck";

/**
 * An invalid argument for each command, or null if there can be none. Redis checks that a command exists, then its
 * arity, then the ACL, and only then its arguments. So such a call tests the permission and has no effect.
 */
const PROBE_ARGUMENTS = {
  REPLICAOF: ["probe", "not-a-port"],
  SLAVEOF: ["probe", "not-a-port"],
  "CLIENT PAUSE": ["not-a-number", "WRITE"],
  "CLIENT UNPAUSE": null,
  "CLIENT KILL": ["TYPE", "not-a-type"],
  "CLIENT LIST": ["TYPE", "not-a-type"],
  "CLIENT SETNAME": ["not a name"],
  "CONFIG GET": ["port"],
  "CONFIG SET": ["not-a-setting", "probe"],
  "CONFIG REWRITE": null,
  SCAN: ["not-a-cursor"],
  DUMP: [PROBE_KEY],
  PTTL: [PROBE_KEY],
  SELECT: ["not-a-number"],
  "FUNCTION DUMP": null,
} as const;

export type ProbedCommand = keyof typeof PROBE_ARGUMENTS;
export type Permissions = Readonly<Record<ProbedCommand | "MULTI", CommandAccess>>;

/**
 * Queues the probes in a transaction that is never executed, which keeps them out of the server's command and error
 * statistics. A user without MULTI sends the invalid arguments directly.
 * The caller must close the connection afterwards: that discards the transaction.
 * @param earlier Commands that were denied then are not probed again, because each denial is recorded in ACL LOG.
 * @throws ConnectionError
 */
export async function probePermissions(redis: RedisSocket, earlier?: Permissions): Promise<Permissions> {
  const probe = async (command: keyof Permissions, args: readonly string[]): Promise<CommandAccess> => {
    if (earlier !== undefined && isDenied(earlier[command])) return earlier[command];
    const [name = "", ...subcommand] = command.split(" ");
    try {
      await redis.send(name, [...subcommand, ...args]);
      return "allowed";
    } catch (thrown) {
      if (!(thrown instanceof ReplyError)) throw thrown;
      // Only OK proves that a transaction is open.
      return denialOf(thrown) ?? (command === "MULTI" ? "unverified" : "allowed");
    }
  };
  const MULTI = await probe("MULTI", []);
  const probed = Object.entries(PROBE_ARGUMENTS).map(async ([command, args]) => [
    command,
    args === null && MULTI !== "allowed" ? "unverified" : await probe(command as ProbedCommand, args ?? []),
  ]);
  return { MULTI, ...Object.fromEntries(await Promise.all(probed)) } as Permissions;
}

/**
 * Like `probePermissions`, but sends none of the commands. Everything is unverified unless the user may run ACL DRYRUN,
 * which Redis has since 7.0.
 * @throws ConnectionError
 */
export async function queryPermissions(
  redis: RedisSocket,
  user: string,
  earlier?: Permissions,
): Promise<Permissions> {
  const query = async (words: readonly string[]): Promise<CommandAccess> => {
    try {
      return (await redis.send("ACL", ["DRYRUN", user, ...words])) === "OK" ? "allowed" : "forbidden";
    } catch (thrown) {
      if (!(thrown instanceof ReplyError)) throw thrown;
      return /^ERR Command .* not found/.test(thrown.message) ? "missing" : "unverified";
    }
  };
  const MULTI = earlier?.MULTI === "unverified" ? "unverified" : await query(["MULTI"]);
  const queried = Object.entries(PROBE_ARGUMENTS).map(async ([command, args]) => [
    command,
    MULTI === "unverified" ? MULTI : await query([...command.split(" "), ...(args ?? [])]),
  ]);
  return { MULTI, ...Object.fromEntries(await Promise.all(queried)) } as Permissions;
}

export function isDenied(access: CommandAccess): boolean {
  return access === "forbidden" || access === "missing";
}

/** Classifies an error reply as a denial. Null if it is not about the permission to run the command. */
export function denialOf({ message }: ReplyError): "forbidden" | "missing" | null {
  if (/^(NOPERM|NOAUTH)/.test(message)) return "forbidden";
  return /^ERR unknown (sub)?command/i.test(message) ? "missing" : null;
}

/** The ACL rule that allows a command, such as `+client|pause`. */
export function aclRule(command: ProbedCommand): string {
  return `+${command.toLowerCase().replace(" ", "|")}`;
}
