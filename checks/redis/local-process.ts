import type { Address } from "../../common/model/address.js";
import type { InfoFields } from "../../redis/info-text.js";
import { findRedisProcess } from "../../redis/process-activity.js";
import type { RedisProcess } from "../../redis/process-activity.js";
import type { RedisConnection } from "../../redis/resp/connection.js";
import { hostOf, isLocalHost, readLocalHosts } from "../schedule/local-hosts.js";
import { findingOfError, type Finding } from "./replies.js";

const TEMPORARY: ReadonlySet<string> = new Set(["timedOut", "busy", "loading"]);

const BUSY: Finding = {
  outcome: "degraded",
  reason: "busy",
  detail: "timed out while the Redis process was running, probably a slow script or command",
};

/**
 * The process of a Redis on this host. It tells a server that is working on a slow command from one that is stopped or
 * stuck. How long a server may stay busy is the coordinators' decision.
 */
export class LocalProcess {
  readonly #address: Address;
  /** A new connection may lead to a restarted server, so the process is looked up once per connection. */
  readonly #known = new WeakSet<RedisConnection>();
  #process: RedisProcess | null = null;

  constructor(address: Address) {
    this.#address = address;
  }

  /** @param readInfo Returns the `server` section of INFO. Called only for a local server. */
  identify(connection: RedisConnection, readInfo: () => Promise<InfoFields>): void {
    if (this.#known.has(connection)) return;
    this.#known.add(connection);
    if (!isLocalHost(hostOf(this.#address), readLocalHosts())) return;
    readInfo().then(
      (fields) => (this.#process = findRedisProcess(fields)),
      (thrown: unknown) => {
        // A server that was slow is queried again. One that forbids INFO is not, and its timeouts stay timeouts.
        const finding = findingOfError(thrown);
        if (finding.outcome !== "passed" && TEMPORARY.has(finding.reason)) this.#known.delete(connection);
      },
    );
  }

  /** Turns a timeout into `degraded` if the process is running; returns any other finding unchanged. */
  explain(finding: Finding): Finding {
    const isTimeout = finding.outcome === "failed" && finding.reason === "timedOut";
    return isTimeout && this.#process?.activity() === "busy" ? BUSY : finding;
  }
}
