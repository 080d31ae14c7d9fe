/** SENTINEL FAILOVER (a switchover), RESET (an immediate health check) and SET (accepts only the current values). */
import { messageOf } from "../../../common/errors.js";
import { OK } from "./resp-value.js";
import type { RespValue } from "./resp-value.js";
import type { HostAndPort, Instance, MasterGroup } from "./known-clusters.js";
import { matchesGlob } from "../../../common/redis/glob.js";
import { NO_SUCH_MASTER, cannotSet } from "./queries.js";
import { DEFAULT_PRIORITY, masterRecord } from "./records.js";
import type { InstanceRecord, SentinelView } from "./records.js";
import type { AdminCommandName } from "./syntax.js";

const FAILOVER_REPLIES = {
  done: OK,
  inProgress: { error: "INPROG Failover already in progress" },
  noReplica: { error: "NOGOODSLAVE No suitable replica to promote" },
} as const;

/** Executes the commands of authenticated clients. */
export interface SentinelOperations {
  /**
   * Switches over to the first of `candidates` that can be promoted, and resolves when that is complete.
   * @param from The client's address.
   * @throws ClusterduckError
   */
  failOver(
    cluster: string,
    candidates: readonly HostAndPort[],
    from: string,
  ): Promise<keyof typeof FAILOVER_REPLIES>;
  /** Checks the nodes of these clusters immediately. `from` is the client's address. */
  recheck(clusters: readonly string[], from: string): void;
}

export async function runAdminCommand(
  name: AdminCommandName,
  [target = "", ...args]: readonly string[],
  { view, operations, from }: { view: SentinelView; operations: SentinelOperations; from: string },
): Promise<RespValue> {
  if (name === "sentinel|reset") {
    const matching = view.clusters.all.flatMap((each) => (matchesGlob(target, each.name) ? [each.name] : []));
    operations.recheck(matching, from);
    return matching.length;
  }
  const cluster = view.clusters.all.find((each) => each.name === target);
  if (cluster === undefined) return NO_SUCH_MASTER;
  if (name === "sentinel|set") return runSet(args, masterRecord(cluster, view));
  // Every switchover is coordinated with the old primary, so Valkey's option changes nothing.
  if (!args.every((option) => /^coordinated$/i.test(option)))
    return { error: "ERR Unknown failover option specified" };
  try {
    return FAILOVER_REPLIES[await operations.failOver(target, candidatesOf(cluster), from)];
  } catch (thrown) {
    return { error: `ERR ${messageOf(thrown)}` };
  }
}

/** As in Sentinel, the lowest `replica-priority` comes first, and 0 means "never promote". */
function candidatesOf({ replicas }: MasterGroup): readonly HostAndPort[] {
  const priorityOf = ({ info }: Instance): number => info?.priority ?? DEFAULT_PRIORITY;
  return replicas
    .filter((replica) => priorityOf(replica) > 0)
    .toSorted((left, right) => priorityOf(left) - priorityOf(right));
}

const SET_OPTIONS = new Set([
  "auth-pass",
  "auth-user",
  "client-reconfig-script",
  "down-after-milliseconds",
  "failover-timeout",
  "master-reboot-down-after-period",
  "notification-script",
  "parallel-syncs",
  "primary-reboot-down-after-period",
  "quorum",
  "rename-command",
]);

/** SENTINEL SET. Accepts only the current values, so idempotent scripts work but cannot change the configuration. */
function runSet(args: readonly string[], { record }: InstanceRecord): RespValue {
  for (let at = 0; at < args.length; at += 2) {
    const [option = "", value] = args.slice(at, at + 2);
    if (value === undefined || !SET_OPTIONS.has(option.toLowerCase()))
      return { error: `ERR Unknown option or number of arguments for SENTINEL SET '${option}'` };
    if (record[option.toLowerCase()] !== value) return cannotSet(option);
  }
  return OK;
}
