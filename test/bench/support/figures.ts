import { existsSync } from "node:fs";
import { join, resolve } from "node:path";

/** The nearest-rank percentile, with `share` from 0 to 1. NaN for an empty list. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((one, other) => one - other);
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? Number.NaN;
}

/** The middle value, or the mean of the two middle values. NaN for an empty list. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((one, other) => one - other);
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle)] ?? Number.NaN)) / 2;
}

export function rounded(value: number, digits = 1): number {
  const factor = 10 ** digits;
  return Math.round(value * factor) / factor;
}

/** Formats a table for a terminal. The first column is left-aligned and the others are right-aligned. */
export function textTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => (row[column] ?? "").length)),
  );
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) =>
        column === 0 ? cell.padEnd(widths[column] ?? 0) : cell.padStart(widths[column] ?? 0),
      )
      .join("  ")
      .trimEnd();
  return [line(header), ...rows.map(line), ""].join("\n");
}

/** A built checkout whose programs a benchmark runs. */
export type Build = { readonly name: "clusterduck" | "baseline"; readonly checkout: string };

export const THIS_BUILD: Build = { name: "clusterduck", checkout: resolve(import.meta.dirname, "../../..") };

/**
 * Like `readOptions`, with `--baseline CHECKOUT`, which adds another build to measure in the same run.
 * @throws Error if that checkout is not built.
 */
export function readComparison<Name extends string>(
  args: readonly string[],
  defaults: Readonly<Record<Name, number>>,
): ReturnType<typeof readOptions<Name>> & { readonly builds: readonly Build[] } {
  const at = args.indexOf("--baseline");
  if (at === -1) return { ...readOptions(args, defaults), builds: [THIS_BUILD] };
  const given = args[at + 1] ?? "";
  if (given === "" || !existsSync(join(given, "dist")))
    throw new Error(`Invalid --baseline "${given}": expected a checkout in which \`npm run build\` has run`);
  const baseline: Build = { name: "baseline", checkout: resolve(given) };
  return { ...readOptions(args.toSpliced(at, 2), defaults), builds: [THIS_BUILD, baseline] };
}

/** Parses `--name NUMBER` options and `--json`. @throws Error for an unknown option or a non-numeric value. */
export function readOptions<Name extends string>(
  args: readonly string[],
  defaults: Readonly<Record<Name, number>>,
): { readonly numbers: Readonly<Record<Name, number>>; readonly isJson: boolean } {
  const numbers: Record<string, number> = { ...defaults };
  let isJson = false;
  for (let at = 0; at < args.length; at++) {
    const name = args[at]?.replace(/^--/, "") ?? "";
    if (name === "json") {
      isJson = true;
      continue;
    }
    const value = Number(args[at + 1]);
    if (!Object.hasOwn(defaults, name) || !Number.isFinite(value)) {
      const known = Object.keys(defaults).map((each) => `--${each} NUMBER`);
      throw new Error(`Unknown option "${args[at] ?? ""}": expected ${known.join(", ")} or --json`);
    }
    numbers[name] = value;
    at += 1;
  }
  return { numbers: numbers as Record<Name, number>, isJson };
}
