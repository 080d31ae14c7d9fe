import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { counted } from "../../common/text/plural.js";

import { nowMs, screenMs } from "../live/store.js";
import type { Span } from "./lane.js";
import { LAST_DAY, LAST_HOUR } from "./scale.js";
import type { Scale } from "./scale.js";

/** The moment of a decision, drawn upright through the lanes that it changed. */
export type CutMark = { readonly index: number; readonly atMs: number; readonly href: string };

export type Lane = {
  readonly key: string;
  readonly name: ComponentChildren;
  readonly note: string;
  /** A cluster's own line stands out. */
  readonly isHead: boolean;
  readonly spans: readonly Span[];
  readonly cuts: readonly CutMark[];
};

const HEIGHT = 28;
const SHORTEST = 3;
/** A cut's label stands before its mark, where there is room for it. */
const GAP = 8;
const CHARACTER = 6;
/** How much of a lane each kind fills, and from where. */
const BLOCKS = {
  calm: { y: 21, height: 3 },
  held: { y: 15, height: 9 },
  unknown: { y: 15, height: 9 },
  degraded: { y: 15, height: 9 },
  down: { y: 4, height: 20 },
} as const;

/** Quiet is still water. The last minute is the widest. */
export function Wake({ lanes }: { readonly lanes: readonly Lane[] }) {
  const field = useRef<HTMLDivElement>(null);
  const width = useWidth(field);
  const scale = innerWidth < 600 ? LAST_HOUR : LAST_DAY;
  return (
    <section class="wake" aria-labelledby="wake-title">
      <h2 id="wake-title">Timeline: last {scale === LAST_DAY ? "24 hours" : "hour"} (logarithmic scale)</h2>
      <ul class="panel lanes">
        {lanes.map((lane) => (
          <li key={lane.key} class={lane.isHead ? "head" : ""}>
            <span class="name">{lane.name}</span>
            <span class="note">{lane.note}</span>
            <Strip lane={lane} scale={scale} width={width} />
          </li>
        ))}
        <li class="axis" aria-hidden="true">
          <span class="name" />
          <span class="note" />
          <div ref={field} class="strip">
            {scale.ticks.map(({ ageMs, word }) => (
              <span key={word} style={{ left: `${scale.at(ageMs) * 100}%` }}>
                {word}
              </span>
            ))}
          </div>
        </li>
      </ul>
    </section>
  );
}

/** One lane alone, as in a list. */
export function Strip({
  lane: { spans, cuts, isHead },
  scale,
  width,
}: {
  readonly lane: Pick<Lane, "spans" | "cuts" | "isHead">;
  readonly scale: Scale;
  readonly width: number;
}) {
  // Where nothing is heard any more, a lane ends and time goes on.
  const x = (atMs: number): number => scale.at(screenMs.value - atMs) * width;
  const begin = screenMs.value - scale.spanMs;
  const labelled = isHead ? labelsOf(cuts, x) : new Set();
  return (
    <svg
      class="strip"
      width={width}
      height={HEIGHT}
      role={cuts.length === 0 ? "img" : "group"}
      aria-label={wordsOf(spans, nowMs.value)}
    >
      {spans
        .filter(({ toMs }) => toMs > begin)
        .map(({ fromMs, toMs, kind }) => {
          const left = x(fromMs);
          const span = Math.max(SHORTEST, x(toMs) - left);
          return (
            <rect
              key={fromMs}
              class={kind}
              x={Math.min(left, width - SHORTEST)}
              width={span}
              {...BLOCKS[kind]}
            />
          );
        })}
      {cuts
        .filter(({ atMs }) => atMs > begin)
        .map(({ index, atMs, href }) => {
          const label = labelOf(index);
          return (
            <a key={index} href={href}>
              <title>{label}</title>
              <path class="cut" d={`M${x(atMs)} 0V${HEIGHT}${isHead ? `m-4 ${-HEIGHT}h8l-4 5z` : ""}`} />
              {labelled.has(index) && (
                <text x={x(atMs) - GAP} y="10">
                  {label}
                </text>
              )}
            </a>
          );
        })}
    </svg>
  );
}

function labelOf(cut: number): string {
  return `decision ${cut}`;
}

/** Which cuts have room for their label: the newest first, for that is what people ask about. */
function labelsOf(cuts: readonly CutMark[], x: (atMs: number) => number): ReadonlySet<number> {
  const labelled = new Set<number>();
  let free = Number.POSITIVE_INFINITY;
  for (const { index, atMs } of [...cuts].reverse()) {
    const end = x(atMs) - GAP;
    const start = end - labelOf(index).length * CHARACTER;
    if (start < 0 || end > free) continue;
    labelled.add(index);
    free = start - GAP;
  }
  return labelled;
}

/** For those who hear it: what was not calm, newest first. */
function wordsOf(spans: readonly Span[], now: number): string {
  const troubles = spans
    .filter(({ kind }) => kind !== "calm")
    .slice(-5)
    .reverse();
  if (troubles.length === 0) return "healthy throughout";
  return troubles
    .map(({ fromMs, toMs, kind }) => {
      const age = counted(Math.round((now - fromMs) / 60_000), "minute");
      const state = kind === "held" ? "set aside" : kind;
      return toMs >= now ? `${state} for ${age}` : `${state} ${age} ago`;
    })
    .join(", ");
}

function useWidth(field: { readonly current: HTMLElement | null }): number {
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const element = field.current;
    if (element === null) return;
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return width;
}
