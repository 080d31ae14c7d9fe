import type { RedisServer } from "../../checks/redis/redis-server.js";
import type { RedisRole } from "../../redis/role.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logger.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Replica } from "../log/replica/replica.js";
import { replacedPrimary } from "../state/failovers.js";
import type { Servers } from "./cluster-servers.js";
import { hasOwnData } from "./form.js";
import { release } from "./hand-over.js";
import type { History } from "./history.js";

export type AlignOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly logger: Logger;
  readonly history: History;
  /** Has these nodes looked at now: proxies follow what the checks see. */
  readonly look: (nodes: readonly NodeRef[]) => void;
};

type Roles = ReadonlyMap<string, RedisRole | null>;

/**
 * Has whoever has come back as a primary, or follows somebody else, follow the one that was chosen. One that cannot yet, such
 * as while it loads its data, keeps no other from it. Resolves with those that came with data of their own, and are left alone.
 * @throws ClusterduckError CONFLICT with what keeps some of them.
 */
export async function align(
  cluster: string,
  primary: RedisServer,
  servers: Servers,
  options: AlignOptions,
): Promise<readonly RedisServer[]> {
  const asked = [...servers.values()].map(
    async (server) => [server.addr, await server.role().catch(() => null)] as const,
  );
  const roles = new Map(await Promise.all(asked));
  const problems: string[] = [];
  const owners: RedisServer[] = [];
  for (const server of servers.values()) {
    if (server === primary) continue;
    if (
      roles.get(server.addr)?.kind === "primary" &&
      (await hasOwnData(options.replica.state, cluster, server))
    )
      owners.push(server);
    else
      await haveFollow(cluster, server, primary, roles, options).catch((thrown: unknown) =>
        problems.push(messageOf(thrown)),
      );
  }
  if (problems.length > 0) throw new ClusterduckError("CONFLICT", problems.join("; "));
  return owners;
}

async function haveFollow(
  cluster: string,
  server: RedisServer,
  primary: RedisServer,
  roles: Roles,
  { replica, logger, history, look }: AlignOptions,
): Promise<void> {
  const role = roles.get(server.addr) ?? null;
  const isLost =
    role?.kind === "replica" &&
    role.primary !== primary.addr &&
    (role.link !== "connected" ||
      // Redis itself takes a minute to notice that a host is gone.
      roles.get(role.primary) === null ||
      // It has missed the last change. Other chains are somebody's wish.
      role.primary === replacedPrimary(replica.state, cluster) ||
      isInCircle(server.addr, roles));
  if (role?.kind !== "primary" && !isLost) {
    if (role !== null && (await server.showPassword(primary.addr))) await server.keepRole();
    return;
  }
  // It answers in the order in which it is asked: so this is of before it follows, and does not hold that up.
  const isTold = history.returned(cluster, server, primary);
  await server.follow(primary.addr);
  await isTold;
  await server.keepRole();
  if (role.kind === "primary") await release(server);
  logger.warn("failover.returned", { cluster, addr: server.addr, was: role.kind, follows: primary.addr });
  look([{ cluster, addr: server.addr }]);
}

/** Those who follow each other are in sync, and nobody writes to them. */
function isInCircle(addr: string, roles: Roles): boolean {
  let at = addr;
  for (const _ of roles) {
    const role = roles.get(at);
    if (role?.kind !== "replica") return false;
    at = role.primary;
  }
  return true;
}
