import type { Address } from "../../../common/model/address.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { findRedisProcess } from "../../../common/redis/find-process.js";
import type { RedisProcess } from "../../../common/redis/process-activity.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import type { ProbeFinding } from "../check.js";
import { addressHostOf, isLocalHost, readLocalHosts } from "../schedule/local-hosts.js";
import { findingOfError } from "./replies.js";
import { memoizeForTurn } from "../../../common/memoize.js";

const TEMPORARY_REASONS: ReadonlySet<string> = new Set(["timedOut", "busy", "loading"]);

const BUSY: ProbeFinding = {
  outcome: "degraded",
  reason: "busy",
  detail: "timed out while the Redis process was running, probably a slow script or command",
};

const localHosts = memoizeForTurn(readLocalHosts);

/** Inspects a local Redis process to distinguish busy from hung. The coordinators limit the busy time. */
export class LocalProcess {
  readonly #address: Address;
  /** A new connection may reach a restarted server, so the process is looked up once per connection. */
  readonly #identified = new WeakSet<RedisConnection>();
  #process: RedisProcess | null = null;

  constructor(address: Address) {
    this.#address = address;
  }

  /** Finds the local process of a connection in the background. Without `info`, `readInfo` reads INFO's `server` section. */
  identify(connection: RedisConnection, readInfo: () => Promise<InfoFields>, info?: InfoFields): void {
    if (this.#identified.has(connection)) return;
    this.#identified.add(connection);
    if (!isLocalHost(addressHostOf(this.#address), localHosts())) return;
    // Other checks may use a proxy that disconnects on CLIENT INFO, or have a transaction open.
    const readClientInfo = info === undefined ? undefined : () => connection.send("CLIENT", ["INFO"]);
    Promise.resolve(info ?? readInfo()).then(
      async (fields) => (this.#process = await findRedisProcess(fields, readClientInfo)),
      (thrown: unknown) => {
        // Retry later if the server was slow. If it forbids INFO, its timeouts are reported as timeouts.
        const finding = findingOfError(thrown);
        if (finding.outcome !== "passed" && TEMPORARY_REASONS.has(finding.reason))
          this.#identified.delete(connection);
      },
    );
  }

  /** Turns a timeout into `degraded` if the process is running; returns any other finding unchanged. */
  reclassify(finding: ProbeFinding): ProbeFinding {
    const isTimeout = finding.outcome === "failed" && finding.reason === "timedOut";
    return isTimeout && this.#process?.activity() === "busy" ? BUSY : finding;
  }
}
