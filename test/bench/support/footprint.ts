import { readdirSync, statSync } from "node:fs";
import { basename, join } from "node:path";

import type { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ServiceClient } from "../../../common/grpc/service.js";
import { tryOr } from "../../../common/errors.js";
import { parseSegmentFile } from "../../../coordinator/log/storage/segment.js";
import { savedState } from "../../support/snapshots.js";
import type { FastClock } from "./fast-clock.js";
import { rounded } from "./figures.js";
import type { FleetTier } from "./fleet-tier.js";
import { familyOf, usageOf } from "./process-usage.js";

/** Resource usage by label, in display order. */
export type Footprint = Readonly<Record<string, number>>;

const MB = 1024 * 1024;

/** Allowed growth by label suffix: a fraction of the earlier value, plus an absolute allowance for noise. */
const MARGINS: Readonly<Record<string, { readonly share: number; readonly allowance: number }>> = {
  "RSS MB": { share: 0.15, allowance: 15 },
  "private MB": { share: 0.15, allowance: 15 },
  "heap MB": { share: 0.05, allowance: 1 },
  descriptors: { share: 0, allowance: 5 },
  threads: { share: 0, allowance: 2 },
  children: { share: 0, allowance: 1 },
  "snapshot KB": { share: 0.1, allowance: 100 },
  // Tokens, refusals and incidents are rare, so their lists take longer than a run to fill.
  "history KB": { share: 0.25, allowance: 300 },
  // One segment.
  "log MB": { share: 0, allowance: 8 },
  "disk MB": { share: 0.1, allowance: 0.5 },
  "metrics lines": { share: 0.1, allowance: 20 },
};

/** The bounded history lists (docs/reference/limits.md). They grow to their limit and stay full. */
const HISTORY =
  /^\["(events|cuts|audit|refusals|runs|requests|accessTokens|joinTokens|formerConfigs|incidents)"/;

export async function measureFootprint(
  { coordinators, daemons, haproxy }: FleetTier,
  clock: FastClock,
  control: ServiceClient<typeof ControlService>,
): Promise<Footprint> {
  const footprint: Record<string, number> = {};
  const add = (id: string, figures: Footprint): void => {
    for (const [name, value] of Object.entries(figures)) footprint[`${id} ${name}`] = value;
  };
  const heaps = await Promise.all(daemons().map(({ pid }) => clock.heapOf(pid)));
  for (const [at, { id, pid, folder }] of daemons().entries()) {
    add(id, { "heap MB": (heaps[at] ?? 0) / MB, ...resourcesOf([pid]), ...diskUseOf(folder) });
    // Such as the trigger keeper.
    const children = familyOf(pid).slice(1);
    add(id, { children: children.length });
    add(`${id} children's`, resourcesOf(children));
  }
  const proxies = familyOf(haproxy.pid);
  add("HAProxy", { children: proxies.length - 1, ...resourcesOf(proxies) });
  const { stateBytes, history } = await stateSize(control);
  footprint["snapshot KB"] = stateBytes / 1024;
  for (const [list, size] of history) footprint[`${list} history KB`] = size / 1024;
  for (const { id, http } of coordinators.members) {
    const metrics = await (await fetch(`http://${http}/metrics`)).text();
    footprint[`${id} metrics lines`] = metrics.split("\n").length;
  }
  return footprint;
}

/**
 * Returns a message for each figure that has not levelled off. Usage fluctuates, but a leak also raises the minimum, so
 * the minimum of the last three samples is compared with that of samples 5 to 7. The first four are the warm-up, in
 * which code is compiled and the histories fill.
 */
export function findLeaks(samples: readonly Footprint[]): readonly string[] {
  return Object.keys(samples.at(-1) ?? {}).flatMap((name) => {
    const valuesOf = (some: readonly Footprint[]): readonly number[] =>
      some.flatMap((sample) => sample[name] ?? []);
    // Children come and go, so the earlier minimum may have missed one.
    const before = (name.includes("children's") ? Math.max : Math.min)(...valuesOf(samples.slice(4, 7)));
    const after = Math.min(...valuesOf(samples.slice(-3)));
    const kind = Object.keys(MARGINS).find((each) => name.endsWith(each));
    const { share, allowance } = MARGINS[kind ?? ""] ?? { share: 0, allowance: 0 };
    const limit = before * (1 + share) + allowance;
    return after <= limit
      ? []
      : [`${name}: grew from ${rounded(before)} to ${rounded(after)}, the limit is ${rounded(limit)}`];
  });
}

/** The sum for these processes. One that has exited counts as nothing. */
function resourcesOf(pids: readonly number[]): Footprint {
  // A zombie's memory is NaN.
  const sum = (figureOf: (pid: number) => number): number =>
    pids.reduce((total, pid) => total + (tryOr(() => figureOf(pid), 0) || 0), 0);
  return {
    "RSS MB": sum((pid) => usageOf(pid).rssMb),
    "private MB": sum((pid) => usageOf(pid).privateMb),
    descriptors: sum((pid) => readdirSync(`/proc/${pid}/fd`).length),
    threads: sum((pid) => readdirSync(`/proc/${pid}/task`).length),
  };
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

/** The Raft log grows in whole segments, which would hide the growth of other files. */
function diskUseOf(folder: string): Footprint {
  let [logBytes, otherBytes] = [0, 0];
  for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    // The file may have been deleted since the listing.
    const size = statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0;
    if (parseSegmentFile(basename(name)) === null) otherBytes += size;
    else logBytes += size;
  }
  return { "disk MB": otherBytes / MB, ...(logBytes > 0 && { "log MB": logBytes / MB }) };
}
