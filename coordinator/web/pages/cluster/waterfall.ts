/** Lays out a failover's recorded steps on a time axis. Pure. */
import type { FailoverJson } from "../../live/model.js";

/** A step's phase follows from its time: before the promotion began, before it ended, or afterwards. */
export type Phase = "outage" | "prepare" | "promote" | "reconfigure";

/** In milliseconds since the start of the axis. */
export type WaterfallBar = {
  readonly phase: Phase;
  readonly text: string;
  readonly fromMs: number;
  readonly toMs: number;
};

export type Waterfall = {
  /** The start of the axis, in Unix milliseconds. */
  readonly startMs: number;
  readonly bars: readonly WaterfallBar[];
  /** Evenly spaced from 0. The last is the end of the axis. */
  readonly ticksMs: readonly number[];
  /** Steps long after the promotion, such as the return of the former primary. They would squeeze the other bars. */
  readonly laterSteps: FailoverJson["steps"];
};

const AFTERMATH_MS = 3_000;

type Recorded = Pick<FailoverJson, "kind" | "to" | "began" | "ended" | "outcome" | "pauseMs" | "steps">;

/** A step is recorded when it completes, so its bar begins at the step before it. Null while a failover is in progress. */
export function waterfallOf({ kind, to, began, ended, outcome, pauseMs, steps }: Recorded): Waterfall | null {
  if (began === null || ended === null) return null;
  const [beganMs, endedMs] = [Date.parse(began), Date.parse(ended)];
  const timed = steps.map(({ at, text }) => ({ atMs: Date.parse(at ?? ended), text }));
  const between = (phase: Phase, afterMs: number, untilMs: number) =>
    timed.filter(({ atMs }) => atMs > afterMs && atMs <= untilMs).map((step) => ({ ...step, phase }));
  const result = outcome === "done" ? "The new primary was committed" : "The change was aborted";
  const points = [
    ...between("prepare", -Infinity, beganMs),
    {
      phase: "prepare" as const,
      atMs: beganMs,
      text: kind === "failover" ? `The primary had failed, and ${to} was chosen` : `${to} was chosen`,
    },
    ...between("promote", beganMs, endedMs),
    { phase: "promote" as const, atMs: endedMs, text: result },
    ...between("reconfigure", endedMs, endedMs + AFTERMATH_MS),
  ].sort((left, right) => left.atMs - right.atMs);
  const outageFromMs = endedMs - Math.round(pauseMs ?? 0);
  const startMs = Math.min(outageFromMs, points[0]?.atMs ?? beganMs);
  const bars: WaterfallBar[] = points.map(({ phase, text, atMs }, at) => ({
    phase,
    text,
    fromMs: (points[at - 1]?.atMs ?? startMs) - startMs,
    toMs: atMs - startMs,
  }));
  const lengthMs = bars.at(-1)?.toMs ?? 0;
  if (pauseMs !== null) {
    const text = "Writes were unavailable";
    bars.unshift({ phase: "outage", text, fromMs: outageFromMs - startMs, toMs: endedMs - startMs });
  }
  const laterSteps = steps.filter(({ at }) => Date.parse(at ?? ended) > endedMs + AFTERMATH_MS);
  return { startMs, bars, ticksMs: ticksUpTo(lengthMs), laterSteps };
}

/** At most four intervals of a round length. */
function ticksUpTo(lengthMs: number): readonly number[] {
  const leastMs = Math.max(1, lengthMs / 4);
  const magnitude = 10 ** Math.floor(Math.log10(leastMs));
  const stepMs = magnitude * ([1, 2, 5].find((factor) => factor * magnitude >= leastMs) ?? 10);
  return Array.from({ length: Math.max(1, Math.ceil(lengthMs / stepMs)) + 1 }, (_, at) => at * stepMs);
}
