import { createTwoFilesPatch } from "diff";

import { readConfigArgument } from "../../input/read-text.js";
import type { CliSession } from "../../client/session.js";

/** Prints a unified diff of how a configuration file would change a load balancer's rendered configuration. */
export async function printBalancerDiff(
  { control, call, io }: CliSession,
  name: string,
  file: string,
): Promise<void> {
  const yaml = await readConfigArgument(file, io);
  // Fails if the load balancer does not exist.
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
