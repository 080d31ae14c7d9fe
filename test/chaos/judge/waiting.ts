/** When an operator who has set `wait_replicas` must accept an outage, because confirmed writes could be out of reach. */
import type { Write } from "../history.js";
import { waitOf } from "../schedule.js";
import type { Host } from "../schedule.js";
import { isUnattended } from "./assumptions.js";
import type { Copy } from "./datasets.js";
import type { Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { lengthOf, periodsOf } from "./timeline.js";

/** The outage that follows one write. */
export class Waiting {
  readonly #evidence: Evidence;
  readonly #last: Write;
  /** Empty without `wait_replicas`. */
  readonly #restartsMs: readonly (readonly [Host, number])[];
  readonly #orderedUntilMs: number;
  readonly #strayMs: number;

  constructor(evidence: Evidence, last: Write) {
    this.#evidence = evidence;
    this.#last = last;
    const servers = waitOf(evidence.history.setup).isDeclared ? evidence.timeline.servers : [];
    this.#restartsMs = servers.map((host) => [host, restartMs(evidence, host, last)]);
    this.#orderedUntilMs = orderedUntilMs(evidence, last);
    const inherited = evidence.datasets.before(last.id);
    // The fence may have closed the connection before the server could acknowledge the write.
    const isStray = ({ id, host, endedMs }: Write): boolean =>
      evidence.datasets.copiesOf(id).some(({ missedMs }) => missedMs > last.endedMs) &&
      inherited?.has(id) !== true &&
      isUnattended(evidence, host, endedMs);
    this.#strayMs = evidence.history.writes.find(isStray)?.endedMs ?? Infinity;
  }

  /** The servers that a failover may wait for. Empty if there is no reason to wait. */
  awaited(atMs: number): readonly Host[] {
    const evidence = this.#evidence;
    const lost = this.#lost(atMs);
    const areAllBack = lost.every((host) => isReachable(evidence, host, atMs));
    return lost.length === 0 || (areAllBack && atMs < this.#orderedUntilMs) ? [] : lost;
  }

  /** The server has restarted from an AOF that may lack its end, so nothing shows that it has the confirmed writes. */
  isUnprovable(server: Host, atMs: number): boolean {
    return (
      atMs >= this.#orderedUntilMs &&
      this.#restartsMs.some(([host, sinceMs]) => host === server && sinceMs <= atMs)
    );
  }

  /** `starts-fenced`: all datasets must be compared, and an unfenced restart has added writes of its own to one. */
  hasStrayWrites(atMs: number): boolean {
    return this.#strayMs <= atMs && this.#lost(atMs).length > 0;
  }

  /** The servers that are missing or have restarted without catching up, if they include the primary and N others. */
  #lost(atMs: number): readonly Host[] {
    const lost = this.#restartsMs.flatMap(([host, sinceMs]) =>
      sinceMs <= atMs || !isReachable(this.#evidence, host, atMs) ? host : [],
    );
    const { replicas } = waitOf(this.#evidence.history.setup);
    return lost.length > replicas && lost.includes(this.#last.host) ? lost : [];
  }
}

/** A server that has no recent read is loading, and may have flushed what it had. */
export function isReachable(evidence: Evidence, host: Host, atMs: number): boolean {
  return (
    atMs - (evidence.datasets.lastRead(host, atMs)?.endedMs ?? -Infinity) <= LIMITS.reactionMs &&
    evidence.timeline.reachesMajority(host, "redis", atMs)
  );
}

/** When the server first exited or lost its dataset without catching up afterwards. In a new cluster, it starts empty. */
function restartMs(evidence: Evidence, host: Host, last: Write): number {
  const { history, timeline, datasets } = evidence;
  const exits = timeline.downtimes(host, { untilMs: Infinity });
  const moments = [
    ...(history.setup.primary === null ? [0] : []),
    // A real server may acknowledge a write between the start of a fault and its exit.
    ...exits.map(({ fromMs, untilMs }) =>
      host === last.host && untilMs > last.endedMs ? Math.max(fromMs, last.sentMs) : fromMs,
    ),
    ...datasets.readsOf(host).flatMap(({ change, sentMs }) => (change?.lost.length ? sentMs : [])),
  ];
  const isInSight = (atMs: number): boolean => {
    const { link, source = null } = evidence.datasets.lastRead(host, atMs) ?? {};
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
  // A write between an unfenced start and its fence does not make the server a primary that has caught up.
  const isPrimary = host === last.host && !isUnattended(evidence, host, last.endedMs);
  const sinceMs = isPrimary ? last.sentMs : (caughtUp?.fromMs ?? -Infinity);
  return Math.min(...moments.filter((atMs) => atMs >= sinceMs));
}

/**
 * Until when the datasets of restarted servers can be ordered.
 * An AOF has no replication offset, and an empty one may hold a confirmed deletion. Only the primary's is known to be the
 * newest, and only if Redis synced it before each confirmation: with `everysec`, even a crash can lose its end.
 */
function orderedUntilMs(evidence: Evidence, last: Write): number {
  const { history, timeline, datasets, reigns } = evidence;
  const { persistence } = history.setup;
  if (!persistence.startsWith("aof")) return Infinity;
  const copyOf = ({ id }: Write): Copy | undefined =>
    datasets.copiesOf(id).find(({ host }) => host === last.host);
  const newest =
    history.writes.findLast(({ host, isConfirmed }) => isConfirmed && host === last.host) ?? last;
  const wipedMs = copyOf(newest)?.missedMs ?? 0;
  if (persistence === "aof-always") return wipedMs;
  if (!waitOf(history.setup).isAof) return 0;
  // WAITAOF says nothing about what the primary received as a replica.
  const fromMs = reigns.findLast(({ host, first }) => host === last.host && first.endedMs <= last.endedMs)
    ?.first.endedMs;
  const reign = { fromMs: fromMs ?? last.endedMs, untilMs: last.endedMs };
  const inSight = periodsOf(reign, (tickMs) => timeline.reachesMajority(last.host, "redis", tickMs));
  return inSight.some((period) => lengthOf(period) >= LIMITS.syncedMs + LIMITS.reactionMs) ? wipedMs : 0;
}
