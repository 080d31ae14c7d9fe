import assert from "node:assert/strict";
import { RAFT_DEFAULTS } from "../../../coordinator/log/raft/config.js";
import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import { ZERO_POSITION, NO_HARD_STATE } from "../../../coordinator/log/raft/entry.js";
import type { RaftEntry } from "../../../coordinator/log/raft/entry.js";
import type { Membership } from "../../../coordinator/log/raft/membership/membership.js";
import type { RaftMessage, SnapshotMeta } from "../../../coordinator/log/raft/message.js";
import type {
  ForwardResult,
  LeadershipView,
  ReadOutcome,
  Ready,
} from "../../../coordinator/log/raft/ready.js";
import { MemberDisk } from "./disk.js";
import { RaftMember } from "./member.js";

/** An output of the Raft core that the runner has collected for the test. */
export type CoreEvent =
  | { readonly kind: "applied"; readonly entry: RaftEntry }
  | { readonly kind: "installed"; readonly snapshot: SnapshotMeta }
  | { readonly kind: "read"; readonly outcome: ReadOutcome }
  | { readonly kind: "forwarded"; readonly result: ForwardResult }
  | { readonly kind: "leadership"; readonly view: LeadershipView };

export type SteppedMemberOptions = {
  readonly id: string;
  readonly membership: Membership;
  /** The fixed value of `random()`, from 0 to below 1. It sets the jitter of the member's election timeout. */
  readonly patience: number;
  readonly config: Partial<RaftConfig>;
  readonly send: (message: RaftMessage) => void;
};

/** The state machine only counts entries, so its snapshots are empty. */
const NO_DATA = new Uint8Array();

/** A member that does only what a test asks for, and records what its core reports. */
export class SteppedMember extends RaftMember {
  /** If true, a write completes only when `persist` is called. */
  isDiskSlow = false;
  #appliedIndex = 0;
  readonly #send: (message: RaftMessage) => void;
  /** Completes the writes in flight. */
  readonly #writes: (() => void)[];
  #events: CoreEvent[] = [];

  constructor({ id, membership, patience, config, send }: SteppedMemberOptions) {
    const writes: (() => void)[] = [];
    const defaults = { ...RAFT_DEFAULTS, heartbeatTicks: 1, electionTicks: 10 };
    super(
      { ...defaults, ...config, id, random: () => patience },
      new MemberDisk((_, run) => writes.push(run)),
    );
    this.#writes = writes;
    this.#send = send;
    this.wipe(membership);
  }

  get isDown(): boolean {
    return this.core === null;
  }

  get isWriting(): boolean {
    return this.#writes.length > 0;
  }

  /** Processes the core's `Ready` output until there is none left, or until it has to wait for a slow disk. */
  run(): void {
    this.call(() => undefined);
    while (!this.isDiskSlow && this.isWriting) this.#writes.shift()?.();
  }

  receive(message: RaftMessage): void {
    this.step(message, NO_DATA);
    this.run();
  }

  /** Completes the pending write of a slow disk. */
  persist(): void {
    this.#writes.shift()?.();
    this.run();
  }

  takeHappenings(): readonly CoreEvent[] {
    return this.#events.splice(0);
  }

  /** Takes a snapshot at the applied index, and keeps `keptEntries` entries before it in memory. */
  snapshot(keptEntries: number): void {
    assert(this.startSnapshot(() => keptEntries) !== null, `"${this.id}" has nothing to snapshot`);
    this.#writes.pop()?.();
  }

  /** Loses all state that is not on disk, including the write in flight. */
  crash(): void {
    this.halt(() => 0);
    this.#writes.length = 0;
    this.#events = [];
  }

  restart(): void {
    this.halt(() => 0);
    this.#writes.length = 0;
    this.#appliedIndex = this.disk.base.last.index;
    this.boot();
  }

  /** Restarts with an empty disk and this initial membership. */
  wipe(membership: Membership): void {
    this.disk.hardState = NO_HARD_STATE;
    this.disk.base = { last: ZERO_POSITION, membership };
    this.disk.entries = [];
    this.restart();
  }

  protected get appliedIndex(): number {
    return this.#appliedIndex;
  }

  protected send(message: RaftMessage): void {
    this.#send(message);
  }

  protected onReady({ reads, forwarded, leadership }: Ready): void {
    for (const outcome of reads) this.#events.push({ kind: "read", outcome });
    for (const result of forwarded) this.#events.push({ kind: "forwarded", result });
    if (leadership !== null) this.#events.push({ kind: "leadership", view: leadership });
  }

  protected apply(entry: RaftEntry): void {
    this.#appliedIndex = entry.index;
    this.#events.push({ kind: "applied", entry });
  }

  protected save(): Uint8Array {
    return NO_DATA;
  }

  protected restore(_: Uint8Array, snapshot: SnapshotMeta): void {
    this.#appliedIndex = snapshot.last.index;
    this.#events.push({ kind: "installed", snapshot });
  }

  protected postpone(): boolean {
    return false;
  }
}
