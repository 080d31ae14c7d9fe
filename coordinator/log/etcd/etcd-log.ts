import { createGunzip } from "node:zlib";
import type { Clock } from "../../../common/clock.js";
import { withDeadline } from "../../../common/deadline.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logger.js";
import { CommittedEntries } from "../committed-entries.js";
import { ConditionVariable } from "../condition-variable.js";
import { LeadershipListeners } from "../leadership-listeners.js";
import { stopping } from "../log-errors.js";
import { MAX_ENTRY_BYTES } from "../replicated-log.js";
import type {
  Leadership,
  LogEntry,
  LogPosition,
  LogSnapshot,
  LogStatus,
  MemberStatus,
  MemberTrouble,
  ReplicatedLog,
} from "../replicated-log.js";
import type { MembershipChange } from "../raft/membership.js";
import { Appender, largeEntry } from "./appender.js";
import type { EtcdClient, Found } from "./client.js";
import { describeFailure, isRefusal } from "./errors.js";
import type { Keys } from "./keys.js";
import { KnownEntries } from "./known-entries.js";
import { Maintenance } from "./maintenance.js";
import { changeMembership, transferLeadership } from "./members.js";
import { isAbsent, isThere, isUnchanged, put, remove, removeAll } from "./operations.js";
import { readParts, writeSnapshot } from "./parts.js";
import { Session } from "./session.js";
import type { Leader, TierRecord } from "./tier-record.js";
import { WriteCheck } from "./write-check.js";
import type { EtcdFailure } from "./write-check.js";

export type EtcdLogParts = {
  readonly client: EtcdClient;
  readonly keys: Keys;
  /** With all that is there already. */
  readonly record: TierRecord;
  readonly memberId: string;
  /** The revision at which this start has made it a member; null: it was one before. */
  readonly addedAt: bigint | null;
  readonly presence: string;
  /** Silence after which a coordinator counts as gone, and another one leads, milliseconds. */
  readonly lifeMs: number;
  /** Whether the leader compacts etcd's history. */
  readonly compacts: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long a proposal or a read may wait, milliseconds. */
  readonly timeoutMs: number;
  readonly onClosed: () => Promise<void>;
};

/** After a failure, milliseconds. */
const RETRY_MS = 200;
/** One that goes waits this long for what it has in flight. Milliseconds. */
const FAREWELL_MS = 500;
/** Silence of etcd that people are told of, milliseconds. */
const TROUBLE_AFTER_MS = 3_000;

/** The port over an etcd, which all coordinators of the tier share. `openEtcdLog` makes it. */
export class LogInEtcd implements ReplicatedLog {
  readonly #parts: EtcdLogParts;
  readonly #entries: KnownEntries;
  readonly #committed: CommittedEntries;
  readonly #appender: Appender;
  readonly #session: Session;
  readonly #maintenance: Maintenance;
  readonly #writeCheck: WriteCheck;
  readonly #listeners: LeadershipListeners;
  readonly #changed: ConditionVariable;
  readonly #stopping = new AbortController();
  readonly #openedAtMs: number;
  readonly #identityRevision: bigint;
  /** By coordinator, since when it is not there; monotonic milliseconds. */
  readonly #goneAtMs = new Map<string, number>();
  #running: readonly Promise<void>[] = [];
  /** Revision of the leadership of this coordinator that knows all that was committed before it. */
  #ledRevision = 0n;
  #isCampaigning = false;
  #isClosing = false;
  #announced = "";
  /** It stays when the leader's key has gone. */
  #announcedTerm = 0;
  #trouble: EtcdFailure | null = null;
  #sessionFailure: unknown = null;
  #looking: Promise<void> = Promise.resolve();
  #nextLook: Promise<void> | null = null;

  constructor(parts: EtcdLogParts) {
    const { client, keys, record, memberId, presence, lifeMs, clock, logger, timeoutMs } = parts;
    this.#parts = parts;
    this.#openedAtMs = clock.monotonicMs();
    this.#identityRevision = record.revisionOf(keys.identity);
    this.#listeners = new LeadershipListeners(logger);
    this.#changed = new ConditionVariable(clock);
    this.#entries = new KnownEntries(keys, position(record.snapshot), (at, entry) => {
      this.#committed.advance();
      this.#appender.onTaken(at, entry);
    });
    this.#committed = new CommittedEntries({
      commitIndex: () => this.#entries.last.index,
      baseIndex: () => this.#entries.base,
      entry: (index) => this.#entries.at(index),
    });
    this.#appender = new Appender({
      client,
      keys,
      memberId,
      entries: this.#entries,
      leader: () => this.#leaderKnown(),
      look: () => this.#look(),
      onFailed: (thrown) => this.#stepBackIfRefused(thrown),
      sessionFailure: () => this.#sessionFailure,
      clock,
      timeoutMs,
    });
    this.#session = new Session({
      ...{ client, keys, memberId, presence, lifeMs, clock },
      onBeat: (problem) => this.#onBeat(problem),
    });
    this.#maintenance = new Maintenance({ ...parts, isLeader: () => this.leadership().isLeader });
    this.#writeCheck = new WriteCheck({
      client,
      key: keys.presence(memberId),
      clock,
      onRefused: (thrown) => this.#stepBackIfRefused(thrown),
    });
  }

  /** Resolves when it knows what is committed. */
  async begin(): Promise<void> {
    await this.#look();
    const { signal } = this.#stopping;
    this.#running = [
      this.#session.run(signal),
      this.#appender.run(signal),
      this.#follow(signal),
      this.#followTier(signal),
      this.#writeCheck.run(signal),
      this.#maintenance.run(signal),
    ];
    await this.#changed.until(() => this.leadership().leaderId !== null, this.#parts.lifeMs);
  }

  propose(payload: Uint8Array): Promise<LogPosition> {
    this.#refuseWhenStopped("Cannot commit the change");
    if (payload.length > MAX_ENTRY_BYTES) {
      throw new ClusterduckError(
        "INVALID_ARGUMENT",
        `Cannot commit a change of ${payload.length} bytes: the limit for one log entry is ${MAX_ENTRY_BYTES} bytes`,
      );
    }
    return this.#appender.add(payload);
  }

  async *entries(afterIndex: number, signal: AbortSignal): AsyncGenerator<LogEntry> {
    const { client, keys } = this.#parts;
    for await (const entry of this.#committed.read(afterIndex, signal)) {
      const large = this.#entries.largeAt(entry.index);
      if (large === null) {
        yield entry;
        continue;
      }
      const payload = await this.#surely(() =>
        readParts(client, keys, largeEntry(entry.index, large), large.parts),
      );
      if (payload === null) {
        await this.#surely(() => this.#look());
        throw new ClusterduckError(
          "CONFLICT",
          `Cannot read log entry ${entry.index}: a snapshot has replaced it`,
        );
      }
      yield { ...entry, payload };
    }
  }

  async readBarrier(): Promise<number> {
    this.#refuseWhenStopped("Cannot read the latest state");
    try {
      await this.#look();
    } catch (cause) {
      throw new ClusterduckError("UNREACHABLE", `Cannot read the latest state: ${messageOf(cause)}`, {
        cause,
        hint: describeFailure(cause).hint,
      });
    }
    return this.#entries.last.index;
  }

  async loadSnapshot(): Promise<LogSnapshot | null> {
    const { client, keys, record } = this.#parts;
    for (;;) {
      const place = record.snapshot;
      if (place === null) return null;
      const packed = await this.#surely(() =>
        readParts(client, keys, ["snapshots", place.index, place.name], place.parts),
      );
      // Packed it is fetched at once, for its parts go as soon as there is a newer one.
      if (packed !== null) return { last: position(place), data: unpacked(packed) };
      // A newer one has taken its place meanwhile.
      record.reset(await this.#surely(() => client.range(keys.tier)));
    }
  }

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    const { client, keys, record } = this.#parts;
    const { last } = snapshot;
    if (last.index <= (record.snapshot?.index ?? 0)) return;
    const place = await writeSnapshot(client, keys, snapshot);
    const { succeeded } = await client.transact({
      compare: [
        isUnchanged(keys.snapshot, record.revisionOf(keys.snapshot)),
        isThere(keys.entry(last.index)),
      ],
      success: [
        put(keys.snapshot, JSON.stringify(place)),
        // The last one stays: the next entry is appended to it.
        removeAll(keys.entriesBefore(last.index)),
        removeAll(keys.partsBefore("entries", last.index + 1)),
        removeAll(keys.partsBefore("snapshots", last.index)),
      ],
      // Another coordinator has saved one.
      failure: [removeAll(keys.parts("snapshots", last.index, place.name))],
    });
    if (succeeded) this.#entries.onSnapshot(last);
    record.reset(await client.range(keys.tier));
  }

  leadership(): Leadership {
    const { record, memberId } = this.#parts;
    const leader = this.#leaderKnown();
    if (leader === null)
      return {
        leaderId: null,
        term: Math.max(this.#announcedTerm, this.#termOf(record.leader)),
        isLeader: false,
      };
    return { leaderId: leader.id, term: leader.term, isLeader: leader.id === memberId };
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#listeners.add(callback);
  }

  members(): readonly string[] {
    return this.#parts.record.members().map(({ id }) => id);
  }

  status(): LogStatus {
    const { record } = this.#parts;
    const trouble = this.#troubleNow();
    return {
      commitIndex: this.#entries.last.index,
      firstIndex: (record.snapshot?.index ?? 0) + 1,
      bytes: this.#entries.bytes,
      storeSilentMs: this.#session.silentMs,
      storeWarnings: this.#maintenance.warnings,
      members: record.members().map(({ id, address }) => this.#memberStatus(id, address)),
      ...(trouble === null ? {} : { trouble }),
    };
  }

  async changeMembership(change: MembershipChange): Promise<void> {
    this.#refuseWhenStopped(`Cannot ${change.kind} coordinator "${change.id}"`);
    await this.#look();
    await changeMembership({ ...this.#parts, leader: this.#leaderHere() }, change);
    await this.#look();
  }

  async transferLeadership(to: string | null): Promise<void> {
    this.#refuseWhenStopped("Cannot transfer leadership");
    await this.#look();
    await transferLeadership({ ...this.#parts, leader: this.#leaderHere() }, to);
    await this.#look();
  }

  async withdraw(): Promise<void> {
    const { client, keys, memberId, addedAt, logger } = this.#parts;
    if (addedAt === null) return;
    const key = keys.member(memberId);
    await client
      .transact({ compare: [isUnchanged(key, addedAt)], success: [remove(key)] })
      .catch((thrown: unknown) => {
        const hint = `This coordinator stays registered as a voter. Start it again, or remove it: duckctl coordinators remove ${memberId}`;
        logger.warn("etcd.not_withdrawn", { message: messageOf(thrown), hint });
      });
  }

  async close(): Promise<void> {
    if (this.#isClosing) return;
    // What is in flight gets its answer, if that is soon.
    this.#isClosing = true;
    await this.#changed.until(() => this.#appender.isEmpty, FAREWELL_MS);
    this.#stopping.abort();
    this.#appender.rejectAll(
      stopping("Cannot commit the change"),
      stopping("Cannot confirm whether the change was committed"),
    );
    await Promise.all(this.#running);
    await this.#session.end().catch(() => undefined);
    this.#parts.client.close();
    this.#announce();
    this.#changed.close();
    this.#committed.close(null);
    await this.#parts.onClosed();
  }

  /** Null: nobody, or nobody knows here. */
  #leaderKnown(): (Leader & { readonly term: number }) | null {
    const { record, memberId } = this.#parts;
    const { leader } = record;
    const { lease } = this.#session;
    if (leader === null || lease === null || record.member(memberId) === null) return null;
    if (this.#stopping.signal.aborted) return null;
    if (leader.id === memberId && (leader.lease !== lease || leader.revision !== this.#ledRevision))
      return null;
    return { ...leader, term: this.#termOf(leader) };
  }

  #leaderHere(): Leader | null {
    const leader = this.#leaderKnown();
    return leader?.id === this.#parts.memberId ? leader : null;
  }

  #termOf(leader: Leader | null): number {
    const { record } = this.#parts;
    return (record.identity?.termBase ?? 0) + Number(leader?.revision ?? 0n);
  }

  /**
   * Reads what is newest from a majority of etcd: all that was acknowledged before this call is known when it resolves.
   * Those who ask while one look is under way share the next.
   */
  #look(): Promise<void> {
    this.#nextLook ??= this.#looking
      .catch(() => undefined)
      .then(() => {
        this.#nextLook = null;
        this.#looking = withDeadline(this.#parts.clock, this.#parts.timeoutMs, (expired) =>
          this.#lookNow(expired),
        );
        return this.#looking;
      });
    return this.#nextLook;
  }

  async #lookNow(expired: AbortSignal): Promise<void> {
    const { client, keys, record, clock } = this.#parts;
    for (;;) {
      try {
        const [tier, { kvs }] = await Promise.all([client.range(keys.tier), this.#newestEntries()]);
        record.reset(tier);
        if (this.#entries.take(kvs)) break;
        // Entries are missing: a snapshot stands for them.
        record.reset(await client.range(keys.tier));
        const { snapshot } = record;
        const { index } = this.#entries.last;
        if (snapshot === null || snapshot.index <= index)
          throw new ClusterduckError("LOG_CORRUPT", `Log entry ${index + 1} is missing in etcd`);
        this.#entries.beginAfter(position(snapshot));
        this.#appender.onSkipped();
      } catch (thrown) {
        if (this.#stopping.signal.aborted || expired.aborted) throw thrown;
        await clock.sleep(RETRY_MS, this.#stopping.signal);
      }
    }
    this.#onChange();
  }

  /**
   * The entries from the last known one on. The newest entry is never deleted or rewritten, and etcd's revision never
   * falls, so either means that etcd has lost data.
   */
  async #newestEntries(isSecondRead = false): Promise<Found> {
    const { client, keys, record } = this.#parts;
    const { last, revision } = this.#entries;
    const { newestRevision } = record;
    const found = await client.range(keys.entriesFrom(last.index));
    const [first] = found.kvs;
    const isRewritten =
      first !== undefined &&
      revision !== 0n &&
      keys.indexOf(first.key) === last.index &&
      first.modRevision !== revision;
    const hasEntry = first !== undefined && !isRewritten;
    if (hasEntry && found.revision >= newestRevision) return found;
    // One stale response, as from a member that was paused, must not stop the coordinator.
    if (!isSecondRead) return this.#newestEntries(true);
    const lost = new ClusterduckError(
      "LOG_CORRUPT",
      hasEntry
        ? `etcd's revision fell from ${newestRevision} to ${found.revision}: etcd was restored from a backup`
        : `etcd has lost log entry ${last.index}: clusterduck's keys were deleted, or etcd was restored from a backup`,
      { hint: "Stop all coordinators, then restore a snapshot: duck-coordinator snapshot restore FILE" },
    );
    this.#committed.close(lost);
    throw lost;
  }

  /** For what nobody can go on without: etcd is waited for, as long as it takes. */
  async #surely<Answer>(ask: () => Promise<Answer>): Promise<Answer> {
    const { signal } = this.#stopping;
    for (;;) {
      try {
        return await ask();
      } catch (thrown) {
        if (signal.aborted) throw stopping("Cannot read from etcd");
        this.#parts.logger.debug("etcd.asked_again", { message: messageOf(thrown) });
        await this.#parts.clock.sleep(RETRY_MS, signal);
      }
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client, keys } = this.#parts;
    await this.#keepOn(signal, async () => {
      const { kvs, revision } = await this.#newestEntries();
      if (!this.#entries.take(kvs)) return this.#look();
      this.#onChange();
      const range = keys.entriesFrom(0);
      for await (const events of client.watch(range, revision + 1n, { hasDeletes: false }, signal)) {
        if (!this.#entries.take(events.map(({ kv }) => kv))) return this.#look();
        this.#onChange();
      }
    });
  }

  async #followTier(signal: AbortSignal): Promise<void> {
    const { client, keys, record } = this.#parts;
    await this.#keepOn(signal, async () => {
      const found = await client.range(keys.tier);
      record.reset(found);
      this.#onChange();
      for await (const events of client.watch(keys.tier, found.revision + 1n, { hasDeletes: true }, signal)) {
        for (const event of events) record.apply(event);
        if (record.snapshot !== null) this.#entries.onSnapshot(record.snapshot);
        this.#onChange();
      }
    });
  }

  async #keepOn(signal: AbortSignal, watch: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#parts;
    while (!signal.aborted) {
      try {
        await watch();
      } catch (thrown) {
        if (signal.aborted) return;
        logger.debug("etcd.watch_ended", { message: messageOf(thrown) });
        await clock.sleep(RETRY_MS, signal);
      }
    }
  }

  /**
   * An etcd that is full, or has taken away the right to write, keeps leases alive: all would look well, and nothing be
   * decided. A new lease takes a write, so the session tells what is wrong, and notices when it is mended.
   */
  async #stepBackIfRefused(thrown: unknown): Promise<void> {
    if (!isRefusal(thrown)) return;
    // One that cannot be given back runs out.
    await this.#session.end().catch(() => undefined);
    this.#announce();
  }

  #onBeat(problem: unknown): void {
    const { clock, logger } = this.#parts;
    this.#sessionFailure = problem;
    // The session reports this outage, and its end.
    if (problem !== null) this.#writeCheck.reset();
    if (problem === null) {
      if (this.#trouble !== null) logger.info("etcd.answers");
      this.#trouble = null;
    } else if (this.#trouble !== null) {
      this.#trouble = { ...this.#trouble, error: problem };
    } else if (this.#session.silentMs >= TROUBLE_AFTER_MS) {
      this.#trouble = { error: problem, sinceMs: clock.wallMs() - this.#session.silentMs };
      logger.error("etcd.away", { message: messageOf(problem), hint: describeFailure(problem).hint });
    }
    this.#appender.wake();
    this.#onChange();
  }

  /** Something is known that may not have been known before. */
  #onChange(): void {
    this.#endIfReplaced();
    this.#noteGone();
    void this.#lead();
    this.#announce();
    this.#appender.wake();
    this.#changed.check();
  }

  /** What was known here is no longer what the tier knows: a new start begins with that. */
  #endIfReplaced(): void {
    const { record, keys } = this.#parts;
    if (record.revisionOf(keys.identity) === this.#identityRevision) return;
    const message = "The state in etcd was replaced or deleted while this coordinator was running";
    this.#committed.close(new ClusterduckError("LOG_CORRUPT", message, { hint: "Restart this coordinator" }));
  }

  /** Takes leadership where nobody has it; whoever has got it first learns all that was committed before. */
  async #lead(): Promise<void> {
    const { client, keys, record, memberId } = this.#parts;
    const { lease } = this.#session;
    const { leader } = record;
    const isOurs = leader !== null && leader.id === memberId && leader.lease === lease;
    const isWanted = leader === null || (isOurs && leader.revision !== this.#ledRevision);
    if (lease === null || !isWanted || this.#isCampaigning || this.#stopping.signal.aborted) return;
    this.#isCampaigning = true;
    try {
      if (leader === null) {
        await client.transact({
          compare: [isAbsent(keys.leader), isThere(keys.member(memberId))],
          success: [put(keys.leader, memberId, lease)],
        });
      }
      await this.#look();
      const now = record.leader;
      if (now?.id === memberId && now.lease === lease) this.#ledRevision = now.revision;
    } catch (thrown) {
      // The next sign of life tries again.
      await this.#stepBackIfRefused(thrown);
    } finally {
      this.#isCampaigning = false;
    }
    this.#announce();
    this.#appender.wake();
    this.#changed.check();
  }

  #announce(): void {
    const leadership = this.leadership();
    const text = JSON.stringify(leadership);
    if (text === this.#announced) return;
    this.#announced = text;
    this.#announcedTerm = leadership.term;
    this.#listeners.announce(leadership);
  }

  #noteGone(): void {
    const { record, clock } = this.#parts;
    for (const { id } of record.members()) {
      if (record.presence(id) !== null) this.#goneAtMs.delete(id);
      else if (!this.#goneAtMs.has(id)) this.#goneAtMs.set(id, clock.monotonicMs());
    }
  }

  #memberStatus(id: string, address: string): MemberStatus {
    const { memberId, clock } = this.#parts;
    const isSelf = id === memberId;
    const goneAtMs = this.#goneAtMs.get(id);
    const member = { id, address, role: "voter" } as const;
    if (isSelf || goneAtMs === undefined) {
      const silentMs = isSelf ? 0 : this.#session.silentMs;
      return { ...member, silentMs, matchIndex: isSelf ? this.#entries.last.index : null };
    }
    const awayMs = clock.monotonicMs() - goneAtMs;
    const wasThere = goneAtMs > this.#openedAtMs;
    return { ...member, silentMs: wasThere ? awayMs : null, awayMs, matchIndex: null };
  }

  #troubleNow(): MemberTrouble | null {
    const failure = this.#trouble ?? this.#writeCheck.failure;
    if (failure === null) return null;
    const { error, sinceMs } = failure;
    const { message, hint } = describeFailure(error);
    return {
      kind: "etcd-away",
      message: `etcd, which stores the coordinators' state, ${message}`,
      hint,
      sinceMs,
    };
  }

  #refuseWhenStopped(action: string): void {
    if (this.#isClosing) throw stopping(action);
  }
}

/** Null: before all entries. */
function position(place: LogPosition | null): LogPosition {
  return { index: place?.index ?? 0, term: place?.term ?? 0 };
}

async function* unpacked(packed: Uint8Array): AsyncGenerator<Uint8Array> {
  yield* createGunzip().end(packed);
}
