/** The stored records of the availability history. The rules in ../model.ts apply. */

/** availability/history.ts encodes and decodes the numbers. */
export type AvailabilityRecord = {
  /** The time per status in the periods before the first change, oldest first. */
  readonly totals: readonly number[];
  /** The status changes, oldest first. */
  readonly changes: readonly number[];
  /** The downtime so far of the outage that was open before the first change. Null if none was. */
  readonly outageMs: number | null;
};

/** A time during which no coordinator could commit state changes. The leader of `term` recorded it. */
export type DataGap = { readonly fromMs: number; readonly untilMs: number; readonly term: number };
