import { messageOf, causedBy } from "../../../common/errors.js";
import { ConditionVariable } from "../condition-variable.js";
import { assertFitsInEntry, stoppingError } from "../log-errors.js";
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
import type { MembershipChange } from "../raft/membership/membership.js";
import { Appender } from "./appender.js";
import type { EtcdContext } from "./context.js";
import { EtcdElection } from "./election.js";
import { describeEtcdFailure, isWriteBlocked } from "./client/errors.js";
import { EtcdMaintenance } from "./maintenance.js";
import { changeMembership, transferLeadership } from "./members.js";
import { EtcdMirror } from "./mirror.js";
import { isUnchanged, remove } from "./client/operations.js";
import { EtcdSession } from "./session.js";
import { loadSnapshot, saveSnapshot } from "./snapshots.js";
import { WriteCheck } from "./write-check.js";

type EtcdLogDependencies = Omit<EtcdContext, "signal"> & {
  /** The revision at which this start registered the coordinator, or null if it was already a member. */
  readonly registeredRevision: bigint | null;
  /** Whether the leader compacts etcd's history. */
  readonly compacts: boolean;
  readonly onClosed: () => Promise<void>;
};

/** How long `close` waits for proposals in flight. */
const CLOSE_GRACE_MS = 500;

/** Implements `ReplicatedLog` on an etcd that all coordinators share. Create it with `openEtcdLog`. */
export class EtcdLog implements ReplicatedLog {
  readonly #context: EtcdLogDependencies & EtcdContext;
  readonly #mirror: EtcdMirror;
  readonly #session: EtcdSession;
  readonly #election: EtcdElection;
  readonly #appender: Appender;
  readonly #maintenance: EtcdMaintenance;
  readonly #writeCheck: WriteCheck;
  readonly #changed: ConditionVariable;
  readonly #stopping = new AbortController();
  readonly #openedAtMs: number;
  /** When each coordinator's presence key was first seen to be missing, by the monotonic clock. */
  readonly #absentSinceMs = new Map<string, number>();
  #running: readonly Promise<void>[] = [];
  #isClosing = false;

  constructor(dependencies: EtcdLogDependencies) {
    const { clock } = dependencies;
    const context = { ...dependencies, signal: this.#stopping.signal };
    const catchUp = (): Promise<void> => this.#mirror.catchUp();
    const onFailed = (thrown: unknown): Promise<void> => this.#releaseLeaseIfRefused(thrown);
    this.#context = context;
    this.#openedAtMs = clock.monotonicMs();
    this.#changed = new ConditionVariable(clock);
    this.#mirror = new EtcdMirror({
      ...context,
      onEntry: (position, entry) => this.#appender.onEntry(position, entry),
      onSkipped: () => this.#appender.onSkipped(),
      onChange: () => this.#onChange(),
    });
    this.#session = new EtcdSession({ ...context, onRenewalAttempt: () => this.#onRenewalAttempt() });
    this.#election = new EtcdElection({
      ...context,
      lease: () => this.#session.lease,
      catchUp,
      onFailed,
      onCampaigned: () => this.#publishChange(),
    });
    this.#appender = new Appender({
      ...context,
      entries: this.#mirror.entries,
      leader: () => this.#election.leader(),
      catchUp,
      onFailed,
      sessionFailure: () => this.#session.failure,
    });
    this.#maintenance = new EtcdMaintenance({ ...context, isLeader: () => this.leadership().isLeader });
    this.#writeCheck = new WriteCheck({ ...context, onRefused: onFailed });
  }

  /** Resolves when all committed entries are read, and a leader is known or one lease TTL has passed. */
  async start(): Promise<void> {
    const { signal, leaseTtlMs } = this.#context;
    await this.#mirror.catchUp();
    this.#running = [
      this.#session.run(signal),
      this.#appender.run(signal),
      this.#mirror.run(),
      this.#writeCheck.run(signal),
      this.#maintenance.run(signal),
    ];
    await this.#changed.until(() => this.leadership().leaderId !== null, leaseTtlMs);
  }

  propose(payload: Uint8Array): Promise<LogPosition> {
    this.#throwIfStopped("Cannot commit the change");
    assertFitsInEntry(payload);
    return this.#appender.add(payload);
  }

  entries(afterIndex: number, signal: AbortSignal): AsyncGenerator<LogEntry> {
    return this.#mirror.read(afterIndex, signal);
  }

  async readBarrier(): Promise<number> {
    this.#throwIfStopped("Cannot read the latest state");
    try {
      await this.#mirror.catchUp();
    } catch (cause) {
      throw causedBy(cause, "UNREACHABLE", "Cannot read the latest state", describeEtcdFailure(cause).hint);
    }
    return this.#mirror.entries.last.index;
  }

  loadSnapshot(): Promise<LogSnapshot | null> {
    return loadSnapshot(this.#context);
  }

  saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    return saveSnapshot(this.#context, this.#mirror.entries, snapshot);
  }

  leadership(): Leadership {
    return this.#election.announce();
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#election.listeners.add(callback);
  }

  members(): readonly string[] {
    return this.#context.record.members().map(({ id }) => id);
  }

  status(): LogStatus {
    const { record } = this.#context;
    const trouble = this.#currentTrouble();
    return {
      commitIndex: this.#mirror.entries.last.index,
      firstIndex: (record.snapshot?.index ?? 0) + 1,
      bytes: this.#mirror.entries.bytes,
      storeSilentMs: this.#session.silentMs,
      storeWarnings: this.#maintenance.warnings,
      members: record.members().map(({ id, address }) => this.#memberStatus(id, address)),
      ...(trouble === null ? {} : { trouble }),
    };
  }

  async changeMembership(change: MembershipChange): Promise<void> {
    this.#throwIfStopped(`Cannot ${change.kind} coordinator "${change.id}"`);
    await this.#mirror.catchUp();
    await changeMembership({ ...this.#context, leader: this.#election.leader() }, change);
    await this.#mirror.catchUp();
  }

  async transferLeadership(to: string | null): Promise<void> {
    this.#throwIfStopped("Cannot transfer leadership");
    await this.#mirror.catchUp();
    await transferLeadership({ ...this.#context, leader: this.#election.leader() }, to);
    await this.#mirror.catchUp();
  }

  async withdraw(): Promise<void> {
    const { client, keys, memberId, registeredRevision, logger } = this.#context;
    if (registeredRevision === null) return;
    const key = keys.member(memberId);
    await client
      .transact({ compare: [isUnchanged(key, registeredRevision)], success: [remove(key)] })
      .catch((thrown: unknown) => {
        const hint = `This coordinator stays registered as a voter. Start it again, or remove it permanently: duckctl coordinators remove ${memberId}`;
        logger.warn("etcd.not_withdrawn", { message: messageOf(thrown), hint });
      });
  }

  async close(): Promise<void> {
    if (this.#isClosing) return;
    this.#isClosing = true;
    await this.#changed.until(() => this.#appender.isEmpty, CLOSE_GRACE_MS);
    this.#stopping.abort();
    this.#appender.rejectAll(
      stoppingError("Cannot commit the change"),
      stoppingError("Cannot confirm whether the change was committed"),
    );
    await Promise.all(this.#running);
    await this.#session.revokeLease().catch(() => undefined);
    this.#context.client.close();
    this.#election.announce();
    this.#changed.close();
    this.#mirror.close();
    await this.#context.onClosed();
  }

  /**
   * An etcd that is full, or has revoked the write permission, still renews leases, so the status would look healthy
   * while nothing can commit. A new lease needs a write, so the session then reports the failure and the recovery.
   */
  async #releaseLeaseIfRefused(thrown: unknown): Promise<void> {
    if (!isWriteBlocked(thrown)) return;
    // A lease that cannot be revoked expires.
    await this.#session.revokeLease().catch(() => undefined);
    this.#election.announce();
  }

  #onRenewalAttempt(): void {
    // The session reports this outage and the recovery.
    if (this.#session.failure !== null) this.#writeCheck.reset();
    this.#onChange();
  }

  /** The entries, the tier record or the lease may have changed. */
  #onChange(): void {
    this.#mirror.checkIdentity();
    this.#trackAbsentMembers();
    void this.#election.campaign();
    this.#publishChange();
  }

  #publishChange(): void {
    this.#election.announce();
    this.#appender.wake();
    this.#changed.check();
  }

  #trackAbsentMembers(): void {
    const { record, clock } = this.#context;
    for (const { id } of record.members()) {
      if (record.presence(id) !== null) this.#absentSinceMs.delete(id);
      else if (!this.#absentSinceMs.has(id)) this.#absentSinceMs.set(id, clock.monotonicMs());
    }
  }

  #memberStatus(id: string, address: string): MemberStatus {
    const { memberId, clock } = this.#context;
    const isSelf = id === memberId;
    const absentSinceMs = this.#absentSinceMs.get(id);
    const member = { id, address, role: "voter" } as const;
    if (isSelf || absentSinceMs === undefined) {
      const silentMs = isSelf ? 0 : this.#session.silentMs;
      return { ...member, silentMs, matchIndex: isSelf ? this.#mirror.entries.last.index : null };
    }
    const awayMs = clock.monotonicMs() - absentSinceMs;
    const wasPresent = absentSinceMs > this.#openedAtMs;
    return { ...member, silentMs: wasPresent ? awayMs : null, awayMs, matchIndex: null };
  }

  #currentTrouble(): MemberTrouble | null {
    const failure = this.#session.outage ?? this.#writeCheck.failure;
    if (failure === null) return null;
    const { error, sinceMs } = failure;
    const { message, hint } = describeEtcdFailure(error);
    return {
      kind: "etcd-away",
      message: `etcd, which stores the coordinators' state, ${message}`,
      hint,
      sinceMs,
    };
  }

  #throwIfStopped(action: string): void {
    if (this.#isClosing) throw stoppingError(action);
  }
}
