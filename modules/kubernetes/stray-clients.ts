/**
 * A client can reconnect to a former primary before kube-proxy follows the Service. kube-proxy keeps established
 * connections, so that client would get READONLY until it is disconnected.
 */
import type { NodeRef } from "../../common/model/node.js";
import { StrayClients } from "../redis/failover/clients/stray-clients.js";
import { currentPrimary } from "../../coordinator/state/failover/primary.js";
import type { TaskContext } from "./object-task.js";

/** Times after the move at which clients are disconnected if the server has rejected another write. */
const CHECKS_SECONDS = [0.25, 0.5, 0.75, 1, 1.25, 1.5, 2, 2.5, 3, 4, 5, 7, 10, 15, 20, 30, 45, 60];
/** An idle connection causes no error, so these checks always disconnect. */
const UNCONDITIONAL_SECONDS = [0.25, 2, 10];

/** Call it once the Service has moved away from the node. Never rejects. */
export async function disconnectStrayClients(
  { cluster, addr }: NodeRef,
  { replica, viewOf, clock, signal }: Pick<TaskContext, "replica" | "viewOf" | "clock" | "signal">,
): Promise<void> {
  const clients = new StrayClients({ cluster, addr }, { replica, viewOf, clock });
  /** The server's count of rejected writes at the last disconnect. Null while a disconnect is due. */
  let rejected: number | null = null;
  const check = async (): Promise<void> => {
    const sample = await clients.sample();
    if (sample === null || sample.rejectedWrites === rejected) return;
    if (await clients.disconnect()) rejected = sample.rejectedWrites;
  };
  for (const [index, seconds] of CHECKS_SECONDS.entries()) {
    await clock.sleep((seconds - (CHECKS_SECONDS[index - 1] ?? 0)) * 1_000, signal);
    if (signal.aborted || currentPrimary(replica.state, cluster)?.node.addr === addr) break;
    if (UNCONDITIONAL_SECONDS.includes(seconds)) rejected = null;
    await check().catch(() => undefined);
  }
  clients.close();
}
