/** When an operator who has set `wait_replicas` must accept an outage, because confirmed writes could be out of reach. */
import type { Read, Write } from "../history.js";
import { waitOf } from "../schedule.js";
import type { Host } from "../schedule.js";
import type { Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { lengthOf, periodsOf } from "./timeline.js";

/**
 * For the outage after the write `last`: returns the servers that are missing at a moment, or have restarted without
 * catching up. The result is empty if they are no reason to wait.
 */
export function awaitedServers(evidence: Evidence, last: Write): (atMs: number) => readonly Host[] {
  const { history, timeline } = evidence;
  const { replicas, isDeclared } = waitOf(history.setup);
  if (!isDeclared) return () => [];
  const forgottenMs = new Map(timeline.servers.map((host) => [host, restartMs(evidence, host, last)]));
  return (atMs) => {
    const missing = timeline.servers.filter((host) => !isReachable(evidence, host, atMs));
    const restarted = timeline.servers.filter((host) => (forgottenMs.get(host) ?? Infinity) <= atMs);
    const awaited = [...new Set([...missing, ...restarted])];
    if (awaited.length <= replicas || !awaited.includes(last.host)) return [];
    return missing.length === 0 && canBeOrdered(evidence, restarted, last, atMs) ? [] : awaited;
  };
}

/** A server that has no recent read is loading, and may have flushed what it had. */
export function isReachable(evidence: Evidence, host: Host, atMs: number): boolean {
  return (
    atMs - (lastRead(evidence, host, atMs)?.endedMs ?? -Infinity) <= LIMITS.reactionMs &&
    evidence.timeline.reachesMajority(host, "redis", atMs)
  );
}

export function lastRead({ datasets }: Evidence, host: Host, atMs: number): Read | undefined {
  return datasets.readsOf(host).findLast(({ endedMs }) => endedMs <= atMs);
}

/** When the server first exited or lost its dataset without catching up afterwards. In a new cluster, it starts empty. */
function restartMs(evidence: Evidence, host: Host, last: Write): number {
  const { history, timeline, datasets } = evidence;
  const exits = timeline
    .of(host, "redis", { fromMs: -Infinity, untilMs: Infinity })
    .filter(({ state }) => state === "down");
  const moments = [
    ...(history.setup.primary === null ? [0] : []),
    ...exits.map(({ fromMs }) => fromMs),
    ...datasets.readsOf(host).flatMap(({ change, sentMs }) => (change?.lost.length ? sentMs : [])),
  ];
  const isInSight = (atMs: number): boolean => {
    const { link, source = null } = lastRead(evidence, host, atMs) ?? {};
    return (
      link === "up" &&
      source !== null &&
      timeline.connects(host, source, atMs) &&
      [host, source].every(
        (each) => isReachable(evidence, each, atMs) && timeline.reachesMajority(each, "agent", atMs),
      )
    );
  };
  const caughtUp = periodsOf({ fromMs: 0, untilMs: last.endedMs }, isInSight).findLast(
    (period) => lengthOf(period) >= LIMITS.rejoinMs + LIMITS.reactionMs,
  );
  const sinceMs = host === last.host ? last.sentMs : (caughtUp?.fromMs ?? -Infinity);
  return Math.min(...moments.filter((atMs) => atMs > sinceMs));
}

/** An AOF has no replication offset. Only the primary's is known to be the newest dataset, and only if it is whole. */
function canBeOrdered(evidence: Evidence, restarted: readonly Host[], last: Write, atMs: number): boolean {
  const { history, timeline, datasets } = evidence;
  const { persistence } = history.setup;
  const hasData = (host: Host): boolean =>
    datasets
      .readsOf(host)
      .reduce(
        (count, { endedMs, change }) =>
          endedMs > atMs || change === null ? count : count + change.gained.length - change.lost.length,
        0,
      ) > 0;
  if (!persistence.startsWith("aof")) return true;
  const holders = timeline.servers.filter(hasData);
  if (holders.length <= 1 || !holders.some((host) => restarted.includes(host))) return true;
  const hasLostPower = timeline
    .of(last.host, "redis", { fromMs: last.endedMs, untilMs: atMs })
    .some(({ cause }) => cause === "powerLoss");
  const isSynced = persistence === "aof-always" || waitOf(history.setup).isAof;
  return holders.includes(last.host) && (isSynced || !hasLostPower);
}
