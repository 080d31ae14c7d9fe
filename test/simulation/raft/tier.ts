import { foundingEntry, voterIds } from "../../../coordinator/log/raft/membership/membership.js";
import type { Membership } from "../../../coordinator/log/raft/membership/membership.js";
import { RAFT_DEFAULTS } from "../../../coordinator/log/raft/config.js";
import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import { seededRandom } from "../../support/seeded-random.js";
import type { Random } from "../../../common/async/random.js";
import type { HistoryOperation } from "../../support/linearizability/history.js";
import { EventQueue } from "../health/timeline.js";
import { wireRoundTrip } from "./wire-round-trip.js";
import { KeyValueClient } from "./client.js";
import type { KeyValueService } from "./client.js";
import { bootstrapDisk, SimulatedRaftMember } from "./member.js";
import { RaftNetwork } from "./network.js";
import { RaftInvariantChecker } from "./invariant-checker.js";
import { Trace } from "./trace.js";
import { Violation } from "../../support/violation.js";

export type SimulatedRaftGroupOptions = {
  readonly seed: number;
  /** The number of initial voters. */
  readonly members: number;
  readonly config?: Partial<Omit<RaftConfig, "id" | "random">>;
  /** The length of a tick. Each member's clock is faster or slower by a fraction of up to `clockSkew`. */
  readonly tickMs?: number;
  readonly clockSkew?: number;
  readonly lazyMs?: number;
  readonly snapshotEntries?: number;
  readonly catchUpTicks?: number;
  /** Receives every trace event as it happens. */
  readonly echo?: (line: string) => void;
};

const KEYS = ["r1", "r2", "l1"];

/** A Raft group in virtual time: the members, the network, the clients and the invariant checker. */
export class SimulatedRaftGroup {
  readonly timeline = new EventQueue();
  readonly random: Random;
  readonly trace: Trace;
  readonly network: RaftNetwork;
  readonly observer: RaftInvariantChecker;
  readonly members = new Map<string, SimulatedRaftMember>();
  readonly clients: KeyValueClient[] = [];
  readonly history: HistoryOperation[] = [];
  readonly options: SimulatedRaftGroupOptions;
  readonly config: Omit<RaftConfig, "id" | "random">;
  readonly tickMs: number;

  constructor(options: SimulatedRaftGroupOptions) {
    this.options = options;
    this.random = seededRandom(options.seed);
    this.trace = new Trace(options.echo);
    this.config = { ...RAFT_DEFAULTS, heartbeatTicks: 2, electionTicks: 10, ...options.config };
    this.tickMs = options.tickMs ?? 10;
    this.network = new RaftNetwork({
      timeline: this.timeline,
      random: this.random,
      // Encoding takes half of the CPU time of a seed.
      carry: options.seed % 4 === 1 ? wireRoundTrip : (message) => message,
      deliver: (message, attachment) => this.members.get(message.to)?.receive(message, attachment),
    });
    this.observer = new RaftInvariantChecker((id) => this.members.get(id));
    const membership: Membership = Array.from({ length: options.members }, (_, at) => ({
      id: `m${at + 1}`,
      role: "voter" as const,
      address: `m${at + 1}:7400`,
    }));
    const entries = [foundingEntry(membership)];
    this.observer.onBootstrap(entries);
    for (const { id } of membership) bootstrapDisk(this.add(id).disk, entries);
    for (const member of this.members.values()) member.start();
  }

  /** The shortest election timeout, which is the unit for fault durations and time limits. */
  get electionMs(): number {
    return this.config.electionTicks * this.tickMs;
  }

  get ids(): readonly string[] {
    return [...this.members.keys()].sort();
  }

  member(id: string): SimulatedRaftMember {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`There is no member "${id}"`);
    return member;
  }

  /** Creates a member with an empty disk, without starting it. */
  add(id: string): SimulatedRaftMember {
    const { clockSkew = 0.05, lazyMs = 0, snapshotEntries = 50, catchUpTicks = 5 } = this.options;
    const { timeline, random, network, observer, trace, config } = this;
    const tickMs = this.tickMs * (1 + (random() * 2 - 1) * clockSkew);
    const member = new SimulatedRaftMember({
      id,
      config,
      timeline,
      random,
      network,
      observer,
      trace,
      tickMs,
      lazyMs,
      snapshotEntries,
      catchUpTicks,
      onCrash: (crashed) => this.#closeConnections(crashed),
    });
    this.members.set(id, member);
    return member;
  }

  /** A crash closes the member's connections. Most reachable peers notice that within a few milliseconds. */
  #closeConnections(id: string): void {
    for (const other of this.members.values()) {
      if (other.id === id || !this.network.isOpen(id, other.id) || this.random() < 0.2) continue;
      this.timeline.in(this.random() * 5, () => other.disconnected(id));
    }
  }

  /** The leader with the highest term. It may have lost its quorum without knowing it yet. */
  leader(): SimulatedRaftMember | undefined {
    const leaders = [...this.members.values()].filter((member) => member.isLeader);
    return leaders.sort((a, b) => (b.core?.term ?? 0) - (a.core?.term ?? 0))[0];
  }

  run(durationMs: number): this {
    this.timeline.runUntil(this.timeline.nowMs + durationMs);
    return this;
  }

  /** Runs until `isTrue` returns true. @throws Violation of `rule` after `limitMs`. */
  runUntil(
    isTrue: () => boolean,
    limitMs: number,
    rule: string,
    describe: () => string = () => this.describe(),
  ): this {
    const untilMs = this.timeline.nowMs + limitMs;
    while (!isTrue()) {
      if (this.timeline.nowMs >= untilMs)
        throw new Violation(rule, `not within ${limitMs} ms: ${describe()}`);
      this.run(this.tickMs / 2);
    }
    return this;
  }

  /** Adds clients that send their requests to the given members, by default to all. */
  startClients(count: number, thinkMs: number, memberIds: () => readonly string[] = () => this.ids): void {
    for (let at = 0; at < count; at++) {
      const client = new KeyValueClient({
        id: `c${this.clients.length + 1}`,
        timeline: this.timeline,
        random: this.random,
        service: this.#service(memberIds),
        history: this.history,
        keys: KEYS,
        thinkMs,
        attemptMs: this.electionMs * 4,
        operationMs: this.electionMs * 25,
      });
      this.clients.push(client);
      client.start();
    }
  }

  /** The number of operations acknowledged to all clients. */
  get acknowledged(): number {
    return this.clients.reduce((sum, client) => sum + client.acknowledged, 0);
  }

  /** Removes all faults except disk corruption, and restarts crashed members. */
  heal(): void {
    const { network } = this;
    network.heal();
    network.dropRate = network.duplicateRate = network.stragglerRate = 0;
    for (const member of this.members.values()) {
      member.disk.setMode("works");
      member.resume();
      member.start();
    }
  }

  /** Whether there is a leader, and every member with an intact disk has applied the leader's whole log. */
  isSettled(): boolean {
    const leader = this.leader();
    if (leader?.core == null || leader.core.commitIndex !== leader.core.lastPosition.index) return false;
    const { membership, commitIndex } = leader.core;
    return (
      voterIds(membership).includes(leader.id) &&
      membership.every(({ id }) => {
        const member = this.members.get(id);
        if (member === undefined || member.disk.isDamaged) return true;
        return member.machine.appliedIndex === commitIndex && member.core?.term === leader.core?.term;
      })
    );
  }

  describe(): string {
    return [...this.members.values()]
      .map(({ id, core, machine, disk, isPaused }) =>
        core === null
          ? `${id} down${disk.isDamaged ? ", damaged" : ""}`
          : `${id} ${core.role}${isPaused ? ", paused" : ""} term ${core.term} last ${core.lastPosition.index} commit ${core.commitIndex} applied ${machine.appliedIndex} disk ${disk.mode}`,
      )
      .join("; ");
  }

  #service(memberIds: () => readonly string[]): KeyValueService {
    const later = (run: () => void): void => this.timeline.in(this.random() * 2, run);
    return {
      memberIds,
      submit: (id, command, answer) =>
        later(() => this.members.get(id)?.submit(command, (attempt) => later(() => answer(attempt)))),
      read: (id, key, answer) =>
        later(() => this.members.get(id)?.read(key, (attempt) => later(() => answer(attempt)))),
    };
  }
}
