/** Whether one of the four exceptions in finding.ts holds during an outage, by what really happened to the servers. */
import type { Read, Write } from "../history.js";
import { SETTINGS } from "../schedule.js";
import type { Host } from "../schedule.js";
import { isUnattended } from "./assumptions.js";
import type { Evidence, Exception } from "./finding.js";
import { LIMITS } from "./limits.js";
import { TICK_MS, lengthOf, moment, periodsOf } from "./timeline.js";
import type { Period } from "./timeline.js";
import { Waiting, isReachable } from "./waiting.js";

/** A server that lacks only younger writes is within `max_lag`. */
const LAG_MS = SETTINGS.maxLagMs - LIMITS.reactionMs;
/** How long the coordinators must be able to see that a server has stopped. */
const GLIMPSE_MS = 200;

/** The loss of a primary that the application could reach, after its last write. */
export class Loss {
  readonly waiting: Waiting;
  readonly #evidence: Evidence;
  readonly #primary: Host;
  readonly #settled: Write;
  readonly #recent: Write;
  readonly #withoutAgent: readonly Period[];
  readonly #wasAlone: boolean;
  /** The rules ask at every tick of an outage. */
  readonly #seenStoppedMs = new Map<string, number>();

  /** @param servedMs The application's last write, which is later than `write` if the other clients are idle. */
  constructor(evidence: Evidence, write: Write, servedMs: number) {
    const last = lastRightfulWrite(evidence, write);
    this.waiting = new Waiting(evidence, last);
    this.#evidence = evidence;
    this.#primary = last.host;
    this.#settled = writeBefore(evidence, last, LAG_MS);
    this.#recent = writeBefore(evidence, last, LIMITS.reactionMs);
    this.#withoutAgent = periodsWithoutAgent(evidence, last.host);
    this.#wasAlone = wasAlone(evidence, last, Math.max(last.endedMs, servedMs));
  }

  exceptionAt(atMs: number): Exception | null {
    const { waiting } = this;
    if (!this.#evidence.timeline.hasMajority(atMs)) return "no-majority";
    if (!this.#hasAgent(atMs) && this.#mayStillWrite(atMs)) return "unfenced-primary";
    const holders = this.#holders(this.#settled, atMs);
    if (holders.length === 0) return "no-data";
    const isUnproven = holders.every((host) => waiting.isUnprovable(host, atMs));
    if (isUnproven || waiting.awaited(atMs).length > 0 || waiting.hasStrayWrites(atMs)) return "no-proof";
    return this.#wasAlone && this.#mayStillWrite(atMs) ? "unfenced-primary" : null;
  }

  /** Whether the old primary still has its memory, or no replica is missing and one server provably has the last writes. */
  hasAllData(atMs: number): boolean {
    const { timeline, history } = this.#evidence;
    const holders = this.#holders(this.#recent, atMs);
    const since = { fromMs: this.#recent.endedMs, untilMs: atMs };
    const intact = holders.filter((host) => timeline.exitOf(host, since) === undefined);
    const isOnDisk = history.setup.persistence === "aof-always" && holders.includes(this.#primary);
    const isPresent = (host: Host): boolean =>
      host === this.#primary || isReachable(this.#evidence, host, atMs);
    return (
      (intact.includes(this.#primary) &&
        !isUnattended(this.#evidence, this.#primary, this.#recent.endedMs)) ||
      ((intact.length > 0 || isOnDisk) && timeline.servers.every(isPresent))
    );
  }

  /** The servers with this write that the coordinators and the application reach. */
  #holders({ id }: Write, atMs: number): readonly Host[] {
    const { timeline, datasets } = this.#evidence;
    return timeline.servers.filter((host) => {
      const read = datasets.lastRead(host, atMs);
      const isUsable = isReachable(this.#evidence, host, atMs) && timeline.serves(host, atMs);
      return isUsable && read !== undefined && datasets.shows(read, id);
    });
  }

  #hasAgent(atMs: number): boolean {
    return !this.#withoutAgent.some(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs);
  }

  /** The old primary is silent, its settings would not stop it, and the coordinators had no chance to see it stop. */
  #mayStillWrite(atMs: number): boolean {
    const { history, timeline, reigns } = this.#evidence;
    const host = this.#primary;
    if (timeline.reachesMajority(host, "redis", atMs)) return false;
    // `min-replicas-to-write` stops it, unless a silent replica may be on its side.
    const replicas = timeline.servers.filter((each) => each !== host);
    if (history.setup.needsReplica && replicas.every((each) => this.#isVisible(each, atMs))) return false;
    const reign = reigns.findLast((each) => each.host === host && each.first.endedMs <= atMs);
    const stopped = { fromMs: reign?.failed?.endedMs ?? Infinity, untilMs: atMs };
    // A power loss closes no connection, and a host that refuses new ones afterwards may only have a firewall.
    const hasVanished = timeline.downtimes(host, stopped)[0]?.cause === "powerLoss";
    const isWatched = (tickMs: number): boolean =>
      (!hasVanished || timeline.runs(host, "redis", tickMs) || timeline.runs(host, "agent", tickMs)) &&
      this.#isVisible(host, tickMs) &&
      // Only a leader watches the servers, and one that crashes with the primary must be replaced first.
      timeline
        .of(host, "coordinator", moment(tickMs))
        .every(({ cause, fromMs }) => cause !== "crash" || tickMs - fromMs >= LIMITS.aftermathMs);
    const key = `${stopped.fromMs} ${hasVanished}`;
    if (!this.#seenStoppedMs.has(key)) {
      const glimpses = periodsOf({ ...stopped, untilMs: history.endMs }, isWatched);
      const glimpse = glimpses.find((period) => lengthOf(period) >= GLIMPSE_MS);
      this.#seenStoppedMs.set(key, (glimpse?.fromMs ?? Infinity) + GLIMPSE_MS);
    }
    return atMs < (this.#seenStoppedMs.get(key) ?? Infinity);
  }

  /** The server responds to the coordinators, or its host refuses their connections. */
  #isVisible(host: Host, atMs: number): boolean {
    const { timeline } = this.#evidence;
    return (
      timeline.isInMajority(host, atMs) &&
      !timeline.is(host, "blocked", atMs) &&
      timeline.of(host, "redis", moment(atMs)).every(({ state }) => state === "down")
    );
  }
}

/** Returns the loss that is the latest at a given time. Null before the first write. */
export function lossesOf(evidence: Evidence): (atMs: number) => Loss | null {
  const { history, timeline, datasets } = evidence;
  const losses = new Map<string, Loss>();
  // A server that becomes the primary out of the application's reach is the primary all the same.
  const firsts = new Set(
    evidence.reigns.flatMap(({ host, first }, at, all) => (host === all[at - 1]?.host ? [] : first)),
  );
  const writes = history.writes.filter(({ isAcknowledged }) => isAcknowledged);
  const inReach = new Set(
    writes.filter((write) => !timeline.isHidden(write.host, write.sentMs) || firsts.has(write)),
  );
  return (atMs) => {
    const servedMs = history.servedMs.findLast((each) => each <= atMs) ?? -Infinity;
    // The application has seen all that a primary had accepted when it last served the application.
    const wasSeen = ({ host, endedMs }: Write): boolean =>
      endedMs <= servedMs && datasets.lastRead(host, servedMs)?.isPrimary === true;
    const last = writes.findLast((write) => write.endedMs <= atMs && (inReach.has(write) || wasSeen(write)));
    if (last === undefined) return null;
    const key = `${last.id} ${servedMs}`;
    if (!losses.has(key)) losses.set(key, new Loss(evidence, last, servedMs));
    return losses.get(key) ?? null;
  };
}

/**
 * The periods in which the coordinators have lost a server's agent to a fault of the agent itself. A host that loses power
 * or freezes is no such fault: it looks like a partitioned one, whose agent fences.
 */
function periodsWithoutAgent({ timeline, history }: Evidence, host: Host): readonly Period[] {
  const isLost = (atMs: number): boolean => !timeline.reachesMajority(host, "agent", atMs);
  return periodsOf({ fromMs: 0, untilMs: history.endMs }, isLost, LIMITS.reactionMs).flatMap(
    ({ fromMs, untilMs }) =>
      timeline
        .of(host, "agent", { fromMs: fromMs - LIMITS.reactionMs, untilMs })
        .filter(({ cause }) => ["crash", "stop", "stall"].includes(cause))
        .map((fault) => ({ fromMs: Math.max(fromMs, fault.fromMs), untilMs: untilMs + TICK_MS })),
  );
}

/**
 * Whether the primary had no replica that could replace it. Its agent then lets it write without the coordinators, because
 * it cannot tell its own partition from their failure. A replica counts from its sync until it exits or is long gone.
 */
function wasAlone({ timeline, datasets }: Evidence, last: Write, untilMs: number): boolean {
  const period = { fromMs: untilMs - LAG_MS - LIMITS.rejoinMs, untilMs };
  return timeline.servers.every((host) => {
    const isStandby = (atMs: number): boolean =>
      datasets.lastRead(host, atMs)?.source === last.host &&
      timeline.connects(host, last.host, atMs) &&
      timeline.reachesMajority(host, "redis", atMs);
    const spell = periodsOf(period, isStandby).findLast((each) => lengthOf(each) >= LIMITS.rejoinMs);
    return spell === undefined || timeline.exitOf(host, { fromMs: spell.untilMs, untilMs }) !== undefined;
  });
}

/**
 * A server that wrote before its fence, after a restart or after its replacement, was no primary to measure replicas
 * against. The primary itself was, if it returned with its data: the clients cannot tell that from a quick promotion.
 */
function lastRightfulWrite(evidence: Evidence, last: Write): Write {
  const isRightful = ({ host, endedMs, isAcknowledged }: Write): boolean =>
    isAcknowledged &&
    endedMs <= last.endedMs &&
    !isUnattended(evidence, host, endedMs) &&
    evidence.reigns.findLast(
      (reign) =>
        reign.first.endedMs <= endedMs &&
        !isUnattended(evidence, reign.host, Math.min(reign.last.endedMs, endedMs)),
    )?.host === host;
  const rightful = evidence.history.writes.findLast(isRightful) ?? last;
  const { datasets, timeline } = evidence;
  const settled = writeBefore(evidence, rightful, LAG_MS);
  const isSameProcess = ({ endedMs }: Read): boolean =>
    timeline.exitOf(last.host, {
      fromMs: Math.min(endedMs, last.endedMs),
      untilMs: Math.max(endedMs, last.endedMs),
    }) === undefined;
  const hasKeptData = datasets
    .readsOf(last.host)
    .some((read) => datasets.shows(read, settled.id) && isSameProcess(read));
  return rightful.host === last.host && hasKeptData ? last : rightful;
}

/** The newest write in the dataset of `last` that is older by `ageMs`. */
function writeBefore({ history: { writes }, datasets }: Evidence, last: Write, ageMs: number): Write {
  const isInDataset = ({ id, isAcknowledged }: Write): boolean =>
    isAcknowledged &&
    datasets.copiesOf(id).some(({ host, missedMs }) => host === last.host && missedMs > last.endedMs);
  return (
    writes.findLast((write) => write.endedMs <= last.endedMs - ageMs && isInDataset(write)) ??
    writes.find(isInDataset) ??
    last
  );
}
