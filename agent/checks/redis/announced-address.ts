import type { Clock } from "../../../common/async/clock.js";
import type { Facts } from "../../../common/model/observation.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";

/** Sentinel refreshes its list of replicas at the same interval. */
const REFRESH_EVERY_MS = 10_000;

/** Reads `replica-announce-ip` and `replica-announce-port`, which a server's own INFO does not show. */
export class AnnouncedAddress {
  readonly #clock: Clock;
  readonly #cache = new WeakMap<RedisConnection, { readonly facts: Facts; readonly expiresAtMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The two settings as node metadata. Empty if unset or CONFIG GET is refused. @throws ConnectionError */
  async facts(connection: RedisConnection): Promise<Facts> {
    if (connection.isBrief) return {};
    const nowMs = this.#clock.monotonicMs();
    const cached = this.#cache.get(connection);
    if (cached !== undefined && nowMs < cached.expiresAtMs) return cached.facts;
    try {
      const facts = parseFacts(await connection.send("CONFIG", ["GET", "replica-announce-*"]));
      this.#cache.set(connection, { facts, expiresAtMs: nowMs + REFRESH_EVERY_MS });
      return facts;
    } catch (thrown) {
      if (!(thrown instanceof ReplyError)) throw thrown;
      // CONFIG is often forbidden or renamed. Trying only once per connection keeps the ACL log quiet.
      if (/^(NOPERM|ERR) /.test(thrown.message))
        this.#cache.set(connection, { facts: {}, expiresAtMs: Infinity });
      return cached?.facts ?? {};
    }
  }
}

function parseFacts(reply: unknown): Facts {
  const parts: readonly unknown[] = Array.isArray(reply) ? reply : [];
  const facts: Record<string, string> = {};
  for (const name of ["replica-announce-ip", "replica-announce-port"]) {
    const value = parts.includes(name) ? parts[parts.indexOf(name) + 1] : null;
    if (typeof value === "string" && value !== "" && value !== "0") facts[name.replaceAll("-", "_")] = value;
  }
  return facts;
}
