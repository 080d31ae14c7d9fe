import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import type { RedisReply } from "../../../common/redis/resp/reply-reader.js";
import { isCommandRejected } from "./replies.js";

const deniedOn = new WeakMap<RedisConnection, Set<string>>();

/**
 * Sends a command that the check can do without. Resolves to undefined if it is forbidden or renamed, and does not send
 * it again on this connection, because every denial adds to the server's ACL LOG and error statistics.
 * @throws ConnectionError, or a ReplyError that describes the server's state.
 */
export async function sendOptional(
  connection: RedisConnection,
  name: string,
  args: readonly string[] = [],
): Promise<RedisReply | undefined> {
  if (deniedOn.get(connection)?.has(name) === true) return undefined;
  try {
    return await connection.send(name, args);
  } catch (thrown) {
    if (!isCommandRejected(thrown)) throw thrown;
    deniedOn.set(connection, (deniedOn.get(connection) ?? new Set<string>()).add(name));
    return undefined;
  }
}
