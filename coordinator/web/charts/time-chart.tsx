import { signal } from "@preact/signals";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";

import { axisTime, timeRange } from "../text/time.js";
import type { TimeGrid } from "./series.js";
import { hideTooltip, showTooltip } from "./tooltip.js";

export type ChartSeries = { readonly label: string; readonly values: readonly (number | null)[] };

type TimeChartProps = {
  /** What the chart shows, for screen readers. */
  readonly label: string;
  readonly grid: TimeGrid;
  /** At most `SERIES_MAX`. */
  readonly series: readonly ChartSeries[];
  /** Formats a value with its unit. */
  readonly format: (value: number) => string;
  /** The least height of the value axis, so that a line of zeros has a sensible scale. */
  readonly scaleMin: number;
  /** Vertical lines, such as failovers. */
  readonly markers?: readonly { readonly atMs: number; readonly label: string }[];
};

/** Each series has its own dash pattern, as well as a colour. */
const DASHES = [[], [6, 3], [2, 3], [9, 3, 2, 3], [12, 4]];
export const SERIES_MAX = DASHES.length;
const HEIGHT_PX = 180;

/** A canvas does not follow the style sheet, so charts are created again when the colour scheme changes. */
const darkScheme = matchMedia("(prefers-color-scheme: dark)");
const isDark = signal(darkScheme.matches);
darkScheme.addEventListener("change", ({ matches }) => (isDark.value = matches));

/** A line chart over time, with axes, a legend and a tooltip. */
export function TimeChart(props: TimeChartProps) {
  const { label, grid, series } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    const element = container.current;
    if (element === null) return;
    const chart = new uPlot(
      chartOptions(element, () => latest.current),
      dataOf(latest.current),
      element,
    );
    const observer = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: HEIGHT_PX }),
    );
    observer.observe(element);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
      hideTooltip();
    };
  }, [series.length, isDark.value]);
  // Callers build new arrays on every render. Comparing their content is much cheaper than drawing.
  useEffect(() => plot.current?.setData(dataOf(props)), [JSON.stringify([grid, series, props.markers])]);
  return (
    <figure class="chart">
      <div ref={container} role="img" aria-label={label} />
      {series.every(({ values }) => values.every((value) => value === null)) && (
        <p class="empty">No data for this period.</p>
      )}
      <ul class="legend" aria-label={`Legend: ${label}`}>
        {series.map((each, at) => (
          <li key={each.label}>
            <svg width="22" height="8" aria-hidden="true">
              <path
                d="M0 4H22"
                stroke={`var(--series-${at})`}
                stroke-width="2"
                stroke-dasharray={DASHES[at]?.join()}
              />
            </svg>
            {each.label}
          </li>
        ))}
      </ul>
    </figure>
  );
}

function dataOf({ grid: { fromMs, stepMs }, series }: TimeChartProps): uPlot.AlignedData {
  const times = (series[0]?.values ?? []).map((_, step) => fromMs + step * stepMs);
  return [times, ...series.map(({ values }) => [...values])];
}

function chartOptions(element: HTMLElement, props: () => TimeChartProps): uPlot.Options {
  const style = getComputedStyle(element);
  const colour = (name: string): string => style.getPropertyValue(`--${name}`);
  const axis = { stroke: colour("quiet"), font: `12px ${style.fontFamily}`, ticks: { show: false } };
  return {
    width: element.clientWidth,
    height: HEIGHT_PX,
    ms: 1,
    padding: [18, 22, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: { range: () => [props().grid.fromMs, props().grid.untilMs] },
      y: { range: (_plot, _min, max) => [0, Math.max((max ?? 0) * 1.15, props().scaleMin)] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        space: 64,
        grid: { show: false },
        // Labels have no seconds.
        values: (_plot, times) => times.map((atMs) => (atMs % 60_000 === 0 ? axisTime(atMs) : null)),
      },
      {
        ...axis,
        size: 62,
        space: 36,
        grid: { stroke: colour("line"), width: 1 },
        values: (_plot, values) => values.map(props().format),
      },
    ],
    series: [
      {},
      ...props().series.map((_, at): uPlot.Series => {
        const stroke = colour(`series-${at}`);
        return {
          stroke,
          width: 1.5,
          dash: DASHES[at]?.map((length) => length * devicePixelRatio) ?? [],
          points: { show: false, size: 6, fill: stroke, filter: isolatedPoints },
        };
      }),
    ],
    hooks: {
      draw: [(plot) => drawMarkers(plot, props().markers ?? [], colour("down"), style.fontFamily)],
      setCursor: [(plot) => showValues(plot, props())],
    },
  };
}

/** A value without neighbours forms no line, so it is drawn as a dot. */
function isolatedPoints({ data }: uPlot, seriesIndex: number): number[] {
  const values = Array.from(data[seriesIndex] ?? []);
  return values.flatMap((value, at) =>
    value != null && values[at - 1] == null && values[at + 1] == null ? [at] : [],
  );
}

function drawMarkers(
  plot: uPlot,
  markers: NonNullable<TimeChartProps["markers"]>,
  colour: string,
  font: string,
): void {
  const { ctx, bbox } = plot;
  ctx.save();
  Object.assign(ctx, {
    strokeStyle: colour,
    fillStyle: colour,
    lineWidth: devicePixelRatio,
    textAlign: "right",
  });
  ctx.font = `${12 * devicePixelRatio}px ${font}`;
  ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
  let labelledFrom = Infinity;
  for (const { atMs, label } of markers.toSorted((left, right) => right.atMs - left.atMs)) {
    const x = Math.min(plot.valToPos(atMs, "x", true), bbox.left + bbox.width);
    if (x < bbox.left) continue;
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    if (x > labelledFrom) continue;
    ctx.fillText(label, x, bbox.top - 7 * devicePixelRatio);
    labelledFrom = x - ctx.measureText(`${label} `).width;
  }
  ctx.restore();
}

function showValues(
  { cursor: { idx, left = -1, top = 0 }, over }: uPlot,
  { grid, series, format }: TimeChartProps,
): void {
  if (idx == null || left < 0) return hideTooltip();
  const { x, y } = over.getBoundingClientRect();
  const fromMs = grid.fromMs + idx * grid.stepMs;
  showTooltip({ clientX: x + left, clientY: y + top }, [
    timeRange(fromMs, fromMs + grid.stepMs),
    ...series.map(
      ({ label, values }) => `${label}: ${values[idx] == null ? "no data" : format(values[idx])}`,
    ),
  ]);
}
