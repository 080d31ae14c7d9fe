/** Turns observations of a working primary into the evidence that decides, after its loss, which replicas are eligible. */
import { isDeepStrictEqual } from "node:util";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { Roster } from "../../../common/model/redis/roster.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { ReplicaEvidence, ReplicationEvidence } from "../../../coordinator/state/failover/model.js";
import {
  PING_BYTES,
  divergedBytes,
  epochsOf,
  hasEpoch,
  hasUnrecordedPromotion,
  isFlushed,
  reachedIn,
} from "../safety/history.js";
import type { Lineage } from "../safety/history.js";
import { provesWrites } from "./datasets/data-loss.js";
import type { LiveServer, ServerView } from "./view.js";

type Sample = {
  readonly atMs: number;
  readonly offset: number;
  /** The offset without the pings that have followed the last write. */
  readonly writtenOffset: number;
  readonly aofBytes: number;
};

export type ReplicationObservation = {
  readonly primary: ServerStatus;
  readonly replicas: readonly Pick<ServerView, "addr" | "status">[];
  /** The primary has kept responding while its agent was silent. */
  readonly isAgentAbsent?: boolean;
  readonly minReplicas?: ReplicationEvidence["minReplicas"];
  readonly repairs?: ReplicationEvidence["repairs"];
  readonly syncsEveryWrite?: boolean | undefined;
  readonly policy: FailoverPolicy;
  readonly nowMs: number;
  readonly wallMs: number;
  readonly term: number;
};

/** A replica counts as in sync if it has reached the offset that the primary had this long ago. */
const SETTLE_MS = 3 * TIMING.heartbeatMs;

/** A server's status, and the time at which it had that. */
export type Sampled = Pick<LiveServer, "addr" | "status" | "probedMs">;

export class EvidenceTracker {
  /** The ID of the failover record that made this server the primary. */
  readonly recordId: string;
  #evidence: ReplicationEvidence | undefined;
  /** Offsets of the primary, oldest first. At most one sample is older than `max_lag`. */
  #samples: Sample[] = [];
  readonly #replicaOffsets = new Map<string, number>();
  /** Since when each server has been out of sync, Unix milliseconds, and the primary's offset then. */
  readonly #unsynced = new Map<string, { readonly sinceMs: number; readonly offset: number }>();
  #seenWallMs = 0;
  #syncsEveryWrite = false;
  #keysNotHalvedAtMs = 0;

  constructor(recordId: string, committed: ReplicationEvidence | undefined) {
    this.recordId = recordId;
    this.#evidence = committed;
  }

  get evidence(): ReplicationEvidence | undefined {
    return this.#evidence;
  }

  observe(observation: ReplicationObservation): void {
    const { primary, replicas, policy, nowMs, wallMs, term } = observation;
    const before = this.#evidence;
    const isSameProcess = before?.runId === primary.runId;
    if (!isSameProcess) this.#samples = [];
    const lineage = { history: epochsOf(primary, before?.history ?? [], isSameProcess), keys: primary.keys };
    const entries = replicas.flatMap(({ addr, status }) => {
      const earlier = isSameProcess ? before.replicas[addr] : undefined;
      const mayHaveDiverged = status !== null && mayHoldOwnWrites(status, earlier, lineage);
      const entry = mayHaveDiverged ? undefined : this.#evaluateReplica(addr, status, earlier, observation);
      return entry === undefined ? [] : [[addr, entry] as const];
    });
    const known = Object.fromEntries(entries);
    const rejection = this.#rejection(isSameProcess ? before.rejection : undefined, observation);
    const agedOffset =
      this.#sampleAt(nowMs - policy.maxLagMs)?.writtenOffset ??
      (isSameProcess ? before.overdueOffset : undefined);
    // Writes do not age while the primary rejects new ones.
    const overdueOffset = agedOffset && Math.min(agedOffset, rejection?.requiredOffset ?? Infinity);
    const outdated = replicas
      .map(({ addr }) => addr)
      .filter((addr) =>
        this.#isOutdated(addr, known[addr], observation, {
          writableMs: rejection?.sinceMs ?? wallMs,
          overdueOffset,
        }),
      );
    this.#evidence = {
      runId: primary.runId,
      term,
      ...lineage,
      replicas: known,
      ...(overdueOffset !== undefined && { overdueOffset }),
      ...(outdated.length > 0 && { outdated }),
      ...(observation.minReplicas && { minReplicas: observation.minReplicas }),
      ...(observation.repairs && { repairs: observation.repairs }),
      ...(rejection && { rejection }),
      ...(observation.isAgentAbsent === true && {
        agentAbsentAtMs: before?.agentAbsentAtMs ?? Math.round(wallMs),
      }),
    };
    this.#addSample(primary, policy, nowMs, wallMs);
    this.#syncsEveryWrite = observation.syncsEveryWrite === true;
  }

  /**
   * Continues the last `observe` of replicas that were all in sync, with new figures from the same processes. Returns
   * false, and changes nothing, if a replica may have fallen behind.
   */
  extend(primary: Sampled, replicas: readonly Sampled[], policy: FailoverPolicy, wallMs: number): boolean {
    const isBehind = ({ status, probedMs }: Sampled): boolean =>
      status.offset < (this.#offsetAt(probedMs - SETTLE_MS) ?? 0);
    if (this.#evidence === undefined || replicas.some(isBehind)) return false;
    for (const { addr, status } of replicas) this.#replicaOffsets.set(addr, status.offset);
    if (primary.probedMs <= (this.#samples.at(-1)?.atMs ?? Infinity)) return true;
    const { keys } = primary.status;
    if (keys !== this.#evidence.keys) this.#evidence = { ...this.#evidence, keys };
    this.#addSample(primary.status, policy, primary.probedMs, wallMs);
    return true;
  }

  /** Completes an `observe`, because the next roster depends on the history that it has recorded. */
  setRoster(roster: Roster | undefined): void {
    if (this.#evidence !== undefined && roster !== undefined) this.#evidence = { ...this.#evidence, roster };
  }

  /** Stores the last observation of the primary as `lastSeen`. */
  recordPrimaryLoss({ maxLagMs, waitAof }: FailoverPolicy): void {
    const last = this.#samples.at(-1);
    if (this.#evidence === undefined || last === undefined || this.#evidence.lastSeen !== undefined) return;
    const settledOffset =
      this.#gapEnd(last.atMs - SETTLE_MS)?.offset ?? this.#offsetAt(last.atMs - SETTLE_MS) ?? 0;
    const requiredOffset = this.#gapEnd(last.atMs - maxLagMs)
      ? undefined
      : this.#sampleAt(last.atMs - maxLagMs)?.writtenOffset;
    const firstOffset = this.#samples[0]?.writtenOffset ?? 0;
    const required = requiredOffset === undefined ? firstOffset > 0 && { firstOffset } : { requiredOffset };
    // A rewrite may shrink the AOF at any moment, and a power loss may take what the last seconds have added.
    const aofBytes = Math.min(...this.#samples.map((sample) => sample.aofBytes));
    const isSynced =
      waitAof !== true ||
      this.#syncsEveryWrite ||
      this.#offsetAt(last.atMs - Math.min(maxLagMs, TIMING.absentMs)) !== undefined;
    const aof = this.#evidence.roster?.durable !== undefined && isSynced ? { aofBytes } : {};
    const lastSeen = {
      atMs: Math.round(this.#seenWallMs),
      offset: last.offset,
      settledOffset,
      ...required,
      ...aof,
    };
    this.#evidence = { ...this.#evidence, lastSeen };
  }

  /** Sets a fact outside `observe`. An undefined one is removed, as it is in committed evidence. */
  set<Key extends "minReplicas" | "isClosed">(key: Key, value: ReplicationEvidence[Key] | undefined): void {
    if (this.#evidence === undefined || this.#evidence[key] === value) return;
    const evidence = { ...this.#evidence, [key]: value };
    if (value === undefined) delete evidence[key];
    this.#evidence = evidence;
  }

  /** Forgets that a replica was in sync once it has copied another dataset. After a restart, its AOF would not show that. */
  forgetOverwritten(servers: ReplicationObservation["replicas"]): void {
    const evidence = this.#evidence;
    if (evidence === undefined) return;
    const isOverwritten = ([addr, { runId, exclusion }]: [string, ReplicaEvidence]): boolean => {
      const status = servers.find((server) => server.addr === addr)?.status;
      const isSameReplica = exclusion === null && status?.runId === runId && status.role === "replica";
      return isSameReplica && status.isLinkUp && reachedIn(evidence, status) === null;
    };
    const entries = Object.entries(evidence.replicas);
    if (entries.some(isOverwritten))
      this.#evidence = {
        ...evidence,
        replicas: Object.fromEntries(entries.filter((each) => !isOverwritten(each))),
      };
  }

  /** Records that the leader points a server at the primary, whose sync may now overwrite its dataset. */
  recordAttach(addr: string, status: ServerStatus): void {
    const { runId, replicationId } = status;
    const known = this.#evidence?.replicas[addr];
    if (this.#evidence === undefined || known?.exclusion === null) return;
    // A link that was up recently proves a first sync, but not that a replica has caught up on what it lacked.
    const isBehind =
      known?.runId === runId && (known.exclusion === "lagging" || known.exclusion === "disconnected");
    const entry = isBehind ? { ...known, releasedId: replicationId } : syncingEntry(status);
    this.#evidence = { ...this.#evidence, replicas: { ...this.#evidence.replicas, [addr]: entry } };
  }

  /** Whether the evidence differs enough from the committed one to be worth a log entry. */
  isWorthCommitting(committed: ReplicationEvidence | undefined, nowMs: number): boolean {
    const current = this.#evidence;
    if (current === undefined) return false;
    if (committed === undefined || this.isKeyCountWorthCommitting(committed, nowMs)) return true;
    // The next leader must be able to prove what a server that is out of sync lacks.
    const [from = 0, to = 0] = [committed.overdueOffset, current.overdueOffset];
    if ([...this.#unsynced.values()].some(({ offset }) => from <= offset && offset < to)) return true;
    const ignored = { keys: 0, term: 0, terms: null, overdueOffset: 0 };
    return !isDeepStrictEqual({ ...current, ...ignored }, { ...committed, ...ignored });
  }

  isKeyCountWorthCommitting(committed: Pick<ReplicationEvidence, "keys">, nowMs: number): boolean {
    const keys = this.#evidence?.keys ?? committed.keys;
    if (keys > 2 * committed.keys) return true;
    // A falling key count is committed rarely, so that a queue that fills and empties does not keep the log busy.
    if (keys >= committed.keys / 2) this.#keysNotHalvedAtMs = nowMs;
    return nowMs - this.#keysNotHalvedAtMs >= TIMING.rareMs;
  }

  #addSample(primary: ServerStatus, { maxLagMs }: FailoverPolicy, atMs: number, wallMs: number): void {
    const last = this.#samples.at(-1);
    const isIdle = last !== undefined && [0, PING_BYTES].includes(primary.offset - last.offset);
    this.#samples.push({
      atMs,
      offset: primary.offset,
      writtenOffset: isIdle && primary.hasBacklog ? last.writtenOffset : primary.offset,
      aofBytes: primary.isAofPending ? 0 : primary.aofBytes,
    });
    while ((this.#samples[1]?.atMs ?? atMs) <= atMs - maxLagMs) this.#samples.shift();
    this.#seenWallMs = wallMs;
  }

  /** The updated evidence about one replica. Undefined if it has not completed a sync from this primary. */
  #evaluateReplica(
    addr: string,
    status: ServerStatus | null,
    known: ReplicaEvidence | undefined,
    { primary, policy, nowMs, wallMs }: ReplicationObservation,
  ): ReplicaEvidence | undefined {
    const hasSameId = status?.replicationId === primary.replicationId;
    if (hasSameId) this.#replicaOffsets.set(addr, status.offset);
    const offset = this.#replicaOffsets.get(addr) ?? 0;
    const oldestRequired = this.#sampleAt(nowMs - policy.maxLagMs)?.writtenOffset;
    const isLagging = oldestRequired !== undefined && offset < oldestRequired;
    const behindSinceMs = known?.behindSinceMs ?? Math.round(this.#seenWallMs || wallMs);
    if (hasSameId && status.isLinkUp) {
      const { runId } = status;
      const settled = this.#offsetAt(nowMs - SETTLE_MS);
      if (offset >= (settled ?? this.#samples[0]?.offset ?? primary.offset))
        return { runId, behindSinceMs: null, exclusion: null };
      // Without older samples, a small lag cannot be distinguished from a large one.
      if (settled === undefined) return known ?? { runId, behindSinceMs: null, exclusion: "syncing" };
      const wasExcluded = oldestRequired === undefined && known?.exclusion !== null;
      return isLagging || wasExcluded
        ? { runId, behindSinceMs, exclusion: "lagging", isSlow: true }
        : { runId, behindSinceMs, exclusion: null };
    }
    if (known?.exclusion !== null) return known;
    if (status !== null && status.runId !== known.runId)
      return { ...known, behindSinceMs, exclusion: "restarted" };
    const isDisconnected = wallMs - behindSinceMs > policy.maxDisconnectMs;
    return {
      ...known,
      behindSinceMs,
      exclusion: isDisconnected ? "disconnected" : isLagging ? "lagging" : null,
    };
  }

  /** After a gap in the observations, or if the setting may have been lowered, only the offset shows that no write was accepted. */
  #rejection(
    before: ReplicationEvidence["rejection"],
    { primary, minReplicas, policy, nowMs, wallMs }: ReplicationObservation,
  ): ReplicationEvidence["rejection"] {
    const { goodReplicas, hasBacklog, offset } = primary;
    if ((goodReplicas ?? Infinity) >= (minReplicas?.count ?? 1) || !hasBacklog) return undefined;
    const isUnbroken =
      goodReplicas === 0 && nowMs - (this.#samples.at(-1)?.atMs ?? -Infinity) < TIMING.commandMs;
    if (before !== undefined && (isUnbroken || !provesWrites(offset - before.offset))) return before;
    const oldest = this.#samples.find(({ atMs }) => atMs >= nowMs - policy.maxLagMs);
    return {
      sinceMs: Math.round(wallMs),
      offset,
      requiredOffset: oldest?.writtenOffset ?? offset,
    };
  }

  /** `writableMs` is when the primary last accepted writes, Unix milliseconds. */
  #isOutdated(
    addr: string,
    entry: ReplicaEvidence | undefined,
    { primary, policy, wallMs }: ReplicationObservation,
    { writableMs, overdueOffset = 0 }: { writableMs: number; overdueOffset: number | undefined },
  ): boolean {
    if (entry?.exclusion === null && entry.behindSinceMs === null) {
      this.#unsynced.delete(addr);
      return false;
    }
    // `behindSinceMs` is the last time in sync, which may be long ago if the primary or this leader was stalled.
    const sinceMs = this.#evidence?.replicas[addr]?.behindSinceMs ?? wallMs;
    const start = this.#unsynced.get(addr) ?? { sinceMs, offset: primary.offset };
    this.#unsynced.set(addr, start);
    if (entry?.exclusion === null) return false;
    if (this.#evidence?.outdated?.includes(addr) === true) return true;
    // Without a backlog, the offset does not count writes.
    const hasMissedWrites = overdueOffset > start.offset || !primary.hasBacklog;
    return hasMissedWrites && writableMs - start.sinceMs > policy.maxDisconnectMs;
  }

  #offsetAt(atMs: number): number | undefined {
    return this.#sampleAt(atMs)?.offset;
  }

  #sampleAt(atMs: number): Sample | undefined {
    return this.#samples.findLast((sample) => sample.atMs <= atMs);
  }

  /** The next sample, if the primary had long been unobserved at that time, and may have accepted any number of writes. */
  #gapEnd(atMs: number): Sample | undefined {
    const [before, after] = [this.#sampleAt(atMs), this.#samples.find((sample) => sample.atMs > atMs)];
    const isGap = before !== undefined && after !== undefined && after.atMs - before.atMs >= TIMING.absentMs;
    return isGap && after.writtenOffset !== before.writtenOffset ? after : undefined;
  }
}

function mayHoldOwnWrites(
  status: ServerStatus,
  known: ReplicaEvidence | undefined,
  primary: Lineage,
): boolean {
  if (status.role === "primary") return true;
  if (status.replicationId === known?.releasedId) return false;
  return hasUnrecordedPromotion(primary.history, status) || (divergedBytes(primary, status) ?? 0) > 0;
}

/**
 * The evidence with which a newly promoted primary starts.
 * @param candidate The same server just before its promotion.
 * @param recent The other servers whose data was recent enough then. They stay eligible if the primary has all of it.
 * @param attached The empty servers that wait for their first sync from it.
 */
export function evidenceAfterPromotion(
  { candidate, primary }: { readonly candidate: ServerStatus; readonly primary: ServerStatus },
  before: ReplicationEvidence | undefined,
  {
    recent,
    attached,
  }: Readonly<Record<"recent" | "attached", readonly Pick<LiveServer, "addr" | "status">[]>>,
  { term, wallMs }: Pick<ReplicationObservation, "term" | "wallMs">,
): ReplicationEvidence {
  const isSameProcess = before?.runId === primary.runId;
  const recorded = before?.history ?? [];
  // Redis keeps only one previous ID. After an unrecorded promotion, only the candidate's status links to the record.
  const wasPromoted =
    candidate.role === "fenced" &&
    hasUnrecordedPromotion(recorded, candidate) &&
    hasEpoch(recorded, candidate.previous?.id);
  const earlier = wasPromoted ? epochsOf(candidate, recorded, isSameProcess) : recorded;
  const epochs = epochsOf(primary, earlier, isSameProcess);
  // A flushed server still reports its old ID and offset, but has none of those writes.
  const history = isFlushed(before, candidate) ? epochs.slice(0, 1) : epochs;
  const lineage = { history, keys: primary.keys };
  const syncing = attached.map(({ addr, status }) => [addr, syncingEntry(status)] as const);
  const inherited = recent
    .filter(({ status }) => divergedBytes(lineage, status) === 0 && (primary.keys > 0 || status.keys === 0))
    .map(({ addr, status: { runId, offset } }) => {
      const behindSinceMs = offset >= candidate.offset ? null : Math.round(wallMs);
      return [addr, { runId, behindSinceMs, exclusion: null }] as const;
    });
  // The replicas of an adopted primary may lag by any amount.
  const replicas = Object.fromEntries<ReplicaEvidence>(
    candidate.role === "primary" ? [] : [...syncing, ...inherited],
  );
  const outdated = (before?.outdated ?? []).filter((addr) => !recent.some((each) => each.addr === addr));
  return {
    runId: primary.runId,
    term,
    ...lineage,
    replicas: isSameProcess ? before.replicas : replicas,
    ...(before?.repairs && { repairs: before.repairs }),
    ...(outdated.length > 0 && { outdated }),
  };
}

function syncingEntry({ runId, replicationId }: ServerStatus): ReplicaEvidence {
  return { runId, behindSinceMs: null, exclusion: "syncing", releasedId: replicationId };
}
