/** Finds the local Redis server that `duck-agent pre-stop` refers to. */
import type { ScheduledNode } from "../../../common/model/assignment.js";
import type { Clock } from "../../../common/async/clock.js";
import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import { ClusterduckError } from "../../../common/errors.js";
import { parseAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import { RedisDriver, driverCause } from "../client/driver.js";
import { isConnectionRefused } from "../../../common/redis/resp/connection-error.js";
import { parseStatus } from "../../../common/redis/status.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { portHolders } from "../../../common/process/port-holders.js";

/** A server must match all fields that are set. */
export type ServerSelector = {
  /** A node's address, or only its port. */
  readonly server?: string;
  readonly cluster?: string;
  readonly pid?: string;
};

export type ObservedRedis = {
  readonly assigned: ScheduledNode;
  readonly state: ServerStatus["role"] | "notRunning" | "unknown";
  readonly status?: ServerStatus;
  readonly pid?: string | undefined;
  readonly isRejectingWrites?: boolean;
};

const INFO_TIMEOUT_MS = 2_000;
const RETRY_MS = 200;

/**
 * Returns the nodes of one server: several if it is configured under several addresses.
 * @throws ClusterduckError NOT_FOUND, INVALID_ARGUMENT if several servers match, or TIMED_OUT.
 */
export async function selectServer(
  nodes: readonly ScheduledNode[],
  { server, cluster, pid }: ServerSelector,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<readonly [ObservedRedis, ...ObservedRedis[]]> {
  const local = redisNodesOf(nodes);
  const named = local.filter(
    ({ node }) =>
      (cluster ?? node.cluster) === node.cluster &&
      (server === undefined || node.addr === server || node.addr.endsWith(`:${server}`)),
  );
  const hint = `Local Redis nodes: ${local.map(({ node }) => nodeKey(node)).join(", ") || "none"}`;
  for (;;) {
    const observed = await Promise.all(named.map((node) => identify(node, pid, clock)));
    const [first, ...others] = observed.filter((each) => pid === undefined || each.pid === pid);
    if (others.some((other) => identityOf(other) !== identityOf(first)))
      throw new ClusterduckError(
        "INVALID_ARGUMENT",
        "Several Redis servers match: specify the port or address of the one that stops",
        { hint },
      );
    if (first !== undefined) return [first, ...others];
    // A server that is busy may be the one with this PID.
    const silent = observed.find((each) => each.state === "unknown" && each.pid === undefined);
    if (silent === undefined)
      throw new ClusterduckError("NOT_FOUND", "No Redis server of this agent matches", { hint });
    await clock.sleep(RETRY_MS, signal);
    if (signal.aborted)
      throw new ClusterduckError(
        "TIMED_OUT",
        `Cannot find the server with PID ${pid}: ${silent.assigned.node.addr} does not respond to INFO`,
        { hint },
      );
  }
}

/** A server that hangs or rejects the login does not report its PID, but its port shows the process. */
async function identify(
  assigned: ScheduledNode,
  pid: string | undefined,
  clock: Clock,
): Promise<ObservedRedis> {
  const observed = await observeRedis(assigned, clock);
  const address = parseAddress(assigned.node.addr);
  if (pid === undefined || observed.pid !== undefined || address.kind === "unix") return observed;
  const holders = await portHolders(address.port);
  // Servers on different addresses can share a port number, and then it does not tell them apart.
  return holders.length === 1 ? { ...observed, pid: String(holders[0]) } : observed;
}

export function redisNodesOf(nodes: readonly ScheduledNode[]): readonly ScheduledNode[] {
  return nodes.filter(({ clusterType }) => CLUSTER_TYPES[clusterType]?.hasFailover);
}

export async function observeRedis(
  assigned: ScheduledNode,
  clock: Clock,
  timeoutMs = INFO_TIMEOUT_MS,
): Promise<ObservedRedis> {
  const driver = new RedisDriver({
    addr: assigned.node.addr,
    checks: assigned.checks,
    clock,
    timeoutMs,
  });
  try {
    const fields = await driver.info();
    const status = parseStatus(fields);
    const isRejectingWrites = status.hasFailedToPersist && (await driver.isRejectingWrites());
    return { assigned, state: status.role, status, isRejectingWrites, pid: fields.get("process_id") };
  } catch (thrown) {
    return { assigned, state: isConnectionRefused(driverCause(thrown)) ? "notRunning" : "unknown" };
  } finally {
    driver.close();
  }
}

function identityOf(server: ObservedRedis | undefined): string | undefined {
  return server?.status?.runId || server?.assigned.node.addr;
}
