import type { InfoOptions } from "../../../common/config/checks/info.js";
import { messageOf } from "../../../common/errors.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import type { ProbeFinding } from "../check.js";
import { SAVE_ACL } from "../../../common/redis/save-hints.js";
import { evaluateInfo } from "./evaluate-info.js";
import { findingOfError, isClusterRedirect, isCommandRejected, standbyFinding } from "./replies.js";
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import { parseRole, roleFromHello, type RedisRole } from "../../../common/redis/role.js";

const UNKNOWN_ROLE: RedisRole = { kind: "unknown", text: "unknown" };
const NO_SETTINGS = { minReplicasToWrite: null, pingSeconds: null };

/** Falls back to PING and the role if a `basic` command is rejected or redirected. Rethrows other errors. */
export async function probeWithFallback(
  connection: RedisConnection,
  thrown: unknown,
  hasWrites: boolean,
): Promise<ProbeFinding> {
  if (!isClusterRedirect(thrown) && !isCommandRejected(thrown)) throw thrown;
  const role = await queryRole(connection);
  if (role === null) return findingOfError(thrown);
  const facts = { role: role.kind };
  if (hasWrites && role.kind === "replica")
    return standbyFinding(facts, "it is a replica, and the health check sends write commands");
  if (isClusterRedirect(thrown)) return { outcome: "passed", facts };
  const warning = `the server rejects a command of the health check, so only PING is checked: ${messageOf(thrown)}. Allow the command. ${SAVE_ACL}. Or remove it from the check`;
  return { outcome: "passed", facts, warnings: [warning] };
}

/** Evaluates a server on which INFO is renamed or forbidden. */
export async function probeWithoutInfo(
  connection: RedisConnection,
  thrown: unknown,
  rules: InfoOptions,
): Promise<ProbeFinding> {
  if (!isCommandRejected(thrown)) throw thrown;
  const role = await queryRole(connection);
  if (role === null) return findingOfError(thrown);
  const isLinked = role.kind !== "replica" || role.link === "connected";
  const fields = new Map([
    ["master_link_status", isLinked ? "up" : "down"],
    // Only INFO shows whether a replica has ever synced. Assume that it has.
    ["master_repl_offset", "1"],
  ]);
  const finding = evaluateInfo({ role, fields, ...NO_SETTINGS }, rules);
  if (finding.outcome !== "passed") return finding;
  const warning = `the server rejects INFO, so only PING and the role are checked: ${messageOf(thrown)}. Grant +info to the check's ACL user. ${SAVE_ACL}. Or use type: basic`;
  return { ...finding, warnings: [warning] };
}

/**
 * Checks a Redis proxy, which disconnects on commands such as INFO. A real Redis also disconnects its clients on a role
 * change, so this closes the connection and the next run tries all commands again.
 */
export async function probeRedisProxy(
  connection: RedisConnection,
  rules: InfoOptions,
): Promise<ProbeFinding> {
  await connection.send("PING", []);
  connection.destroy();
  const finding = evaluateInfo({ role: UNKNOWN_ROLE, fields: new Map(), ...NO_SETTINGS }, rules);
  const warning =
    "the server closes the connection on CLIENT or INFO, as Redis proxies do, so only PING is checked. Use type: basic";
  return finding.outcome === "passed" ? { ...finding, warnings: [warning] } : finding;
}

/** Sends PING, then ROLE or HELLO. Null if the server rejects all three commands. */
async function queryRole(connection: RedisConnection): Promise<RedisRole | null> {
  const isResponding = (await sendUnlessRejected(connection, "PING")) !== undefined;
  const reply = await sendUnlessRejected(connection, "ROLE");
  if (reply !== undefined) return parseRole(reply);
  const greeting = await sendUnlessRejected(connection, "HELLO");
  if (greeting !== undefined) return roleFromHello(greeting);
  return isResponding ? UNKNOWN_ROLE : null;
}

/** Sends a command. Resolves to undefined if the server rejects the command itself. Rethrows other errors. */
export async function sendUnlessRejected(
  connection: RedisConnection,
  name: string,
  args: readonly string[] = [],
): Promise<RedisReply | undefined> {
  try {
    return await connection.send(name, args);
  } catch (thrown) {
    if (isCommandRejected(thrown)) return undefined;
    throw thrown;
  }
}
