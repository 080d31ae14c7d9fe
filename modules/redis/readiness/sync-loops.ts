/** Finds replicas whose full sync fails again and again, for a reason that no setting reveals. */
import { commandCounts, numberOf } from "../../../common/redis/info-text.js";
import { parseStatus } from "../../../common/redis/status.js";
import type { InspectedServer, Inspection } from "./inspect.js";
import { AFFECTED, checkEach, warning } from "./item.js";
import type { ReadinessItem } from "./item.js";
import { formatObstacle } from "./server-version.js";

/** The primary counts the attempts of all replicas together, so this is multiplied by their number. */
const ATTEMPTS_MAX = 3;

export class SyncLoops {
  /** The primary's count of attempts when a replica was first seen without a link, by the run IDs of both. */
  #baselines = new Map<string, number>();

  /** A replica was without a link at the last inspection. */
  get hasSuspects(): boolean {
    return this.#baselines.size > 0;
  }

  check({ servers, uninspected }: Inspection): ReadinessItem[] {
    const earlier = this.#baselines;
    this.#baselines = new Map();
    const primary = servers.find(({ info }) => info.get("role") === "master");
    if (primary === undefined) return [];
    const attempts = attemptsOf(primary);
    const limit = ATTEMPTS_MAX * (servers.length + uninspected.length - 1);
    const looping = servers.filter((server) => {
      const { role, isLinkUp, runId } = parseStatus(server.info);
      if (role !== "replica" || isLinkUp) return false;
      const key = `${primary.info.get("run_id")} ${runId}`;
      // CONFIG RESETSTAT lowers the count.
      const baseline = Math.min(earlier.get(key) ?? attempts, attempts);
      this.#baselines.set(key, baseline);
      return attempts - baseline >= limit && !hasKnownCause(server, primary);
    });
    return checkEach("full-sync", looping, "", () =>
      warning(
        `Full syncs from the primary ${primary.addr} keep failing, so ${AFFECTED} cannot replicate`,
        "The Redis logs of both servers name the cause. Common ones: client-output-buffer-limit or repl-timeout too low, a full disk, different versions, a masteruser without +psync",
      ),
    );
  }
}

function attemptsOf({ info }: InspectedServer): number {
  return (numberOf(info, "sync_full") ?? 0) + commandCounts(info, "psync").rejected;
}

/** Other checks name these causes. */
function hasKnownCause(replica: InspectedServer, primary: InspectedServer): boolean {
  const login = replica.replicationLogin;
  const isRejected = login.kind === "rejected" && login.rejections.some(({ peer }) => peer === primary.addr);
  return isRejected || formatObstacle(primary, replica)?.isCertain === true;
}
