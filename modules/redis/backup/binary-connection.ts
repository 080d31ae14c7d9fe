import { systemClock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { endpointLoader } from "../../../common/redis/endpoint.js";
import { parseInfo } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { RedisConnection } from "../../../common/redis/resp/connection.js";
import type { PipelineSink } from "../../../common/redis/resp/connection.js";
import type { BinaryCommand } from "../../../common/redis/resp/encode-command.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { BinaryReply } from "../../../common/redis/resp/reply-reader.js";

const HANDSHAKE_TIMEOUT_MS = 30_000;
/** Redis sends nothing while it serializes a key, which takes minutes for tens of gigabytes. */
const PIPELINE_TIMEOUT_MS = 600_000;

/** A `RedisConnection` for bulk reads of binary keys and values: with a backup's timeouts, and without a size limit. */
export class BinaryConnection {
  readonly #connection: RedisConnection;

  /** Runs `work` with a connection that uses the credentials of the health checks. */
  static async use<Result>(
    addr: string,
    checks: readonly CheckConfig[],
    work: (connection: BinaryConnection) => Promise<Result>,
  ): Promise<Result> {
    const connection = new RedisConnection(endpointLoader(checks, addr), () => undefined, Infinity);
    await connection
      .open()
      .finally(systemClock.deadline(HANDSHAKE_TIMEOUT_MS, () => connection.destroy(silence())));
    return work(new BinaryConnection(connection)).finally(() => connection.destroy());
  }

  private constructor(connection: RedisConnection) {
    this.#connection = connection;
  }

  /** @throws ConnectionError or ReplyError. */
  async call(...command: BinaryCommand): Promise<BinaryReply> {
    return assertNoErrors(await this.pipeline([command]))[0] ?? null;
  }

  async info(): Promise<InfoFields> {
    return parseInfo(String(await this.call("INFO")));
  }

  /** See `RedisConnection.pipeline`. */
  pipeline(commands: readonly BinaryCommand[], sink?: PipelineSink): Promise<readonly BinaryReply[]> {
    return this.#connection
      .pipeline(commands, sink)
      .finally(systemClock.deadline(PIPELINE_TIMEOUT_MS, () => this.#connection.destroy(silence())));
  }
}

/** @throws The first error reply. */
export function assertNoErrors(replies: readonly BinaryReply[]): readonly BinaryReply[] {
  const error = replies.find((reply) => reply instanceof ReplyError);
  if (error !== undefined) throw error;
  return replies;
}

function silence(): ConnectionError {
  return new ConnectionError("socket", "the server stopped responding");
}
