/** The short-lived Redis connections of the readiness checks. */
import type { Clock } from "../../../common/async/clock.js";
import { denialOf } from "../client/acl-probe.js";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { RedisConnection } from "../../../common/redis/resp/connection.js";
import type { RedisEndpoint } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";

/** The limit for all commands on one connection together. */
export const TIMEOUT_MS = 2_000;

export type ConnectionLimits = { readonly clock: Clock; readonly signal: AbortSignal };

/** The server's host did not accept the connection, which it would even for a server that is stalled or full. */
export class UnreachableError extends ConnectionError {}

export function isLoginRejection(thrown: unknown): boolean {
  if (!(thrown instanceof ReplyError)) return false;
  return denialOf(thrown) !== null || /^WRONGPASS|invalid password/.test(thrown.message);
}

export async function withConnection<Result>(
  endpoint: RedisEndpoint,
  { clock, signal }: ConnectionLimits,
  work: (connection: RedisConnection) => Promise<Result>,
): Promise<Result> {
  signal.throwIfAborted();
  const connection = new RedisConnection(
    async () => endpoint,
    () => undefined,
  );
  const close = (): void =>
    connection.destroy(new ConnectionError("closed", `no response within ${TIMEOUT_MS / 1000} s`));
  const cancel = clock.deadline(TIMEOUT_MS, close);
  signal.addEventListener("abort", close);
  try {
    await connection.open();
    return await work(connection);
  } catch (thrown) {
    throw thrown instanceof ConnectionError && connection.peer === null && !isLocalFailure(thrown)
      ? new UnreachableError(thrown.kind, thrown.message, thrown.cause)
      : thrown;
  } finally {
    cancel();
    signal.removeEventListener("abort", close);
    close();
  }
}

/** A failed lookup or a lack of file descriptors says nothing about the server. */
function isLocalFailure({ cause }: ConnectionError): boolean {
  const code = (cause as NodeJS.ErrnoException | undefined)?.code ?? "ETIMEDOUT";
  return !["ETIMEDOUT", "ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH"].includes(code);
}
