/** `npm run drills -- clients`: Sentinel client libraries with their default options, on clusterduck and on Redis Sentinel. */
import { parseArgs } from "node:util";

import { installPrograms } from "../../../scripts/programs/install.mjs";
import { IS_ISOLATED, rerunIsolated } from "../../support/isolated.js";
import { median, textTable } from "../support/figures.js";
import { LIBRARIES, installLibraries } from "./libraries.js";
import { CLIENT_FAULTS, SIDES, runClientTrial } from "./trial.js";
import type { ClientOutcome } from "./trial.js";

type Trial = { readonly fault: string; readonly side: keyof typeof SIDES };
type Result = Trial & ClientOutcome;

/** Returns the exit code: 1 if a library recovers from a fault less often than it does with Sentinel. */
export async function runClientDrill(args: readonly string[]): Promise<number> {
  const { faults, rounds, jobs, isListing } = parseDrillOptions(args);
  if (isListing) {
    console.log(`clients: ${faults.join(" ")}`);
    return 0;
  }
  if (!IS_ISOLATED) {
    await installPrograms(["redis-server", "ip", "nft"]);
    installLibraries();
    return rerunIsolated();
  }
  const sides = Object.keys(SIDES) as Trial["side"][];
  const round = faults.flatMap((fault) => sides.map((side) => ({ fault, side })));
  const results = await runTrials(Array.from({ length: rounds }, () => round).flat(), jobs);

  const select = (wanted: Trial, library?: string): readonly Result[] =>
    results.filter(
      (each) =>
        each.fault === wanted.fault &&
        each.side === wanted.side &&
        (library ?? each.library) === each.library,
    );
  const row = (title: string, cell: (trial: Trial) => string | number): readonly string[] => [
    title,
    ...faults.map((fault) => sides.map((side) => cell({ fault, side })).join(" / ")),
  ];
  const libraries = Object.keys(LIBRARIES);
  const rows = [
    ...libraries.map((library) => row(library, (trial) => describeOutage(select(trial, library)))),
    row("Lost writes, in total", (trial) => select(trial).reduce((sum, each) => sum + each.lostWrites, 0)),
  ];
  console.log(`Median write outage in seconds, ${sides.join(" / ")}\n${textTable(["", ...faults], rows)}`);

  const losses = faults.flatMap((fault) =>
    libraries.flatMap((library) => {
      const [ours = 0, theirs = 0] = sides.map((side) => recovered(select({ fault, side }, library)).length);
      return ours < theirs
        ? `FAILED ${fault}: ${library} recovered in ${ours} of ${rounds}, with Sentinel in ${theirs}`
        : [];
    }),
  );
  console.log(losses.join("\n") || "Every client recovers wherever it does with Sentinel");
  return losses.length === 0 ? 0 : 1;
}

function parseDrillOptions(args: readonly string[]) {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      rounds: { type: "string", default: "5" },
      jobs: { type: "string", default: "4" },
      list: { type: "boolean", default: false },
    },
  });
  const known = Object.keys(CLIENT_FAULTS);
  const unknown = positionals.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`Unknown drill "${unknown}". The drills are ${known.join(", ")}`);
  const count = (name: "rounds" | "jobs"): number => {
    if (/^[1-9]\d*$/.test(values[name])) return Number(values[name]);
    throw new Error(`Invalid --${name} "${values[name]}": expected a positive integer`);
  };
  const faults = known.filter((name) => positionals.length === 0 || positionals.includes(name));
  return { faults, rounds: count("rounds"), jobs: count("jobs"), isListing: values.list };
}

async function runTrials(trials: readonly Trial[], jobs: number): Promise<readonly Result[]> {
  const results: Result[] = [];
  const queue = trials.entries();
  const work = async (): Promise<void> => {
    for (const [at, trial] of queue) {
      const outcomes = await runClientTrial(trial.fault, trial.side);
      results.push(...outcomes.map((outcome) => ({ ...trial, ...outcome })));
      console.error(`${at + 1} of ${trials.length}: ${trial.fault}, ${trial.side}`);
      for (const { library, hasRecovered, lastError } of outcomes)
        if (!hasRecovered) console.error(`  ${library} did not recover. Last error: ${lastError || "none"}`);
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return results;
}

function recovered(results: readonly Result[]): readonly Result[] {
  return results.filter(({ hasRecovered }) => hasRecovered);
}

function describeOutage(results: readonly Result[]): string {
  const outagesMs = recovered(results).map(({ outageMs }) => outageMs);
  if (outagesMs.length === 0) return "stuck";
  const stuck = results.length - outagesMs.length;
  return `${(median(outagesMs) / 1_000).toFixed(1)}${stuck === 0 ? "" : ` (${stuck} stuck)`}`;
}
