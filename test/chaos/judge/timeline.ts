/** What the schedule did to programs and links, by time. */
import type { Disturbance, History } from "../history.js";
import { LAYOUTS } from "../schedule.js";
import type { Host, Layout, Program } from "../schedule.js";
import { LIMITS } from "./limits.js";

export const TICK_MS = 50;

export type Period = { readonly fromMs: number; readonly untilMs: number };

export class Timeline {
  readonly servers: readonly Host[];
  readonly #coordinators: readonly Host[];
  readonly #disturbances: readonly Disturbance[];
  /** The rules ask about the same hosts and ticks many times. */
  readonly #inMajority = new Map<Host, Map<number, boolean>>();

  constructor({ setup, disturbances }: History) {
    const layout: Layout = LAYOUTS[setup.layout];
    this.servers = layout.servers;
    this.#coordinators = layout.coordinators;
    this.#disturbances = disturbances.map((each) => {
      const backoffMs = ["cut", "hidden", "blocked"].includes(each.state)
        ? Math.min(each.untilMs - each.fromMs, LIMITS.reconnectMs)
        : 0;
      return { ...each, untilMs: each.untilMs + backoffMs };
    });
  }

  /** The disturbances that overlap a period. */
  during({ fromMs, untilMs }: Period): readonly Disturbance[] {
    return this.#disturbances.filter((each) => each.fromMs <= untilMs && each.untilMs >= fromMs);
  }

  /** The disturbances of one program that overlap a period. */
  of(host: Host, program: Program, period: Period): readonly Disturbance[] {
    return this.during(period).filter(
      (each) => "program" in each && each.host === host && each.program === program,
    );
  }

  /** The periods from an exit of the server's process to its restart that overlap a period. */
  downtimes(
    host: Host,
    { fromMs = -Infinity, untilMs }: { fromMs?: number; untilMs: number },
  ): readonly Disturbance[] {
    return this.of(host, "redis", { fromMs, untilMs }).filter(({ state }) => state === "down");
  }

  /** When the server's process exited, if it was down at some time in the period. */
  exitOf(host: Host, period: Period): number | undefined {
    return this.downtimes(host, period)[0]?.fromMs;
  }

  /** A starved program runs, although slowly. */
  runs(host: Host, program: Program, atMs: number): boolean {
    return this.of(host, program, moment(atMs)).every(({ state }) => state === "starved");
  }

  connects(one: Host, other: Host, atMs: number): boolean {
    const pair = [one, other];
    return !this.during(moment(atMs)).some(
      (each) => each.state === "cut" && pair.includes(each.host) && pair.includes(each.to),
    );
  }

  /** Whether the server runs, and the application can connect to it. */
  serves(host: Host, atMs: number): boolean {
    return this.runs(host, "redis", atMs) && !this.isHidden(host, atMs);
  }

  /** Whether the application's packets to the server are dropped. */
  isHidden(host: Host, atMs: number): boolean {
    return this.is(host, "hidden", atMs) || this.is(host, "blocked", atMs);
  }

  is(host: Host, state: Disturbance["state"], atMs: number): boolean {
    return this.during(moment(atMs)).some((each) => each.host === host && each.state === state);
  }

  /** Whether the program runs, and reaches a majority of the coordinators that also reach each other. */
  reachesMajority(host: Host, program: Program, atMs: number): boolean {
    if (program === "redis" && this.is(host, "blocked", atMs)) return false;
    return this.isInMajority(host, atMs) && this.runs(host, program, atMs);
  }

  /** Whether the host has power, and reaches such a majority. */
  isInMajority(host: Host, atMs: number): boolean {
    const known = this.#inMajority.get(host) ?? new Map<number, boolean>();
    const isInMajority = known.get(atMs) ?? this.#findMajority(host, atMs);
    this.#inMajority.set(host, known.set(atMs, isInMajority));
    return isInMajority;
  }

  /** Whether a majority of the coordinators runs without long pauses, and reaches each other. */
  hasMajority(atMs: number): boolean {
    return this.#coordinators.some(
      (host) => this.reachesMajority(host, "coordinator", atMs) && this.hasSteadyMajority(host, atMs),
    );
  }

  #findMajority(host: Host, atMs: number): boolean {
    if (this.is(host, "off", atMs)) return false;
    const reached = this.#coordinators.filter(
      (each) => this.runs(each, "coordinator", atMs) && this.connects(each, host, atMs),
    );
    const canLead = (one: Host): boolean =>
      2 * reached.filter((other) => this.connects(one, other, atMs)).length > this.#coordinators.length;
    return reached.some(canLead);
  }

  /** Whether a majority remains for the host without the coordinators that keep pausing for too long to keep a leader. */
  hasSteadyMajority(host: Host, atMs: number): boolean {
    const isSteady = (each: Host): boolean =>
      this.of(each, "coordinator", moment(atMs)).every(
        (fault) => fault.state === "starved" && fault.pauseMs <= LIMITS.steadyPauseMs,
      );
    const steady = this.#coordinators.filter((each) => isSteady(each) && this.connects(each, host, atMs));
    return 2 * steady.length > this.#coordinators.length;
  }

  /** Whether all coordinators run and reach each other. */
  hasAllCoordinators(atMs: number): boolean {
    return this.#coordinators.every(
      (one) =>
        this.runs(one, "coordinator", atMs) &&
        this.#coordinators.every((other) => one === other || this.connects(one, other, atMs)),
    );
  }

  /** Whether a server responds to a majority of the coordinators, or would if they ran. */
  responds(host: Host, atMs: number): boolean {
    const isConnected =
      !this.is(host, "blocked", atMs) && this.#coordinators.every((each) => this.connects(each, host, atMs));
    return this.reachesMajority(host, "redis", atMs) || (isConnected && this.runs(host, "redis", atMs));
  }

  /** Whether the coordinators can reach a server throughout a period. */
  isReachable(host: Host, period: Period): boolean {
    return ticks(period).every((atMs) => this.reachesMajority(host, "redis", atMs));
  }
}

export function moment(atMs: number): Period {
  return { fromMs: atMs, untilMs: atMs };
}

export function ticks({ fromMs, untilMs }: Period): readonly number[] {
  return Array.from(
    { length: Math.floor((untilMs - fromMs) / TICK_MS) + 1 },
    (_, at) => fromMs + at * TICK_MS,
  );
}

/** The parts of a period in which a condition holds. Parts that are at most `gapMs` apart are joined. */
export function periodsOf(period: Period, holds: (atMs: number) => boolean, gapMs = 0): readonly Period[] {
  const found: { fromMs: number; untilMs: number }[] = [];
  for (const atMs of ticks(period).filter(holds)) {
    const last = found.at(-1);
    if (last !== undefined && atMs - last.untilMs < gapMs + 1.5 * TICK_MS) last.untilMs = atMs;
    else found.push({ fromMs: atMs, untilMs: atMs });
  }
  return found;
}

export function lengthOf({ fromMs, untilMs }: Period): number {
  return untilMs - fromMs;
}
