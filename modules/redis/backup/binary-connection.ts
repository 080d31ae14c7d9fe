import type { Socket } from "node:net";
import { systemClock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { endpointLoader } from "../../../common/redis/endpoint.js";
import { parseInfo } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { ConnectionError, toConnectionError } from "../../../common/redis/resp/connection-error.js";
import { RedisConnection } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { BinaryReader } from "./binary-reader.js";
import type { BinaryReply, PieceSink } from "./binary-reader.js";

export type BinaryCommand = readonly (Buffer | string | number)[];

type Pipeline = {
  readonly length: number;
  readonly replies: BinaryReply[];
  readonly resolve: (replies: readonly BinaryReply[]) => void;
  readonly reject: (error: unknown) => void;
};

const HANDSHAKE_TIMEOUT_MS = 30_000;
/** Redis sends nothing while it serializes a key, which takes minutes for tens of gigabytes. */
const PIPELINE_TIMEOUT_MS = 600_000;
/** Longer arguments are sent without a copy. */
const INLINE_BYTES_MAX = 4_096;

/** A connection for bulk reads of binary keys and values. It never reconnects. */
export class BinaryConnection {
  readonly #socket: Socket;
  readonly #reader = new BinaryReader((reply) => this.#onReply(reply));
  /** In flight, oldest first. */
  readonly #pipelines: Pipeline[] = [];
  #failure: Error | null = null;

  /** Runs `work` with a connection that uses the credentials of the health checks. */
  static async use<Result>(
    addr: string,
    checks: readonly CheckConfig[],
    work: (connection: BinaryConnection) => Promise<Result>,
  ): Promise<Result> {
    const connection = new RedisConnection(endpointLoader(checks, addr), () => undefined);
    await connection
      .open()
      .finally(systemClock.deadline(HANDSHAKE_TIMEOUT_MS, () => connection.destroy(silence())));
    return work(new BinaryConnection(connection)).finally(() => connection.destroy());
  }

  private constructor(connection: RedisConnection) {
    this.#socket = connection.takeOver((bytes) => {
      try {
        this.#reader.push(bytes);
      } catch (thrown) {
        this.#fail(thrown);
      }
    });
    this.#socket.once("close", () =>
      this.#fail(new ConnectionError("closed", "the server closed the connection")),
    );
  }

  /** @throws ConnectionError or ReplyError. */
  async call(...command: BinaryCommand): Promise<BinaryReply> {
    return assertNoErrors(await this.pipeline([command]))[0] ?? null;
  }

  async info(): Promise<InfoFields> {
    return parseInfo(String(await this.call("INFO")));
  }

  /**
   * Resolves with one reply per command, including error replies.
   * @param sink Receives the bulk strings, with the index of their command. No other pipeline may be in flight.
   */
  async pipeline(
    commands: readonly BinaryCommand[],
    sink?: (index: number, ...piece: Parameters<PieceSink>) => void,
  ): Promise<readonly BinaryReply[]> {
    if (this.#failure !== null) throw this.#failure;
    if (commands.length === 0) return [];
    const replies: BinaryReply[] = [];
    this.#reader.sink = sink === undefined ? null : (...piece) => sink(replies.length, ...piece);
    return new Promise<readonly BinaryReply[]>((resolve, reject) => {
      this.#pipelines.push({ length: commands.length, replies, resolve, reject });
      this.#write(commands);
    }).finally(systemClock.deadline(PIPELINE_TIMEOUT_MS, () => this.#fail(silence())));
  }

  #write(commands: readonly BinaryCommand[]): void {
    let text = "";
    for (const command of commands) {
      text += `*${command.length}\r\n`;
      for (const part of command) {
        if (typeof part === "object" && part.length > INLINE_BYTES_MAX) {
          this.#socket.write(`${text}$${part.length}\r\n`, "latin1");
          this.#socket.write(part);
          text = "\r\n";
          continue;
        }
        const inline = typeof part === "object" ? part.toString("latin1") : String(part);
        text += `$${inline.length}\r\n${inline}\r\n`;
      }
    }
    this.#socket.write(text, "latin1");
  }

  #onReply(reply: BinaryReply): void {
    const [pipeline] = this.#pipelines;
    if (pipeline === undefined)
      throw new ConnectionError("protocol", "the server sent a reply without a request");
    if (pipeline.replies.push(reply) < pipeline.length) return;
    this.#pipelines.shift();
    pipeline.resolve(pipeline.replies);
  }

  #fail(error: unknown): void {
    this.#failure ??= toConnectionError(error);
    this.#socket.destroy();
    for (const { reject } of this.#pipelines.splice(0)) reject(this.#failure);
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
