import type { HostChange, AgentServerSetup, AgentSetupContext } from "../../../agent/module.js";
import { portHolders } from "../../../common/process/port-holders.js";
import { canUseSystemd } from "../../../common/daemon/systemd/run-with-systemd.js";
import { decodeScheduledNode } from "../../../common/wire/assignment.js";
import { assertKeepsData, connectToLocalRedis } from "./local-server.js";
import { planDropIn, serviceOf } from "./redis-drop-in.js";
import { planRedisSettings } from "./redis-settings.js";

/** The steps of `duck-agent setup --redis`. */
export async function planRedisHost(
  { cluster, port }: Pick<AgentServerSetup, "cluster" | "port">,
  { file, host, isNew, setup, io, closers }: AgentSetupContext,
): Promise<readonly HostChange[]> {
  const assigned = decodeScheduledNode(setup.node);
  const driver = closers.own(await connectToLocalRedis(assigned, port));
  const changes: HostChange[] = [];
  if (isNew) await assertKeepsData(driver, cluster, setup.primary);
  const settings = await planRedisSettings(driver, assigned, host);
  if (settings.isNeeded || isNew) changes.push(settings);
  // Only automatic failover gives a fenced server its role.
  const unit = setup.failover === "auto" && canUseSystemd() ? await unitOf(port) : null;
  const dropIn = unit === null ? null : await planDropIn(unit, file);
  if (dropIn !== null) changes.push(dropIn);
  if (setup.failover !== "auto")
    io.err(
      `warning: Cluster "${cluster}" lacks failover: auto, so you have to set up replication yourself\n`,
    );
  else if (unit === null)
    io.err(
      "warning: Redis is not the main process of a systemd service. Start it with --replicaof 127.0.0.1 0, and run duck-agent pre-stop before it stops\n",
    );
  return changes;
}

/** A child of Redis that saves the dataset may hold the port too. */
async function unitOf(port: number): Promise<string | null> {
  return (await portHolders(port)).map(serviceOf).find((unit) => unit !== null) ?? null;
}
