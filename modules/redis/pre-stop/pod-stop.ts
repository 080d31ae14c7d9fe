/**
 * Executes `PRE-STOP`. Unlike `duck-agent pre-stop`, it knows that all local Redis servers will stop whatever the result,
 * so it withdraws them from switchovers and keeps trying until the timeout.
 */
import type { ScheduledNode } from "../../../common/model/assignment.js";
import { backoffMs } from "../../../common/async/backoff.js";
import { ClusterduckError } from "../../../common/errors.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { Fencers } from "../fencing/fencers.js";
import { requestFromLeader, withinStopTimeout } from "./prepare-stop.js";
import type { StopAttempt } from "./prepare-stop.js";
import { observeRedis, redisNodesOf } from "./select-server.js";

type PodStop = StopAttempt & {
  readonly fencers: Pick<Fencers, "announceStop">;
  readonly observe?: typeof observeRedis;
};

/** Each attempt can pause writes for a second if the replica lags. */
const RETRY_BACKOFF = { firstMs: 500, maxMs: 2_000 };
/** A process that still runs this long after the timeout is not stopping after all. */
const EXIT_EXPECTED_MS = 60_000;

/** Resolves to a message once the servers can stop without losing a write. @throws ClusterduckError */
export function preparePodStop(stop: PodStop): Promise<string> {
  return withinStopTimeout(stop, async (limited) => {
    const releases = redisNodesOf(stop.nodes).map((each) => release(each, limited));
    // One server's failure must not cut the switchover of another short.
    await Promise.allSettled(releases);
    return (await Promise.all(releases)).join("\n") || "This agent has no Redis server";
  });
}

async function release(assigned: ScheduledNode, stop: PodStop): Promise<string> {
  const { clock, signal, timeoutMs, fencers, observe = observeRedis } = stop;
  const { node, guard } = assigned;
  fencers.announceStop(node, timeoutMs + EXIT_EXPECTED_MS);
  let problem = "it still reports the primary role";
  for (let attempts = 1; !signal.aborted; attempts++) {
    const { state, status } = await observe(assigned, clock);
    if (state === "notRunning" || state === "fenced")
      return `${node.addr} accepts no writes, and can be stopped`;
    if (guard === undefined && state === "primary" && status?.connectedReplicas === 0)
      return `${node.addr} has no replicas; no switchover is needed`;
    // A replica waits for a leader too. It may be the target of a switchover in progress, and the primary is fenced if it
    // loses a promotable replica while there is no leader.
    const response = await requestFromLeader(node, stop).catch((thrown: unknown) => {
      if (attempts === 1) throw thrown;
      return null;
    });
    if (response?.outcome === "done" && (await observe(assigned, clock)).state !== "primary")
      return `${node.addr} is not the primary of ${node.cluster}, and can be stopped`;
    if (response?.outcome === "refused") problem = response.message;
    await clock.sleep(backoffMs(RETRY_BACKOFF, attempts), signal);
  }
  throw new ClusterduckError(
    "TIMED_OUT",
    `Cannot switch over from ${node.addr} within ${formatDuration(timeoutMs)}: ${problem}`,
  );
}
