/** One coordinator tier for several tests, because starting a coordinator takes about a second of CPU time. */
import { after } from "node:test";

import { identifyProcess } from "../../common/process/processes.js";
import { eventually, startCoordinatorTier } from "./coordinator-tier.js";
import type { CoordinatorTier, CoordinatorTierOptions } from "./coordinator-tier.js";

/**
 * Returns a function that resolves with the tier when all its coordinators respond. The first call starts them, and
 * later calls restart or resume those that a test has stopped. They run until the enclosing suite or file ends.
 * Tests must leave the membership intact, and must not depend on each other's data.
 */
export function sharedTier(options: CoordinatorTierOptions): () => Promise<CoordinatorTier> {
  const cleanups: (() => unknown)[] = [];
  const context = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) };
  after(() => Promise.all(cleanups.map((cleanup) => cleanup())));
  let starting: Promise<CoordinatorTier> | undefined;
  return async () => {
    const tier = await (starting ??= startCoordinatorTier(context, options));
    for (const { program } of tier.members) program().signal("SIGCONT");
    const exited = tier.members.filter(({ program }) => identifyProcess(program().pid) === null);
    await Promise.all(exited.map((member) => member.start()));
    await tier.settled();
    await untilAllRespond(tier);
    return tier;
  };
}

/** Waits until every coordinator has a leader and reports that all coordinators respond. */
async function untilAllRespond({ members, ask }: CoordinatorTier): Promise<void> {
  for (const { id } of members)
    await eventually(`${id} reports that all coordinators respond`, async () => {
      const { out, err } = await ask(id, "coordinators", "list", "-o", "json");
      const rows = JSON.parse(out || "[]") as { state: string }[];
      return err === "" && rows.filter(({ state }) => state === "answers").length === members.length;
    });
}
