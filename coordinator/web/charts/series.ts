import type { MeasurementPointJson, MeasurementsResponseJson } from "../live/model.js";

export type MeasurementField = "latencyP50Ms" | "latencyP99Ms" | "lagBytes";

/** Evenly spaced points in time, in Unix milliseconds. Each is the start of a step. */
export type TimeGrid = { readonly fromMs: number; readonly untilMs: number; readonly stepMs: number };

/** The steps of a response. A coordinator aligns them to the clock, so the first may begin before the period. */
export function gridOf(response: Pick<MeasurementsResponseJson, "from" | "until" | "stepMs">): TimeGrid {
  const { from, until, stepMs } = response;
  const fromMs = Math.floor(Date.parse(from ?? "") / stepMs) * stepMs;
  return { fromMs, untilMs: Date.parse(until ?? ""), stepMs };
}

/** One value per step of the grid. A step without data is null, so that a chart shows a gap. */
export function valuesOf(
  points: readonly MeasurementPointJson[],
  field: MeasurementField,
  { fromMs, untilMs, stepMs }: TimeGrid,
): readonly (number | null)[] {
  const byStep = new Map(
    points.map((point) => [Math.round((Date.parse(point.at ?? "") - fromMs) / stepMs), point[field]]),
  );
  return Array.from(
    { length: Math.floor((untilMs - fromMs) / stepMs) + 1 },
    (_, step) => byStep.get(step) ?? null,
  );
}
