import { isHangUp, isRefused } from "../../redis/resp/connection-error.js";
import type { RedisLine } from "../../redis/resp/connection.js";
import { askRun } from "../../checks/redis/redis-server.js";

/** @param onLoss The server has hung up while it was asked nothing. */
export type Connect = (addr: string, onLoss: () => void) => RedisLine;

const ENDED = "ended";

/**
 * Whom a replica follows, as the agent beside the replica sees it: by a connection of its own, which breaks when the
 * replica's does.
 */
export class FollowedPrimary {
  readonly #connect: Connect;
  readonly #onEnd: (addr: string) => void;
  #addr: string | null = null;
  #line: RedisLine | null = null;
  /** Its first start that was seen. */
  #run = "";

  /** @param onEnd What is there now, if anything, has started since: it may have less than its replicas. Told at every look. */
  constructor(connect: Connect, onEnd: (addr: string) => void) {
    this.#connect = connect;
    this.#onEnd = onEnd;
  }

  /** To be called at every look, with null where nobody is followed. */
  watch(addr: string | null): void {
    if (addr !== this.#addr) {
      this.#line?.destroy();
      this.#line = null;
      this.#addr = addr;
      this.#run = "";
    }
    if (addr !== null && (this.#line === null || this.#line.isEnded)) void this.#meet(addr);
  }

  async #meet(addr: string): Promise<void> {
    const line = this.#connect(addr, () => {
      if (this.#line === line) void this.#meet(addr);
    });
    this.#line = line;
    const run = await runOf(line);
    if (this.#line !== line || run === null) return;
    if (this.#run === "" && run !== ENDED) this.#run = run;
    if (this.#run === "" || run === this.#run) return;
    // Asked again at the next look: whoever was told may have been unable to do anything about it.
    line.destroy();
    this.#onEnd(addr);
  }
}

/** Null: it cannot be reached now, and may be as it was. */
async function runOf(line: RedisLine): Promise<string | null> {
  try {
    await line.open();
    return (await askRun(line)) || null;
  } catch (thrown) {
    line.destroy();
    // Somebody may listen in its place who hangs up at once, such as a container's proxy.
    return isRefused(thrown) || isHangUp(thrown) ? ENDED : null;
  }
}
