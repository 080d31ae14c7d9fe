import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { ConditionVariable } from "../condition-variable.js";
import { stoppingError } from "../log-errors.js";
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
import { Appender } from "./appender.js";
import type { EtcdContext } from "./context.js";
import { Election } from "./election.js";
import { describeFailure, isRefusal } from "./errors.js";
import { Maintenance } from "./maintenance.js";
import { changeMembership, transferLeadership } from "./members.js";
import { Mirror } from "./mirror.js";
import { isUnchanged, remove } from "./operations.js";
import { Session } from "./session.js";
import { loadSnapshot, saveSnapshot } from "./snapshots.js";
import { WriteCheck } from "./write-check.js";

type EtcdLogParts = Omit<EtcdContext, "signal"> & {
  /** The revision at which this start registered the coordinator. Null: it was already a member. */
  readonly addedAt: bigint | null;
  readonly presence: string;
  /** Whether the leader compacts etcd's history. */
  readonly compacts: boolean;
  readonly onClosed: () => Promise<void>;
};

/** How long `close` waits for proposals in flight. Milliseconds. */
const CLOSE_GRACE_MS = 500;

/** The `ReplicatedLog` in an etcd that all coordinators share. It connects the components; `openEtcdLog` creates it. */
export class LogInEtcd implements ReplicatedLog {
  readonly #context: EtcdLogParts & EtcdContext;
  readonly #mirror: Mirror;
  readonly #session: Session;
  readonly #election: Election;
  readonly #appender: Appender;
  readonly #maintenance: Maintenance;
  readonly #writeCheck: WriteCheck;
  readonly #changed: ConditionVariable;
  readonly #stopping = new AbortController();
  readonly #openedAtMs: number;
  /** By coordinator, since when its presence key is missing. Monotonic milliseconds. */
  readonly #goneAtMs = new Map<string, number>();
  #running: readonly Promise<void>[] = [];
  #isClosing = false;

  constructor(parts: EtcdLogParts) {
    const { client, keys, memberId, clock } = parts;
    const context = { ...parts, signal: this.#stopping.signal };
    const catchUp = (): Promise<void> => this.#mirror.catchUp();
    const onFailed = (thrown: unknown): Promise<void> => this.#releaseLeaseIfRefused(thrown);
    this.#context = context;
    this.#openedAtMs = clock.monotonicMs();
    this.#changed = new ConditionVariable(clock);
    this.#mirror = new Mirror({
      ...context,
      onEntry: (position, entry) => this.#appender.onTaken(position, entry),
      onSkipped: () => this.#appender.onSkipped(),
      onChange: () => this.#onChange(),
    });
    this.#session = new Session({ ...context, onBeat: () => this.#onBeat() });
    this.#election = new Election({
      ...context,
      lease: () => this.#session.lease,
      catchUp,
      onFailed,
      onCampaigned: () => this.#notify(),
    });
    this.#appender = new Appender({
      ...context,
      entries: this.#mirror.entries,
      leader: () => this.#election.leader(),
      look: catchUp,
      onFailed,
      sessionFailure: () => this.#session.failure,
    });
    this.#maintenance = new Maintenance({ ...context, isLeader: () => this.leadership().isLeader });
    this.#writeCheck = new WriteCheck({ client, key: keys.presence(memberId), clock, onRefused: onFailed });
  }

  /** Resolves when all committed entries are read, and a leader is known or one lease TTL has passed. */
  async begin(): Promise<void> {
    const { signal, lifeMs } = this.#context;
    await this.#mirror.catchUp();
    this.#running = [
      this.#session.run(signal),
      this.#appender.run(signal),
      this.#mirror.run(),
      this.#writeCheck.run(signal),
      this.#maintenance.run(signal),
    ];
    await this.#changed.until(() => this.leadership().leaderId !== null, lifeMs);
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

  entries(afterIndex: number, signal: AbortSignal): AsyncGenerator<LogEntry> {
    return this.#mirror.read(afterIndex, signal);
  }

  async readBarrier(): Promise<number> {
    this.#refuseWhenStopped("Cannot read the latest state");
    try {
      await this.#mirror.catchUp();
    } catch (cause) {
      throw new ClusterduckError("UNREACHABLE", `Cannot read the latest state: ${messageOf(cause)}`, {
        cause,
        hint: describeFailure(cause).hint,
      });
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
    return this.#election.leadership();
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#election.listeners.add(callback);
  }

  members(): readonly string[] {
    return this.#context.record.members().map(({ id }) => id);
  }

  status(): LogStatus {
    const { record } = this.#context;
    const trouble = this.#troubleNow();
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
    this.#refuseWhenStopped(`Cannot ${change.kind} coordinator "${change.id}"`);
    await this.#mirror.catchUp();
    await changeMembership({ ...this.#context, leader: this.#election.leader() }, change);
    await this.#mirror.catchUp();
  }

  async transferLeadership(to: string | null): Promise<void> {
    this.#refuseWhenStopped("Cannot transfer leadership");
    await this.#mirror.catchUp();
    await transferLeadership({ ...this.#context, leader: this.#election.leader() }, to);
    await this.#mirror.catchUp();
  }

  async withdraw(): Promise<void> {
    const { client, keys, memberId, addedAt, logger } = this.#context;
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
    this.#isClosing = true;
    await this.#changed.until(() => this.#appender.isEmpty, CLOSE_GRACE_MS);
    this.#stopping.abort();
    this.#appender.rejectAll(
      stoppingError("Cannot commit the change"),
      stoppingError("Cannot confirm whether the change was committed"),
    );
    await Promise.all(this.#running);
    await this.#session.end().catch(() => undefined);
    this.#context.client.close();
    this.#election.announce();
    this.#changed.close();
    this.#mirror.close();
    await this.#context.onClosed();
  }

  /**
   * An etcd that is full, or has revoked the write permission, still renews leases: the status would look healthy while
   * nothing can be committed. A new lease needs a write, so the session then reports the failure and notices its end.
   */
  async #releaseLeaseIfRefused(thrown: unknown): Promise<void> {
    if (!isRefusal(thrown)) return;
    // A lease that cannot be revoked expires.
    await this.#session.end().catch(() => undefined);
    this.#election.announce();
  }

  #onBeat(): void {
    // The session reports this outage, and its end.
    if (this.#session.failure !== null) this.#writeCheck.reset();
    this.#onChange();
  }

  /** The entries, the tier record or the lease may have changed. */
  #onChange(): void {
    this.#mirror.checkIdentity();
    this.#noteGone();
    void this.#election.campaign();
    this.#notify();
  }

  #notify(): void {
    this.#election.announce();
    this.#appender.wake();
    this.#changed.check();
  }

  #noteGone(): void {
    const { record, clock } = this.#context;
    for (const { id } of record.members()) {
      if (record.presence(id) !== null) this.#goneAtMs.delete(id);
      else if (!this.#goneAtMs.has(id)) this.#goneAtMs.set(id, clock.monotonicMs());
    }
  }

  #memberStatus(id: string, address: string): MemberStatus {
    const { memberId, clock } = this.#context;
    const isSelf = id === memberId;
    const goneAtMs = this.#goneAtMs.get(id);
    const member = { id, address, role: "voter" } as const;
    if (isSelf || goneAtMs === undefined) {
      const silentMs = isSelf ? 0 : this.#session.silentMs;
      return { ...member, silentMs, matchIndex: isSelf ? this.#mirror.entries.last.index : null };
    }
    const awayMs = clock.monotonicMs() - goneAtMs;
    const wasThere = goneAtMs > this.#openedAtMs;
    return { ...member, silentMs: wasThere ? awayMs : null, awayMs, matchIndex: null };
  }

  #troubleNow(): MemberTrouble | null {
    const failure = this.#session.outage ?? this.#writeCheck.failure;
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
    if (this.#isClosing) throw stoppingError(action);
  }
}
