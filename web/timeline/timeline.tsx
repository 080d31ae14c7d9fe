import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { counted } from "../../common/text/plural.js";

import { nowMs, clockMs } from "../live/store.js";
import type { Span } from "./lane.js";
import { LAST_DAY, LAST_HOUR } from "./scale.js";
import type { Scale } from "./scale.js";

/** A decision, drawn as a vertical line through the lanes that it changed. */
export type DecisionMark = { readonly index: number; readonly atMs: number; readonly href: string };

export type TimelineLane = {
  readonly key: string;
  readonly name: ComponentChildren;
  readonly note: string;
  /** True for a cluster's summary lane, which is emphasized and carries the decision labels. */
  readonly isHead: boolean;
  readonly spans: readonly Span[];
  readonly marks: readonly DecisionMark[];
};

const HEIGHT = 28;
const BAR_MIN_PX = 3;
/** Pixels between a decision's label and its mark. */
const GAP = 8;
const CHAR_WIDTH = 6;
/** The vertical position and height of each display state's bar, in pixels. */
const BARS = {
  healthy: { y: 21, height: 3 },
  overridden: { y: 15, height: 9 },
  unknown: { y: 15, height: 9 },
  degraded: { y: 15, height: 9 },
  down: { y: 4, height: 20 },
} as const;

/** Node states over time, one lane per row, on a logarithmic time axis. */
export function Timeline({ lanes }: { readonly lanes: readonly TimelineLane[] }) {
  const axis = useRef<HTMLDivElement>(null);
  const width = useWidth(axis);
  const scale = innerWidth < 600 ? LAST_HOUR : LAST_DAY;
  return (
    <section class="timeline" aria-labelledby="timeline-title">
      <h2 id="timeline-title">
        Timeline: last {scale === LAST_DAY ? "24 hours" : "hour"} (logarithmic scale)
      </h2>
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
          <div ref={axis} class="strip">
            {scale.ticks.map(({ ageMs, label }) => (
              <span key={label} style={{ left: `${scale.at(ageMs) * 100}%` }}>
                {label}
              </span>
            ))}
          </div>
        </li>
      </ul>
    </section>
  );
}

/** The SVG chart of one lane. */
export function Strip({
  lane: { spans, marks, isHead },
  scale,
  width,
}: {
  readonly lane: Pick<TimelineLane, "spans" | "marks" | "isHead">;
  readonly scale: Scale;
  readonly width: number;
}) {
  // Uses the running clock, so that a gap opens at the right while the data is stale.
  const x = (atMs: number): number => scale.at(clockMs.value - atMs) * width;
  const oldestShownMs = clockMs.value - scale.spanMs;
  const labelled = isHead ? selectLabelled(marks, x) : new Set();
  return (
    <svg
      class="strip"
      width={width}
      height={HEIGHT}
      role={marks.length === 0 ? "img" : "group"}
      aria-label={altText(spans, nowMs.value)}
    >
      {spans
        .filter(({ toMs }) => toMs > oldestShownMs)
        .map(({ fromMs, toMs, kind }) => {
          const left = x(fromMs);
          const span = Math.max(BAR_MIN_PX, x(toMs) - left);
          return (
            <rect
              key={fromMs}
              class={kind}
              x={Math.min(left, width - BAR_MIN_PX)}
              width={span}
              {...BARS[kind]}
            />
          );
        })}
      {marks
        .filter(({ atMs }) => atMs > oldestShownMs)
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

function labelOf(index: number): string {
  return `decision ${index}`;
}

/** Selects the decisions whose labels fit without overlapping. The newest has priority. */
function selectLabelled(marks: readonly DecisionMark[], x: (atMs: number) => number): ReadonlySet<number> {
  const labelled = new Set<number>();
  let freeUntilX = Number.POSITIVE_INFINITY;
  for (const { index, atMs } of [...marks].reverse()) {
    const end = x(atMs) - GAP;
    const start = end - labelOf(index).length * CHAR_WIDTH;
    if (start < 0 || end > freeUntilX) continue;
    labelled.add(index);
    freeUntilX = start - GAP;
  }
  return labelled;
}

/** The text alternative for screen readers: the last five unhealthy spans, newest first. */
function altText(spans: readonly Span[], now: number): string {
  const unhealthy = spans
    .filter(({ kind }) => kind !== "healthy")
    .slice(-5)
    .reverse();
  if (unhealthy.length === 0) return "healthy throughout";
  return unhealthy
    .map(({ fromMs, toMs, kind }) => {
      const age = counted(Math.round((now - fromMs) / 60_000), "minute");
      const state = kind === "overridden" ? "set aside" : kind;
      return toMs >= now ? `${state} for ${age}` : `${state} ${age} ago`;
    })
    .join(", ");
}

function useWidth(axis: { readonly current: HTMLElement | null }): number {
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const element = axis.current;
    if (element === null) return;
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return width;
}
