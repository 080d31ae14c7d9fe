import { createTwoFilesPatch } from "diff";

import { readConfigArgument } from "../input/read-text.js";
import type { CliSession } from "../client/session.js";

/** What proxies would be told otherwise with another configuration of the tier, as a unified diff. */
export async function showDifference(
  { control, call, io }: CliSession,
  name: string,
  file: string,
): Promise<void> {
  const yaml = await readConfigArgument(file, io);
  // Tells whether there is such a balancer.
  await control.listBalancers({ name }, call);
  const plan = await control.applyConfig({ yaml, isDryRun: true, withRendered: true }, call);
  const change = plan.balancers.find((balancer) => balancer.name === name);
  if (change === undefined) {
    io.err("No changes\n");
    return;
  }
  for (const problem of change.problems) io.err(`warning: ${problem}\n`);
  if (change.price !== "refused")
    io.out(createTwoFilesPatch(name, name, change.before, change.after, "now", `with ${file}`));
}
