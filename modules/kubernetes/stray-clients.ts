/**
 * A client can reconnect to a former primary before kube-proxy follows the Service. kube-proxy keeps established
 * connections, so that client would get READONLY until it is disconnected.
 */
import { numericAddrOf } from "../../common/model/address.js";
import type { NodeRef } from "../../common/model/node.js";
import { RedisDriver } from "../redis/client/driver.js";
import { parseStatus } from "../../common/redis/status.js";
import { TIMING } from "../../common/model/redis/failover-timing.js";
import { anyServerAt } from "../redis/failover/view.js";
import { failoverInProgress } from "../../coordinator/state/failover/failovers.js";
import { currentPrimary } from "../../coordinator/state/failover/primary.js";
import { clusterConfig } from "../../coordinator/state/state.js";
import type { TaskContext } from "./object-task.js";

/** Times after the move at which clients are disconnected if the server has rejected another write. */
const CHECKS_SECONDS = [0.25, 0.5, 0.75, 1, 1.25, 1.5, 2, 2.5, 3, 4, 5, 7, 10, 15, 20, 30, 45, 60];
/** An idle connection causes no error, so these checks always disconnect. */
const UNCONDITIONAL_SECONDS = [0.25, 2, 10];
/** A longer CLIENT LIST could exceed the size limit of a reply. */
const LISTED_CLIENTS_MAX = 1_000;

/** Call it once the Service has moved away from the node. Never rejects. */
export async function disconnectStrayClients(
  { cluster, addr }: NodeRef,
  { replica, viewOf, clock, signal }: Pick<TaskContext, "replica" | "viewOf" | "clock" | "signal">,
): Promise<void> {
  const checks = clusterConfig(replica.state, cluster)?.checks ?? [];
  /** Where the leader last reached the server. DNS may not know a new pod yet. */
  const routes: Record<string, string> = {};
  const driver = new RedisDriver({ addr, checks, clock, routes: () => routes, timeoutMs: TIMING.commandMs });
  /** The server's count of rejected writes at the last disconnect. Null while a disconnect is due. */
  let rejected: string | undefined | null = null;
  const check = async (): Promise<void> => {
    const { status: known, ip } = anyServerAt(await viewOf(cluster), addr) ?? {};
    if (known == null) return;
    if (ip !== undefined) routes[addr] = numericAddrOf({ addr, ip });
    const info = await driver.info();
    const { runId, role } = parseStatus(info);
    // Another application's server may have the pod's address by now.
    if (runId !== known.runId) return driver.disconnect();
    // Disconnecting could also interrupt the leader's commands of a failover.
    if (role === "primary" || failoverInProgress(replica.state, cluster) !== undefined) return;
    if (info.get("errorstat_READONLY") === rejected) return;
    if (Number(info.get("connected_clients")) > LISTED_CLIENTS_MAX) await driver.dropClients();
    else await driver.dropApplicationClients();
    rejected = info.get("errorstat_READONLY");
  };
  for (const [index, seconds] of CHECKS_SECONDS.entries()) {
    await clock.sleep((seconds - (CHECKS_SECONDS[index - 1] ?? 0)) * 1_000, signal);
    if (signal.aborted || currentPrimary(replica.state, cluster)?.node.addr === addr) break;
    if (UNCONDITIONAL_SECONDS.includes(seconds)) rejected = null;
    await check().catch(() => undefined);
  }
  driver.close();
}
