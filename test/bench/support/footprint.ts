import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

import type { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ServiceClient } from "../../../common/grpc/service.js";
import { savedState } from "../../support/snapshots.js";
import type { FastClock } from "./fast-clock.js";
import type { FleetTier } from "./fleet-tier.js";
import { familyOf, usageOf } from "./process-usage.js";

/** Resource usage by label, in display order. */
export type Footprint = Readonly<Record<string, number>>;

/** Allowed growth by label suffix: a fraction of the first value, plus an absolute allowance for noise. */
const MARGINS: Readonly<Record<string, { readonly share: number; readonly allowance: number }>> = {
  "RSS MB": { share: 0.25, allowance: 30 },
  "heap MB": { share: 0.1, allowance: 3 },
  files: { share: 0.1, allowance: 10 },
  threads: { share: 0, allowance: 2 },
  "snapshot KB": { share: 0.1, allowance: 100 },
  // Tokens, refusals and incidents are rare, so their lists take more than a month to fill.
  "history KB": { share: 0.25, allowance: 300 },
  // One log segment.
  "disk MB": { share: 0.1, allowance: 8 },
  "metrics lines": { share: 0.1, allowance: 20 },
  "HAProxy workers": { share: 0, allowance: 1 },
};

/** The bounded history lists (docs/reference/limits.md). They grow to their limit and stay full. */
const HISTORY =
  /^\["(events|cuts|audit|refusals|runs|requests|accessTokens|joinTokens|formerConfigs|incidents)"/;

export async function measureFootprint(
  { coordinators, agent, haproxy }: FleetTier,
  clock: FastClock,
  control: ServiceClient<typeof ControlService>,
): Promise<Footprint> {
  const footprint: Record<string, number> = {};
  const programs = [
    ...coordinators.members.map(({ id, program }) => [id, program().pid] as const),
    ["agent", agent.pid] as const,
  ];
  for (const [id, pid] of programs) {
    footprint[`${id} heap MB`] = (await clock.heapOf(pid)) / 1024 / 1024;
    footprint[`${id} RSS MB`] = usageOf(pid).rssMb;
    footprint[`${id} files`] = readdirSync(`/proc/${pid}/fd`).length;
    footprint[`${id} threads`] = readdirSync(`/proc/${pid}/task`).length;
  }
  const { stateBytes, history } = await stateSize(control);
  footprint["snapshot KB"] = stateBytes / 1024;
  for (const [list, size] of history) footprint[`${list} history KB`] = size / 1024;
  for (const { id, folder, http } of coordinators.members) {
    footprint[`${id} disk MB`] = sizeOfFolder(folder) / 1024 / 1024;
    const metrics = await (await fetch(`http://${http}/metrics`)).text();
    footprint[`${id} metrics lines`] = metrics.split("\n").length;
  }
  footprint["HAProxy RSS MB"] = familyOf(haproxy.pid).reduce((sum, pid) => sum + usageOf(pid).rssMb, 0);
  footprint["HAProxy workers"] = familyOf(haproxy.pid).length - 1;
  return footprint;
}

/** Usage fluctuates, but a leak also raises the minimum. The minimum of this many final samples is compared. */
const FINAL_SAMPLES = 3;

/** Returns a message for each figure that has grown by more than its margin since the first sample. */
export function findLeaks([first = {}, ...later]: readonly Footprint[]): readonly string[] {
  const end = later.slice(-FINAL_SAMPLES);
  return Object.entries(first).flatMap(([name, before]) => {
    const value = Math.min(...end.map((each) => each[name] ?? before));
    const kind = Object.keys(MARGINS).find((each) => name.endsWith(each));
    const { share, allowance } = MARGINS[kind ?? ""] ?? { share: 0, allowance: 0 };
    const limit = before * (1 + share) + allowance;
    return value <= limit
      ? []
      : [
          `${name}: ${Math.round(before)} after the first tenth, never below ${Math.round(value)} at the end, at most ${Math.round(limit)} expected`,
        ];
  });
}

async function stateSize(
  control: ServiceClient<typeof ControlService>,
): Promise<{ readonly stateBytes: number; readonly history: ReadonlyMap<string, number> }> {
  let stateBytes = 0;
  const history = new Map<string, number>();
  for (const line of Buffer.from(await savedState(control))
    .toString()
    .split("\n")) {
    const list = HISTORY.exec(line)?.[1];
    if (list === undefined) stateBytes += line.length;
    else history.set(list, (history.get(list) ?? 0) + line.length);
  }
  return { stateBytes, history };
}

function sizeOfFolder(folder: string): number {
  let size = 0;
  for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    // The file may have been deleted since the listing.
    const stats = statSync(join(folder, name), { throwIfNoEntry: false });
    if (stats?.isFile() === true) size += stats.size;
  }
  return size;
}
