/** Finds the Redis server that `duck-agent setup` is about, and makes sure that it may join. */
import type { ScheduledNode } from "../../../common/model/assignment.js";
import { systemClock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { counted } from "../../../common/text/plural.js";
import { RedisDriver, driverCause } from "../client/driver.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { isConnectionRefused } from "../../../common/redis/resp/connection-error.js";
import { SAVE_ACL } from "../../../common/redis/save-hints.js";
import { portHolders } from "../../../common/process/port-holders.js";

const TIMEOUT_MS = 10_000;

/**
 * A new server listens only on loopback, and one that was prepared by hand may listen only on the node's address.
 * @throws ClusterduckError NOT_RUNNING, or CONFLICT if the port does not belong to a Redis that accepts the login.
 */
export async function connectToLocalRedis(
  { node, checks }: ScheduledNode,
  port: number,
): Promise<RedisDriver> {
  const { cluster, addr } = node;
  const otherPort = `name its port: --redis ${cluster}/PORT`;
  for (const reach of [`127.0.0.1:${port}`, addr]) {
    const routes = (): Record<string, string> => ({ [addr]: reach });
    const driver = new RedisDriver({ addr, checks, routes, clock: systemClock, timeoutMs: TIMEOUT_MS });
    const info = await driver.info().catch((cause: unknown) => {
      driver.close();
      if (isConnectionRefused(driverCause(cause))) return null;
      throw new ClusterduckError(
        "CONFLICT",
        `Cannot use Redis on port ${port}: ${messageOf(driverCause(cause))}`,
        {
          cause,
          hint: `The server and the health check of cluster "${cluster}" need the same password and TLS settings. If other servers have joined, change this one: \`CONFIG SET requirepass PASSWORD\`. ${SAVE_ACL}`,
        },
      );
    });
    if (info === null) continue;
    if (await isServerOn(port, info)) return driver;
    driver.close();
    throw new ClusterduckError(
      "CONFLICT",
      `Port ${port} belongs to a proxy, not to a Redis server on this host`,
      {
        hint: `To add the server itself, ${otherPort}`,
      },
    );
  }
  throw new ClusterduckError("NOT_RUNNING", `No Redis server listens on port ${port}`, {
    hint: `Install and start it (apt install redis-server), or ${otherPort}`,
  });
}

/** Without the right to inspect the port's process, only the server's own port number can be compared. */
async function isServerOn(port: number, info: InfoFields): Promise<boolean> {
  const holders = await portHolders(port);
  return holders.length === 0
    ? info.get("tcp_port") === String(port)
    : holders.includes(Number(info.get("process_id")));
}

/** A server that joins a cluster with a primary becomes its replica. @throws ClusterduckError CONFLICT */
export async function assertKeepsData(driver: RedisDriver, cluster: string, primary: string): Promise<void> {
  const { role, keys } = await driver.status();
  if (keys === 0 || role === "replica" || primary === "" || primary === driver.addr) return;
  throw new ClusterduckError(
    "CONFLICT",
    `Redis at ${driver.addr} has ${counted(keys, "key")} of its own, which those of ${cluster}'s primary ${primary} would replace`,
    {
      hint: "To keep them, load its snapshot into the cluster: see docs/how-to/redis-restore.md. Or delete them for good with FLUSHALL. Then repeat this command",
    },
  );
}
