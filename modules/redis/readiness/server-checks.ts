/** The readiness checks that follow from the Redis servers' versions, settings and ACL rules. Pure. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { parseAddress } from "../../../common/model/address.js";
import { groupBy } from "../../../common/group-by.js";
import { LOGIN_HINT } from "../client/driver.js";
import { numberOf } from "../../../common/redis/info-text.js";
import { aclRule, isDenied } from "../client/acl-probe.js";
import type { ProbedCommand } from "../client/acl-probe.js";
import { PROTECTED_MODE } from "../../../common/redis/resp/connection.js";
import { SAVE_ACL, SET_AND_SAVE } from "../../../common/redis/save-hints.js";
import type { Inspection, InspectedServer } from "./inspect.js";
import { AFFECTED, advice, checkEach, blocker, grant, passed, setEverywhere, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";
import { checkPersistence } from "./persistence-checks.js";
import { isOlderThan } from "./server-version.js";
import { checkSettings } from "./settings-checks.js";
import { checkVersions } from "./version-checks.js";
import { checkWaitSettings } from "./wait-checks.js";

const REPLICATION_RULES = "+psync +replconf +ping";
const AUTH_OK = "Every node can authenticate as a replica";

export function serverChecks(
  cluster: ClusterConfig,
  policy: FailoverPolicy,
  inspection: Inspection,
): ReadinessItem[] {
  const { servers } = inspection;
  return [
    ...checkConnections(cluster, inspection),
    ...checkEach("duplicates", servers, "Every node is a different Redis server", (server) =>
      checkDuplicate(server, servers),
    ),
    ...checkEach("mode", servers, "Redis Cluster mode is off", (server) => checkMode(server, cluster)),
    ...checkVersions(servers),
    ...checkSettings(servers),
    ...checkEach("commands", servers, "No command that a failover uses was denied", checkCommands),
    ...checkEach("read-only", servers, "Replicas and fenced nodes reject writes", checkReadOnly),
    ...checkEach("replication-auth", servers.length > 1 ? servers : [], AUTH_OK, (server) =>
      checkReplicationAuth(server, servers),
    ),
    ...checkEach("announced-address", servers, "No node announces another address", checkAnnouncedAddress),
    ...checkEach("start-fenced", servers.length > 1 ? servers : [], "", () => startFenced(policy)),
    ...checkPersistence(cluster, policy, servers),
    ...checkWaitSettings(policy, servers),
    ...checkBackups(cluster, policy, servers),
  ];
}

/** Redis reports neither its command line nor the role that it started with, so this is always shown. */
function startFenced({ waitReplicas = 0 }: FailoverPolicy): CheckFinding {
  return advice(
    `Make sure that every node starts fenced; Redis does not report this. Otherwise a primary that restarts with old data can overwrite its replicas${waitReplicas > 0 ? ", and lose confirmed writes despite wait_replicas" : ""}`,
    "With `failover: auto`, start redis-server with --replicaof 127.0.0.1 0. The Helm chart, the Compose file and the systemd drop-in of duck-agent setup already do that",
  );
}

function checkConnections({ name }: ClusterConfig, { servers, uninspected }: Inspection): ReadinessItem[] {
  if (uninspected.length === 0)
    return servers.length === 0 ? [] : [passed("connection", "Every node responds to INFO")];
  return checkEach("connection", uninspected, "", ({ addr, user, error, isDenied: isRejected }) =>
    isRejected
      ? blocker(
          `Failover needs INFO, which is denied on ${AFFECTED}: ${error}`,
          error.includes("NOPERM") ? `Run \`ACL SETUSER ${user} +info\`. ${SAVE_ACL}` : LOGIN_HINT,
        )
      : error === PROTECTED_MODE
        ? advice(
            `Protected mode is active on ${AFFECTED}: Redis refuses clients, replicas and coordinators from other hosts`,
            `Set requirepass on that server, and the same password in the health check. With an aclfile, run \`ACL SETUSER default '>PASSWORD'\` instead of setting requirepass. ${SAVE_ACL}. On a trusted network, \`protected-mode no\` also works ${SET_AND_SAVE}`,
          )
        : advice(
            `Cannot inspect ${AFFECTED}: ${error}`,
            `Start Redis on that node, or restore the connection to it. For details: duckctl explain ${name} ${addr}`,
          ),
  );
}

function checkDuplicate({ info }: InspectedServer, servers: readonly InspectedServer[]): CheckFinding | [] {
  const runId = info.get("run_id") ?? "";
  if (runId === "" || servers.filter((other) => other.info.get("run_id") === runId).length < 2) return [];
  return advice(
    `${AFFECTED} are the same Redis server (run ID ${runId}), so the cluster has fewer servers than nodes`,
    "Keep one of these addresses, and remove the others from the cluster",
  );
}

function checkMode({ info }: InspectedServer, { failover }: ClusterConfig): CheckFinding | [] {
  if (info.get("cluster_enabled") !== "1") return [];
  return blocker(
    `Redis Cluster mode is enabled on ${AFFECTED}. Redis Cluster does its own failover and rejects REPLICAOF`,
    `${failover === "off" ? "Keep" : "Set"} \`failover: off\` for this cluster`,
  );
}

function checkCommands(server: InspectedServer): CheckFinding[] {
  const { rights, info } = server;
  const roleChange: ProbedCommand[] = isDenied(rights.SLAVEOF) ? ["REPLICAOF"] : [];
  const pausing: ProbedCommand[] = isOlderThan(info, 6, 2) ? [] : ["CLIENT PAUSE", "CLIENT UNPAUSE"];
  const findings = [
    ...(rights.REPLICAOF === "unverified" ? [unverifiedRights(server)] : []),
    ...denied(
      server,
      roleChange,
      "nodes cannot be promoted, demoted or fenced (SLAVEOF is denied too)",
      blocker,
    ),
    ...denied(server, pausing, "clients get READONLY errors during a switchover"),
    ...denied(server, ["CLIENT KILL"], "clients stay connected to the former primary"),
    ...denied(
      server,
      ["CLIENT LIST", "CLIENT SETNAME"],
      "a former leader's delayed REPLICAOF can undo a failover",
    ),
    ...denied(server, ["CONFIG GET", "CONFIG SET"], "masterauth and replica-read-only cannot be managed"),
    ...denied(server, ["CONFIG REWRITE"], "a restarted server returns to the role in its configuration file"),
  ];
  if (info.get("config_file") !== "") return findings;
  const withoutFile = advice(
    `CONFIG REWRITE has no configuration file to write on ${AFFECTED}: a restarted server returns to the role on its command line`,
    "Start Redis with a configuration file that it can write",
  );
  return [...findings, withoutFile];
}

function unverifiedRights(server: InspectedServer): CheckFinding {
  return advice(
    `The rights of user ${server.user} on ${AFFECTED} are not verified, because observing sends only read commands`,
    `They are verified when you adopt the Sentinels. To do it now, on Redis 7 or later, run ${grant(server, "+acl|dryrun")}`,
  );
}

/** One finding for the commands that an ACL forbids, and one for those that the server does not have. */
function denied(
  server: InspectedServer,
  commands: readonly ProbedCommand[],
  consequence: string,
  report = advice,
): CheckFinding[] {
  const { rights, user } = server;
  const forbidden = commands.filter((command) => rights[command] === "forbidden");
  const missing = commands.filter((command) => rights[command] === "missing");
  const keys = forbidden.includes("DUMP") || forbidden.includes("PTTL") ? " ~*" : "";
  const byAcl = report(
    `The ACL of user ${user} forbids ${forbidden.join(", ")} on ${AFFECTED}: ${consequence}`,
    `Run ${grant(server, forbidden.map(aclRule).join(" ") + keys)}`,
  );
  const byRename = report(
    `${missing.join(", ")} ${missing.length === 1 ? "is" : "are"} renamed or disabled on ${AFFECTED}: ${consequence}`,
    "Remove the rename-command line from the Redis configuration, and restrict the command with an ACL instead",
  );
  return [...(forbidden.length > 0 ? [byAcl] : []), ...(missing.length > 0 ? [byRename] : [])];
}

function checkReadOnly(server: InspectedServer): CheckFinding | [] {
  const { settings, info, rights } = server;
  const setting = settings["replica-read-only"];
  // INFO has this field on replicas only.
  const reported = info.get("slave_read_only");
  const hint = setEverywhere("replica-read-only yes");
  const canOverride = !isDenied(rights["CONFIG SET"]);
  if (setting === undefined && reported === undefined && !canOverride)
    return advice(
      `Cannot read or set replica-read-only on ${AFFECTED}. If it is "no", fencing does not stop writes`,
      `Run ${grant(server, "+config|get +config|set")}`,
    );
  if (setting !== "no" && reported !== "0") return [];
  if (!canOverride)
    return blocker(
      `replica-read-only is "no" on ${AFFECTED} and CONFIG SET is denied: fencing cannot stop writes, so two nodes could accept them`,
      rights["CONFIG SET"] === "missing"
        ? "Set `replica-read-only yes` in the configuration file of these nodes, and restart them one at a time. If one of them is the primary, switch over first"
        : `${hint}, or run ${grant(server, "+config|set")}`,
    );
  return warning(
    `replica-read-only is "no" on ${AFFECTED}. It is set to "yes" while a node is fenced, but writes sent to a replica are lost`,
    hint,
  );
}

function checkReplicationAuth(
  server: InspectedServer,
  servers: readonly InspectedServer[],
): CheckFinding | CheckFinding[] {
  const { replicationLogin: login, settings } = server;
  if (login.kind === "accepted") return [];
  if (login.kind === "rejected")
    return [...groupBy(login.rejections, ({ error }) => error).values()].map(([{ user, error }]) => {
      // Listing the peers of all nodes with this error gives one cause one item.
      const rejections = servers.flatMap(({ replicationLogin: each }) =>
        each.kind === "rejected" ? each.rejections : [],
      );
      const alike = rejections.filter((each) => each.error === error && each.user === user);
      const peers = [...new Set(alike.map(({ peer }) => peer))].sort().join(", ");
      return blocker(
        `The replication login of ${AFFECTED} is rejected by ${peers}, so replication cannot start: ${error}`,
        // Without a password, these rights would let any client copy the dataset.
        error.startsWith("NOPERM") && user !== null
          ? `On ${peers}, run \`ACL SETUSER ${user} ${REPLICATION_RULES}\`. ${SAVE_ACL}`
          : `Every node needs a user with ${REPLICATION_RULES}. ${SAVE_ACL}. Set masterauth and masteruser to that user on every node, the primary included ${SET_AND_SAVE}`,
      );
    });
  const message = `Cannot verify masterauth on ${AFFECTED}`;
  return Object.keys(settings).length === 0
    ? advice(
        `${message}, because CONFIG GET is denied`,
        `Make sure that it is set on every node, the primary included. To have it verified, run ${grant(server, "+config|get")}`,
      )
    : advice(
        `${message}, because a test login to another node did not complete`,
        "Check that the other nodes accept new connections (maxclients), and repeat this check",
      );
}

function checkAnnouncedAddress({ addr, settings, announcesOtherHost }: InspectedServer): CheckFinding | [] {
  const address = parseAddress(addr);
  if (address.kind !== "tcp") return [];
  const port = Number(settings["replica-announce-port"] ?? 0) || address.port;
  if (!announcesOtherHost && port === address.port) return [];
  const host = settings["replica-announce-ip"] || address.host;
  return warning(
    `${AFFECTED} announces itself as ${host}:${port}. After a failover, replicas and clients are sent to the configured address, so they must be able to reach it`,
    `Set replica-announce-ip ${address.host} and replica-announce-port ${address.port} ${SET_AND_SAVE}, or configure the node with the announced address`,
  );
}

function checkBackups(
  { name }: ClusterConfig,
  { backups, maxBackupBytes }: FailoverPolicy,
  servers: readonly InspectedServer[],
): ReadinessItem[] {
  const confirm = `a diverged node keeps its data unless you discard it with \`duckctl nodes resync ${name} ADDR\``;
  if (backups === 0) return [passed("backups", `Backups are turned off, so ${confirm}`)];
  const consequence = `no backup is possible, so ${confirm}`;
  return checkEach("backups", servers, "A diverged dataset can be backed up before a resync", (server) => {
    const functions = isOlderThan(server.info, 7, 0) ? [] : (["FUNCTION DUMP"] as const);
    const findings = denied(server, ["SCAN", "DUMP", "PTTL", "SELECT", ...functions], consequence);
    if (server.rights.DUMP === "unverified") findings.push(unverifiedRights(server));
    if (server.settings["replica-serve-stale-data"] === "no")
      findings.push(
        advice(
          `replica-serve-stale-data is "no" on ${AFFECTED}, which blocks reads from a fenced node: ${consequence}`,
          setEverywhere("replica-serve-stale-data yes"),
        ),
      );
    if ((numberOf(server.info, "used_memory_dataset") ?? 0) > maxBackupBytes)
      findings.push(
        advice(
          `The dataset in memory on ${AFFECTED} is larger than max_backup_size (${maxBackupBytes} bytes). If its backup exceeds that limit too, ${confirm}`,
          `Raise clusters.${name}.failover_policy.max_backup_size`,
        ),
      );
    return findings;
  });
}
