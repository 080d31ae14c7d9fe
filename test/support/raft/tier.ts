import assert from "node:assert/strict";
import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import type { RaftCore } from "../../../coordinator/log/raft/core.js";
import type { Membership } from "../../../coordinator/log/raft/membership/membership.js";
import type { RaftMessage } from "../../../coordinator/log/raft/message.js";
import { SteppedMember } from "./stepped-member.js";

export type SteppedTierOptions = {
  readonly voters: readonly string[];
  readonly learners?: readonly string[];
  readonly config?: Partial<RaftConfig>;
};

/** After this many delivery rounds, the members are assumed to be in an endless exchange. */
const MAX_ROUNDS = 1000;

/**
 * Raft members and their network, stepped by a test: messages are delivered and time passes only on request. Messages
 * between partitioned members are lost.
 */
export class SteppedTier {
  readonly #options: SteppedTierOptions;
  readonly #members = new Map<string, SteppedMember>();
  readonly #partitions = new Set<string>();
  #queue: RaftMessage[] = [];

  constructor(options: SteppedTierOptions) {
    this.#options = options;
    for (const { id } of this.founders) this.start(id, this.founders);
  }

  get founders(): Membership {
    const { voters, learners = [] } = this.#options;
    return [
      ...voters.map((id) => ({ id, role: "voter" as const, address: "" })),
      ...learners.map((id) => ({ id, role: "learner" as const, address: "" })),
    ];
  }

  get members(): readonly SteppedMember[] {
    return [...this.#members.values()];
  }

  get queue(): readonly RaftMessage[] {
    return this.#queue;
  }

  /**
   * Starts another member. Without `membership` it waits to be added. Earlier members have shorter election timeouts.
   */
  start(id: string, membership: Membership = []): SteppedMember {
    const member = new SteppedMember({
      id,
      membership,
      patience: Math.min(0.9, this.#members.size * 0.2),
      config: this.#options.config ?? {},
      send: (message) => this.#queue.push(message),
    });
    this.#members.set(id, member);
    member.run();
    return member;
  }

  member(id: string): SteppedMember {
    const member = this.#members.get(id);
    assert(member !== undefined, `There is no member "${id}"`);
    return member;
  }

  core(id: string): RaftCore {
    const { core } = this.member(id);
    assert(core !== null, `"${id}" is down`);
    return core;
  }

  /** Calls a member's core, then processes its `Ready` output. */
  at<Result>(id: string, call: (core: RaftCore) => Result): Result {
    const result = call(this.core(id));
    this.member(id).run();
    return result;
  }

  /** Ticks these members in turn, skipping those that are down. */
  tick(ids: readonly string[], ticks = 1): void {
    for (let count = 0; count < ticks; count++) {
      for (const id of ids) if (!this.member(id).isDown) this.at(id, (core) => core.tick());
    }
  }

  /** Ticks all members, and delivers all messages after each tick. */
  pass(ticks: number): void {
    for (let count = 0; count < ticks; count++) {
      this.tick(this.members.map((member) => member.id));
      this.settle();
    }
  }

  /** Delivers the queued messages that match, and returns those that arrived. */
  deliver(isWanted: (message: RaftMessage) => boolean = () => true): readonly RaftMessage[] {
    const wanted = this.#queue.filter(isWanted);
    this.#queue = this.#queue.filter((message) => !isWanted(message));
    return wanted.filter((message) => this.give(message));
  }

  /** Delivers messages until the queue is empty, and returns those that arrived. */
  settle(): readonly RaftMessage[] {
    const delivered: RaftMessage[] = [];
    for (let rounds = 0; this.#queue.length > 0; rounds++) {
      assert(rounds < MAX_ROUNDS, "The members talk without an end");
      delivered.push(...this.deliver());
    }
    return delivered;
  }

  /** Delivers one message, which may be fabricated or old. Returns whether it arrived. */
  give(message: RaftMessage): boolean {
    const hasArrived =
      !this.#partitions.has(`${message.from} ${message.to}`) &&
      this.#members.get(message.to)?.isDown === false;
    if (hasArrived) this.member(message.to).receive(message);
    this.#reportDelivery(message, hasArrived);
    return hasArrived;
  }

  /** Drops the queued messages that match, and returns them. */
  drop(isLost: (message: RaftMessage) => boolean = () => true): readonly RaftMessage[] {
    const lost = this.#queue.filter(isLost);
    this.#queue = this.#queue.filter((message) => !isLost(message));
    for (const message of lost) this.#reportDelivery(message, false);
    return lost;
  }

  /** Restarts a member with this state on disk. `terms` has the term of each log entry, from index 1. */
  given(id: string, term: number, terms: readonly number[], vote: string | null = null): void {
    const { disk } = this.member(id);
    disk.hardState = { term, vote, commit: 0 };
    disk.entries = terms.map((entryTerm, at) => ({
      index: at + 1,
      term: entryTerm,
      kind: "command",
      payload: new TextEncoder().encode(`of ${entryTerm}`),
    }));
    this.restart(id);
  }

  /** The term of each entry in a member's log, excluding compacted entries. */
  terms(id: string): readonly number[] {
    const { base, lastPosition } = this.core(id);
    const count = lastPosition.index - base.index;
    return Array.from({ length: count }, (_, at) => this.core(id).termAt(base.index + at + 1) ?? 0);
  }

  /** Reverses the order of the queued messages. */
  reverse(): void {
    this.#queue.reverse();
  }

  /** Starts an election and delivers messages until the queue is empty. Asserts that the member wins. */
  elect(id: string): void {
    this.at(id, (core) => core.campaign());
    this.settle();
    assert.equal(this.core(id).role, "leader", `"${id}" was not elected`);
  }

  propose(id: string, ...texts: readonly string[]): ReturnType<RaftCore["propose"]> {
    return this.at(id, (core) => core.propose(texts.map((text) => new TextEncoder().encode(text))));
  }

  cut(one: string, other: string): void {
    this.#partitions.add(`${one} ${other}`).add(`${other} ${one}`);
  }

  /** Partitions a member from all others. */
  isolate(id: string): void {
    for (const other of this.#members.keys()) if (other !== id) this.cut(id, other);
  }

  heal(): void {
    this.#partitions.clear();
  }

  crash(id: string): void {
    this.member(id).crash();
  }

  restart(id: string): void {
    this.member(id).restart();
    this.member(id).run();
  }

  /** Reports to the sender of a snapshot whether it arrived. */
  #reportDelivery(message: RaftMessage, hasArrived: boolean): void {
    if (message.kind !== "installSnapshot" || !this.#members.has(message.from)) return;
    const sender = this.member(message.from);
    if (!sender.isDown) this.at(message.from, (core) => core.reportSnapshot(message.to, hasArrived));
  }
}
