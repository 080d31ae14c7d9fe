/**
 * A client can reconnect to a demoted primary before its load balancer is updated. HAProxy and nginx close that session
 * with the update. Envoy waits for its own health check, which tolerates failures for `down_after`.
 */
import type { Clock } from "../../../../common/async/clock.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { RedisDriver } from "../../client/driver.js";
import type { StateView } from "../../../../coordinator/state/model.js";

/** Closes the clients of a demoted primary a second time, if Envoy routes to its cluster. Never rejects. */
export async function dropLateClients(
  driver: Pick<RedisDriver, "status" | "dropClients">,
  { cluster, runId }: { readonly cluster: string; readonly runId: string | undefined },
  options: {
    readonly replica: { readonly state: Pick<StateView, "config"> };
    readonly clock: Pick<Clock, "sleep">;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const { replica, clock, signal } = options;
  const balancers = Object.values(replica.state.config.value.balancers);
  if (!balancers.some(({ type, clusters }) => type === "envoy" && clusters.includes(cluster))) return;
  // Envoy normally has the new endpoints within milliseconds.
  await clock.sleep(TIMING.pollMs, signal);
  const status = signal.aborted ? null : await driver.status().catch(() => null);
  if (status !== null && status.runId === runId && status.role !== "primary") await driver.dropClients();
}
