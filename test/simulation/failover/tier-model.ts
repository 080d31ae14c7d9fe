import { ClusterduckError } from "../../../common/errors.js";
import type { AppliedEntry, Replica } from "../../../coordinator/replica/replica.js";
import type { Leadership } from "../../../coordinator/log/replicated-log.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { StateMachine } from "../../../coordinator/state/machine.js";
import type { CommandResult } from "../../../coordinator/state/model.js";
import type { FailoverNetwork } from "./network.js";
import { SimulatedProcess } from "./process.js";

const ELECTION_MS = 1_000;
export const TICK_MS = 50;
const TIMEOUT_MS = 10_000;
const NO_PAYLOAD = new Uint8Array();

/** An abstract model of the coordinators: one shared log and a leader, with only the guarantees that Raft gives. */
export class TierModel {
  readonly members: readonly MemberModel[];
  readonly #network: FailoverNetwork;
  readonly entries: { readonly term: number; readonly payload: Uint8Array }[] = [];
  #term = 0;
  /** An additional delay before each entry is committed. */
  fsyncMs = 0;

  constructor(ids: readonly string[], network: FailoverNetwork, note: (who: string, what: string) => void) {
    this.#network = network;
    this.members = ids.map((id) => new MemberModel(id, this, network, note));
    this.#tick();
  }

  /** The leader of the current term if it reaches a quorum. Other members may still believe that they lead. */
  get leader(): MemberModel | null {
    const leader = this.members.find(({ isLeader, term }) => isLeader && term === this.#term);
    return leader !== undefined && this.#hasMajority(leader) ? leader : null;
  }

  append(payload: Uint8Array): number {
    this.entries.push({ term: this.#term, payload });
    this.leader?.catchUp();
    const { clock, random, maxDelayMs } = this.#network;
    for (const member of this.members)
      clock.after(0.2 + random() * maxDelayMs * 2, () => {
        if (this.#follows(member)) member.process.run(() => member.catchUp());
      });
    return this.entries.length;
  }

  #follows(member: MemberModel): boolean {
    const { leader } = this;
    return leader !== null && (leader === member || this.#network.talks(leader.id, member.id));
  }

  #hasMajority(member: MemberModel): boolean {
    if (!member.process.isRunning) return false;
    const reached = this.members.filter(
      (other) => other === member || (other.process.isRunning && this.#network.talks(member.id, other.id)),
    );
    return reached.length * 2 > this.members.length;
  }

  #tick(): void {
    this.#exchangeHeartbeats();
    this.#network.clock.after(TICK_MS, () => this.#tick());
  }

  /** A coordinator that wakes reads and answers the heartbeats and the requests that are waiting. */
  onWake(): void {
    this.#exchangeHeartbeats();
    for (const member of this.members) if (member.process.isRunning) member.retryCalls();
  }

  #exchangeHeartbeats(): void {
    const { clock, random } = this.#network;
    const nowMs = clock.monotonicMs();
    const { leader } = this;
    for (const member of this.members) {
      if (!member.process.isRunning) continue;
      if (this.#follows(member) && leader !== null) {
        member.lastContactMs = nowMs;
        member.electionTimeoutMs = ELECTION_MS * (1 + random());
        if (member !== leader) member.follow(leader.id, this.#term);
        member.catchUp();
      } else if (member.isLeader && nowMs - member.lastContactMs > member.electionTimeoutMs) {
        member.follow(null, member.term);
      }
    }
    if (leader === null) this.#elect(nowMs);
  }

  #elect(nowMs: number): void {
    const mayVote = (member: MemberModel): boolean => nowMs - member.lastContactMs >= ELECTION_MS;
    const candidate = this.members.find(
      (member) =>
        !member.isLeader &&
        nowMs - member.lastContactMs >= member.electionTimeoutMs &&
        this.#hasMajority(member) &&
        this.members.filter(
          (other) =>
            other === member ||
            (mayVote(other) && other.process.isRunning && this.#network.talks(member.id, other.id)),
        ).length *
          2 >
          this.members.length,
    );
    if (candidate !== undefined) this.#install(candidate);
  }

  /** The successor campaigns at once, and wins if it reaches a majority. @throws ClusterduckError CONFLICT */
  transfer(from: MemberModel, to: string | null): void {
    const successor = this.members.find(({ id }) => id === to);
    if (
      this.leader !== from ||
      successor === undefined ||
      !this.#follows(successor) ||
      !this.#hasMajority(successor)
    )
      throw new ClusterduckError("CONFLICT", "the successor did not take over");
    from.follow(null, from.term);
    successor.catchUp();
    this.#install(successor);
  }

  #install(candidate: MemberModel): void {
    candidate.lastContactMs = this.#network.clock.monotonicMs();
    candidate.lead(++this.#term);
    const term = this.#term;
    // A new leader learns what earlier leaders committed only when an entry of its own term commits.
    this.#network.clock.after(1 + this.#network.random() * 8, () => {
      if (this.leader?.term === term) this.append(NO_PAYLOAD);
    });
  }
}

/** One coordinator in the model, with its own copy of the state and its own view of who is the leader. */
export class MemberModel {
  readonly id: string;
  readonly #tier: TierModel;
  readonly #network: FailoverNetwork;
  readonly #machine = new StateMachine();
  readonly #note: (who: string, what: string) => void;
  readonly #results = new Map<number, CommandResult>();
  #waiting: { readonly index: number; readonly wake: () => void }[] = [];
  #appliedListeners = new Set<(applied: AppliedEntry) => void>();
  #leadershipListeners = new Set<(leadership: Leadership) => void>();
  readonly #retries = new Set<() => void>();
  process: SimulatedProcess;
  leadership: Leadership = { isLeader: false, leaderId: null, term: 0 };
  lastContactMs: number;
  electionTimeoutMs: number;

  constructor(
    id: string,
    tier: TierModel,
    network: FailoverNetwork,
    note: (who: string, what: string) => void,
  ) {
    this.id = id;
    this.#tier = tier;
    this.#network = network;
    this.#note = note;
    this.process = new SimulatedProcess(network.clock, id);
    this.lastContactMs = network.clock.monotonicMs();
    this.electionTimeoutMs = ELECTION_MS * (1 + network.random());
  }

  get memberIds(): readonly string[] {
    return this.#tier.members.map(({ id }) => id);
  }

  get state(): Replica["state"] {
    return this.#machine.view;
  }

  get isLeader(): boolean {
    return this.leadership.isLeader && !this.process.isDead;
  }

  get term(): number {
    return this.leadership.term;
  }

  /** Restarts the process. The applied state is kept. */
  restart(): void {
    const { clock, random } = this.#network;
    this.process = new SimulatedProcess(clock, this.id, (random() - 0.5) * 400);
    this.#appliedListeners = new Set();
    this.#leadershipListeners = new Set();
    this.#waiting = [];
    this.#retries.clear();
    this.leadership = { isLeader: false, leaderId: null, term: this.term };
    this.lastContactMs = clock.monotonicMs();
  }

  lead(term: number): void {
    this.#note(this.id, `leads in term ${term}`);
    this.#setLeadership({ isLeader: true, leaderId: this.id, term });
  }

  follow(leaderId: string | null, term: number): void {
    if (this.leadership.leaderId !== leaderId || this.term !== term)
      this.#setLeadership({ isLeader: false, leaderId, term });
  }

  retryCalls(): void {
    for (const retry of Array.from(this.#retries)) retry();
  }

  catchUp(): void {
    const { entries } = this.#tier;
    for (let index = this.state.index + 1; index <= entries.length; index++) {
      const entry = entries[index - 1];
      if (entry === undefined) return;
      // In Raft, a deposed leader steps down before it accepts an entry of a later term.
      if (this.isLeader && entry.term > this.term) this.follow(null, entry.term);
      const applied = this.#machine.apply({ index, ...entry });
      this.#results.set(index, applied.result);
      for (const listener of this.#appliedListeners) listener(applied);
    }
    const isDone = ({ index }: { readonly index: number }): boolean => index <= this.state.index;
    const done = this.#waiting.filter(isDone);
    this.#waiting = this.#waiting.filter((each) => !isDone(each));
    for (const { wake } of done) wake();
  }

  get log() {
    return {
      leadership: (): Leadership => this.leadership,
      transferLeadership: async (to: string | null): Promise<void> => {
        await this.process.sleep(2 * this.#network.maxDelayMs);
        this.#tier.transfer(this, to);
      },
      onLeadership: (listener: (leadership: Leadership) => void) => {
        this.#leadershipListeners.add(listener);
        return () => void this.#leadershipListeners.delete(listener);
      },
    };
  }

  get replica(): Replica {
    return {
      state: this.state,
      propose: async (command, by, requestId) => {
        if (this.#tier.fsyncMs > 0) await this.process.sleep(this.#tier.fsyncMs);
        const index = await this.#callLeader("NOT_LEADER", () =>
          this.#tier.append(this.#encode(command, by, requestId)),
        );
        const result = this.#results.get(index) as CommandResult;
        return { result, position: { index, term: this.#tier.entries[index - 1]?.term ?? 0 } };
      },
      onApplied: (listener) => {
        this.#appliedListeners.add(listener);
        return () => void this.#appliedListeners.delete(listener);
      },
      onReplaced: () => () => undefined,
      readBarrier: async () => {
        await this.#callLeader("UNREACHABLE", () => this.#tier.entries.length);
      },
    };
  }

  #encode(command: Command, by: string, requestId = ""): Uint8Array {
    const stamped = { atMs: Math.round(this.process.wallMs()), by, command };
    return encodeCommand(requestId === "" ? stamped : { ...stamped, requestId });
  }

  /** Runs `onLeader` once a leader is reachable. Resolves with the index it returns, after this member applies it. */
  #callLeader(code: "NOT_LEADER" | "UNREACHABLE", onLeader: () => number): Promise<number> {
    const { process } = this;
    const { random, maxDelayMs } = this.#network;
    const untilMs = process.monotonicMs() + TIMEOUT_MS;
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new ClusterduckError(code, "no leader confirmed it in time"));
      const attempt = (): void => {
        const { leader } = this.#tier;
        const isReachable = leader !== null && (leader === this || this.#network.talks(leader.id, this.id));
        if (!isReachable) {
          if (process.monotonicMs() >= untilMs) return fail();
          const retry = (): void => void (this.#retries.delete(retry) && attempt());
          this.#retries.add(retry);
          process.after(TICK_MS, retry);
          return;
        }
        const index = onLeader();
        const cancel = process.after(untilMs - process.monotonicMs(), fail);
        const wake = (): void =>
          void process.after(0.1 + random() * maxDelayMs, () => {
            cancel();
            resolve(index);
          });
        if (this.state.index >= index) wake();
        else this.#waiting.push({ index, wake });
      };
      process.after(0.1 + random() * maxDelayMs * 2, attempt);
    });
  }

  #setLeadership(leadership: Leadership): void {
    this.leadership = leadership;
    for (const listener of this.#leadershipListeners) queueMicrotask(() => listener(leadership));
  }
}
