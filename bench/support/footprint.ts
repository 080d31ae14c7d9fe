import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";

import type { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { ServiceClient } from "../../common/grpc/service.js";
import { savedState } from "../../test/support/snapshots.js";
import type { FastClock } from "./fast-clock.js";
import type { FleetTier } from "./fleet-tier.js";
import { familyOf, usageOf } from "./process-usage.js";

/** Numbers by name, in the order in which they are shown. */
export type Footprint = Readonly<Record<string, number>>;

/** What each kind of number may grow by: a share, and something for chance. */
const MARGINS: Readonly<Record<string, { readonly share: number; readonly more: number }>> = {
  "RSS MB": { share: 0.25, more: 30 },
  "heap MB": { share: 0.1, more: 3 },
  files: { share: 0.1, more: 10 },
  threads: { share: 0, more: 2 },
  "snapshot KB": { share: 0.1, more: 100 },
  // Tokens, refusals and incidents are rare: their lists take longer than a month to fill.
  "history KB": { share: 0.25, more: 300 },
  // A segment of the log.
  "disk MB": { share: 0.1, more: 8 },
  "metrics lines": { share: 0.1, more: 20 },
  "HAProxy workers": { share: 0, more: 1 },
};

/** Lists that keep the newest, up to a number (docs/reference/limits.md): they fill up, and stay full. */
const HISTORY =
  /^\["(events|cuts|audit|refusals|runs|requests|accessTokens|joinTokens|formerConfigs|incidents)"/;

export async function measure(
  { coordinators, agent, haproxy }: FleetTier,
  clock: FastClock,
  control: ServiceClient<typeof ControlService>,
): Promise<Footprint> {
  const found: Record<string, number> = {};
  const programs = [
    ...coordinators.members.map(({ id, program }) => [id, program().pid] as const),
    ["agent", agent.pid] as const,
  ];
  for (const [id, pid] of programs) {
    found[`${id} heap MB`] = (await clock.heapOf(pid)) / 1024 / 1024;
    found[`${id} RSS MB`] = usageOf(pid).rssMb;
    found[`${id} files`] = readdirSync(`/proc/${pid}/fd`).length;
    found[`${id} threads`] = readdirSync(`/proc/${pid}/task`).length;
  }
  const { kept, history } = await stateSize(control);
  found["snapshot KB"] = kept / 1024;
  for (const [list, size] of history) found[`${list} history KB`] = size / 1024;
  for (const { id, folder, http } of coordinators.members) {
    found[`${id} disk MB`] = sizeOfFolder(folder) / 1024 / 1024;
    const metrics = await (await fetch(`http://${http}/metrics`)).text();
    found[`${id} metrics lines`] = metrics.split("\n").length;
  }
  found["HAProxy RSS MB"] = familyOf(haproxy.pid).reduce((sum, pid) => sum + usageOf(pid).rssMb, 0);
  found["HAProxy workers"] = familyOf(haproxy.pid).length - 1;
  return found;
}

/** Connections and memory come and go; what leaks is more at its lowest, too. */
const LOOKS_AT_THE_END = 3;

/** What has grown since the first look by more than its margin, in words. */
export function growth([first = {}, ...later]: readonly Footprint[]): readonly string[] {
  const end = later.slice(-LOOKS_AT_THE_END);
  return Object.entries(first).flatMap(([name, before]) => {
    const value = Math.min(...end.map((each) => each[name] ?? before));
    const kind = Object.keys(MARGINS).find((each) => name.endsWith(each));
    const { share, more } = MARGINS[kind ?? ""] ?? { share: 0, more: 0 };
    const limit = before * (1 + share) + more;
    return value <= limit
      ? []
      : [
          `${name}: ${Math.round(before)} after the first tenth, never below ${Math.round(value)} at the end, at most ${Math.round(limit)} expected`,
        ];
  });
}

async function stateSize(
  control: ServiceClient<typeof ControlService>,
): Promise<{ readonly kept: number; readonly history: ReadonlyMap<string, number> }> {
  let kept = 0;
  const history = new Map<string, number>();
  for (const line of Buffer.from(await savedState(control))
    .toString()
    .split("\n")) {
    const list = HISTORY.exec(line)?.[1];
    if (list === undefined) kept += line.length;
    else history.set(list, (history.get(list) ?? 0) + line.length);
  }
  return { kept, history };
}

function sizeOfFolder(folder: string): number {
  let size = 0;
  for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    // It may have gone meanwhile.
    const found = statSync(join(folder, name), { throwIfNoEntry: false });
    if (found?.isFile() === true) size += found.size;
  }
  return size;
}
