/** The readiness check of what survives when all servers restart. Pure. */
import { hasInfoCheck } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { BEFORE_REWRITE } from "../../../common/redis/save-hints.js";
import type { InspectedServer } from "./inspect.js";
import { AFFECTED, advice, checkEach, grant, setEverywhere, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";

/**
 * With `appendonly yes` and no AOF, Redis ignores its RDB file. Only CONFIG SET writes the first AOF from memory. The
 * commands alone must save the setting, because a restart without it ignores the AOF.
 */
export const ENABLE_AOF = `${BEFORE_REWRITE}. Then run \`CONFIG SET appendonly yes\` and \`CONFIG REWRITE\` on every node. A server without a file needs --appendonly yes at its next start instead of the rewrite. Do not just edit the file and restart: Redis would start empty`;

/** Each status stays `err` until the next success. Redis retries only AOF writes by itself in every configuration. */
const SAVE_STATUSES = [
  { field: "rdb_last_bgsave_status", retry: "BGSAVE" },
  { field: "aof_last_write_status", retry: null },
  { field: "aof_last_bgrewrite_status", retry: "BGREWRITEAOF" },
];

export function checkPersistence(
  cluster: ClusterConfig,
  policy: FailoverPolicy,
  servers: readonly InspectedServer[],
): ReadinessItem[] {
  // The `info` health check reports failed writes itself.
  const reportFailing = hasInfoCheck(cluster) ? advice : warning;
  return checkEach("persistence", servers, okMessageOf(policy, servers), (server) => {
    const failing = SAVE_STATUSES.find(({ field }) => server.info.get(field) === "err");
    if (failing !== undefined)
      return reportFailing(
        `Saving to disk fails on ${AFFECTED} (${failing.field}:err): a restart loses recent writes`,
        `Check the Redis log, the free disk space and the permissions of the data directory${failing.retry === null ? "" : `. After the repair, run \`${failing.retry}\``}`,
      );
    return hasAof(server) ? checkFsync(server, policy) : withoutAof(server, policy, servers);
  });
}

/** INFO reports `aof_enabled:0` while a replica loads a full sync, so the setting takes precedence. */
export function hasAof({ info, settings }: InspectedServer): boolean {
  return settings.appendonly === undefined ? info.get("aof_enabled") === "1" : settings.appendonly === "yes";
}

function okMessageOf({ waitReplicas = 0 }: FailoverPolicy, servers: readonly InspectedServer[]): string {
  if (waitReplicas > 0)
    return "Every node has an AOF, and confirmed writes survive a power loss of all nodes";
  return servers.every(({ settings }) => settings.appendfsync === "always")
    ? "Every node has an AOF, and syncs it before it acknowledges a write"
    : "Every node has an AOF: a power loss of all nodes loses up to 2 s of writes";
}

function withoutAof(
  server: InspectedServer,
  { waitReplicas = 0 }: FailoverPolicy,
  servers: readonly InspectedServer[],
): CheckFinding {
  const { save } = server.settings;
  const hint = `Unless the data is disposable, enable the AOF: ${ENABLE_AOF}`;
  const confirmed = waitReplicas > 0 ? ", including confirmed writes" : "";
  const depends = "how much data survives a restart depends on which node is the primary";
  if (save === undefined)
    return advice(
      `AOF is off on ${AFFECTED}: a power loss of all nodes loses every write since the last RDB snapshot, if there is one${confirmed}`,
      hint,
    );
  if (save !== "")
    return advice(
      `Only RDB snapshots are saved on ${AFFECTED} (save ${save}): a power loss of all nodes loses every write since the last one${confirmed}${servers.some(hasAof) ? `. Other nodes have an AOF, so ${depends}` : ""}`,
      hint,
    );
  return advice(
    servers.some((other) => hasAof(other) || (other.settings.save ?? "") !== "")
      ? `Persistence is off on ${AFFECTED} but enabled on other nodes: ${depends}`
      : `Persistence is off on ${AFFECTED}: all data is lost if every node restarts${confirmed}`,
    hint,
  );
}

function checkFsync(
  server: InspectedServer,
  { waitReplicas = 0, waitAof }: FailoverPolicy,
): CheckFinding | [] {
  // WAITAOF waits for the fsync, however late it comes.
  if (waitAof === true) return [];
  const { settings } = server;
  const { appendfsync } = settings;
  const isSuspended = settings["no-appendfsync-on-rewrite"] === "yes";
  const [cause, loss, remedy] =
    appendfsync === undefined
      ? ["appendfsync cannot be read", "recent writes", `On every node, run ${grant(server, "+config|get")}`]
      : appendfsync === "no"
        ? [
            'appendfsync is "no"',
            "about 30 s of writes",
            setEverywhere(`appendfsync ${waitReplicas > 0 ? "always" : "everysec"}`),
          ]
        : isSuspended
          ? [
              `no-appendfsync-on-rewrite suspends appendfsync ${appendfsync}`,
              "about 30 s of writes during a snapshot or an AOF rewrite",
              setEverywhere("no-appendfsync-on-rewrite no"),
            ]
          : [`appendfsync is ${appendfsync}`, "up to 2 s of writes", setEverywhere("appendfsync always")];
  const isSufficient = appendfsync === "always" || (appendfsync === "everysec" && waitReplicas === 0);
  if (isSufficient && !isSuspended) return [];
  const message = `${cause} on ${AFFECTED}: a power loss of all nodes can lose ${loss}`;
  if (waitReplicas === 0) return advice(message, remedy);
  return advice(
    `${message}, including confirmed ones. After a power loss or reboot of all hosts, an operator may have to choose the primary with \`duckctl nodes promote --force\``,
    `${remedy}. Or confirm writes with WAITAOF and set failover_policy.wait_aof`,
  );
}
