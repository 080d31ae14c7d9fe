import type { Clock } from "../../../common/async/clock.js";
import { FailureLogThrottle } from "../../../common/logging/failure-log-throttle.js";
import type { Logger } from "../../../common/logging/logger.js";
import { REFUSED_WRITE_HINT } from "./refused-writes-warning.js";
import type { RefusedWrites } from "./refused-writes-warning.js";

/** Only these parts of a path are reported. The rest is the client's text, and may be a secret. */
const KNOWN_PATH =
  /^\/v1\/(?:(?:agent\/(?:service|check)|catalog)\/(?:register|deregister|maintenance|pass|warn|fail|update)|agent|kv|session|txn|acl|event|query|config)\b/;

/** Counts and logs refused writes. Some clients, such as Spring, ignore a refusal and assume that they are registered. */
export class RefusedWriteLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #throttle: FailureLogThrottle;
  #current: RefusedWrites | null = null;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    this.#throttle = new FailureLogThrottle(clock);
  }

  /** Null if no write has been refused since the agent started. */
  get current(): RefusedWrites | null {
    return this.#current;
  }

  record({ method, path, client }: Readonly<Record<"method" | "path" | "client", string>>): void {
    const lastRequest = `${method} ${KNOWN_PATH.exec(path)?.[0] ?? "(unknown path)"} from ${client}`;
    const count = (this.#current?.count ?? 0) + 1;
    this.#current = { count, lastRequest, lastAtMs: this.#clock.monotonicMs() };
    if (this.#throttle.failed("write") !== null)
      this.#logger.warn("consul.write_refused", { request: lastRequest, count, hint: REFUSED_WRITE_HINT });
  }
}
