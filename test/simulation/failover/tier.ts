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
const TICK_MS = 50;
const TIMEOUT_MS = 10_000;
const NO_PAYLOAD = new Uint8Array();

/** One log that the members share, and who leads it: what Raft promises, and no more than that. */
export class Tier {
  readonly members: readonly Member[];
  readonly #network: FailoverNetwork;
  readonly entries: { readonly term: number; readonly payload: Uint8Array }[] = [];
  #term = 0;

  constructor(ids: readonly string[], network: FailoverNetwork, note: (who: string, what: string) => void) {
    this.#network = network;
    this.members = ids.map((id) => new Member(id, this, network, note));
    this.#tick();
  }

  /** The one that a majority follows; there may be none, and others that have not noticed. */
  get leader(): Member | null {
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

  #follows(member: Member): boolean {
    const { leader } = this;
    return leader !== null && (leader === member || this.#network.connects(leader.id, member.id));
  }

  #hasMajority(member: Member): boolean {
    if (!member.process.isRunning) return false;
    const reached = this.members.filter(
      (other) => other === member || (other.process.isRunning && this.#network.connects(member.id, other.id)),
    );
    return reached.length * 2 > this.members.length;
  }

  #tick(): void {
    const { clock, random } = this.#network;
    const nowMs = clock.monotonicMs();
    const { leader } = this;
    for (const member of this.members) {
      if (!member.process.isRunning) continue;
      if (this.#follows(member) && leader !== null) {
        member.heardMs = nowMs;
        member.patienceMs = ELECTION_MS * (1 + random());
        if (member !== leader) member.follow(leader.id, this.#term);
        member.catchUp();
      } else if (member.isLeader && nowMs - member.heardMs > member.patienceMs) {
        member.follow(null, member.term);
      }
    }
    if (leader === null) this.#elect(nowMs);
    clock.after(TICK_MS, () => this.#tick());
  }

  #elect(nowMs: number): void {
    const isFree = (member: Member): boolean => nowMs - member.heardMs >= ELECTION_MS;
    const candidate = this.members.find(
      (member) =>
        !member.isLeader &&
        nowMs - member.heardMs >= member.patienceMs &&
        this.#hasMajority(member) &&
        this.members.filter(
          (other) =>
            other === member ||
            (isFree(other) && other.process.isRunning && this.#network.connects(member.id, other.id)),
        ).length *
          2 >
          this.members.length,
    );
    if (candidate === undefined) return;
    candidate.heardMs = nowMs;
    candidate.lead(++this.#term);
    const term = this.#term;
    // What earlier leaders have committed, it may only know when an entry of its own is committed.
    this.#network.clock.after(1 + this.#network.random() * 8, () => {
      if (this.leader?.term === term) this.append(NO_PAYLOAD);
    });
  }
}

/** A coordinator's part in it: its own copy of the state, and what it believes. */
export class Member {
  readonly id: string;
  readonly #tier: Tier;
  readonly #network: FailoverNetwork;
  readonly #machine = new StateMachine();
  readonly #note: (who: string, what: string) => void;
  readonly #results = new Map<number, CommandResult>();
  #waiting: { readonly index: number; readonly wake: () => void }[] = [];
  #applied = new Set<(applied: AppliedEntry) => void>();
  #leaderships = new Set<(leadership: Leadership) => void>();
  process: SimulatedProcess;
  leadership: Leadership = { isLeader: false, leaderId: null, term: 0 };
  heardMs: number;
  patienceMs: number;

  constructor(id: string, tier: Tier, network: FailoverNetwork, note: (who: string, what: string) => void) {
    this.id = id;
    this.#tier = tier;
    this.#network = network;
    this.#note = note;
    this.process = new SimulatedProcess(network.clock, id);
    this.heardMs = network.clock.monotonicMs();
    this.patienceMs = ELECTION_MS * (1 + network.random());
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

  /** The program starts again: its disk is as it was. */
  restart(): void {
    const { clock, random } = this.#network;
    this.process = new SimulatedProcess(clock, this.id, (random() - 0.5) * 400);
    this.#applied = new Set();
    this.#leaderships = new Set();
    this.#waiting = [];
    this.leadership = { isLeader: false, leaderId: null, term: this.term };
    this.heardMs = clock.monotonicMs();
  }

  lead(term: number): void {
    this.#note(this.id, `leads in term ${term}`);
    this.#become({ isLeader: true, leaderId: this.id, term });
  }

  follow(leaderId: string | null, term: number): void {
    if (this.leadership.leaderId !== leaderId || this.term !== term)
      this.#become({ isLeader: false, leaderId, term });
  }

  catchUp(): void {
    const { entries } = this.#tier;
    for (let index = this.state.index + 1; index <= entries.length; index++) {
      const entry = entries[index - 1];
      if (entry === undefined) return;
      const applied = this.#machine.apply({ index, ...entry });
      this.#results.set(index, applied.result);
      for (const listener of this.#applied) listener(applied);
    }
    const isDone = ({ index }: { readonly index: number }): boolean => index <= this.state.index;
    const done = this.#waiting.filter(isDone);
    this.#waiting = this.#waiting.filter((each) => !isDone(each));
    for (const { wake } of done) wake();
  }

  get log() {
    return {
      leadership: (): Leadership => this.leadership,
      onLeadership: (listener: (leadership: Leadership) => void) => {
        this.#leaderships.add(listener);
        return () => void this.#leaderships.delete(listener);
      },
    };
  }

  get replica(): Replica {
    return {
      state: this.state,
      propose: async (command, by, requestId) => {
        const index = await this.#ask("NOT_LEADER", () =>
          this.#tier.append(this.#encode(command, by, requestId)),
        );
        const result = this.#results.get(index) as CommandResult;
        return { result, position: { index, term: this.#tier.entries[index - 1]?.term ?? 0 } };
      },
      onApplied: (listener) => {
        this.#applied.add(listener);
        return () => void this.#applied.delete(listener);
      },
      onReplaced: () => () => undefined,
      readBarrier: async () => {
        await this.#ask("UNREACHABLE", () => this.#tier.entries.length);
      },
    };
  }

  #encode(command: Command, by: string, requestId = ""): Uint8Array {
    const stamped = { atMs: Math.round(this.process.wallMs()), by, command };
    return encodeCommand(requestId === "" ? stamped : { ...stamped, requestId });
  }

  /** Resolves with an index of the log when that is applied here. Whoever is no leader asks the one that is. */
  #ask(code: "NOT_LEADER" | "UNREACHABLE", answer: () => number): Promise<number> {
    const { process } = this;
    const { random, maxDelayMs } = this.#network;
    const untilMs = process.monotonicMs() + TIMEOUT_MS;
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new ClusterduckError(code, "no leader confirmed it in time"));
      const attempt = (): void => {
        const { leader } = this.#tier;
        const isHeard = leader !== null && (leader === this || this.#network.connects(leader.id, this.id));
        if (!isHeard) {
          if (process.monotonicMs() >= untilMs) fail();
          else process.after(TICK_MS, attempt);
          return;
        }
        const index = answer();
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

  #become(leadership: Leadership): void {
    this.leadership = leadership;
    for (const listener of this.#leaderships) queueMicrotask(() => listener(leadership));
  }
}
