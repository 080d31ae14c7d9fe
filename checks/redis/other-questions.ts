import type { InfoOptions } from "../../common/config/checks/info.js";
import { messageOf } from "../../common/errors.js";
import type { RedisConnection } from "../../redis/resp/connection.js";
import { judgeInfo } from "./judge-info.js";
import { findingOfError, isRedirect, isWrongQuestion, standby, type Finding } from "./replies.js";
import type { RedisReply } from "../../redis/resp/reply-reader.js";
import { parseRole, roleFromHello, type RedisRole } from "../../redis/role.js";

/**
 * Asks what the server may be asked, after it refused a command of the check for the command's sake: it is alive, and
 * perhaps ill. Rejects with `thrown` when that says something of the server itself.
 */
export async function askOtherwise(
  connection: RedisConnection,
  thrown: unknown,
  isWriting: boolean,
): Promise<Finding> {
  if (!isRedirect(thrown) && !isWrongQuestion(thrown)) throw thrown;
  const role = await askRole(connection);
  if (role === null) return findingOfError(thrown);
  const facts = { role: role.kind };
  if (isWriting && role.kind === "replica")
    return standby(facts, "it is a replica, and the health check sends write commands");
  if (isRedirect(thrown)) return { outcome: "passed", facts };
  const warning = `the server rejects a command of the health check, so only PING is checked: ${messageOf(thrown)}. Allow the command, or remove it from the check`;
  return { outcome: "passed", facts, warnings: [warning] };
}

/** What can be said of a server that does not answer INFO: renamed for safety, or not for this user. */
export async function judgeWithoutInfo(
  connection: RedisConnection,
  thrown: unknown,
  rules: InfoOptions,
): Promise<Finding> {
  if (!isWrongQuestion(thrown)) throw thrown;
  const role = await askRole(connection);
  if (role === null) return findingOfError(thrown);
  const isLinked = role.kind !== "replica" || role.link === "connected";
  const fields = new Map([
    ["master_link_status", isLinked ? "up" : "down"],
    // Whether it ever synchronised, only INFO tells: in doubt it did.
    ["master_repl_offset", "1"],
  ]);
  const finding = judgeInfo({ role, fields, minReplicasToWrite: null, pingSeconds: null }, rules);
  if (finding.outcome !== "passed") return finding;
  const warning = `the server rejects INFO, so only PING and the role are checked: ${messageOf(thrown)}. Grant +info to the check's ACL user, or use type: basic`;
  return { ...finding, warnings: [warning] };
}

/**
 * What can be said of a proxy that hangs up on commands like INFO. A Redis that loses its role hangs up on everybody, too:
 * so the next run asks for all again, on a new connection.
 */
export async function judgeProxy(connection: RedisConnection, rules: InfoOptions): Promise<Finding> {
  await connection.send("PING", []);
  connection.destroy();
  const role = { kind: "unknown", text: "unknown" } as const;
  const finding = judgeInfo({ role, fields: new Map(), minReplicasToWrite: null, pingSeconds: null }, rules);
  const warning =
    "the server closes the connection on CLIENT or INFO, as Redis proxies do, so only PING is checked. Use type: basic";
  return finding.outcome === "passed" ? { ...finding, warnings: [warning] } : finding;
}

/** What it says of its role, once PING has shown that it is well; null: it refuses all of it. */
async function askRole(connection: RedisConnection): Promise<RedisRole | null> {
  const isAnswering = (await unlessRefused(connection, "PING")) !== undefined;
  const reply = await unlessRefused(connection, "ROLE");
  if (reply !== undefined) return parseRole(reply);
  const greeting = await unlessRefused(connection, "HELLO");
  if (greeting !== undefined) return roleFromHello(greeting);
  return isAnswering ? { kind: "unknown", text: "unknown" } : null;
}

/** Rejects with what is wrong with the server. */
export async function unlessRefused(
  connection: RedisConnection,
  name: string,
  args: readonly string[] = [],
): Promise<RedisReply | undefined> {
  try {
    return await connection.send(name, args);
  } catch (thrown) {
    if (isWrongQuestion(thrown)) return undefined;
    throw thrown;
  }
}
