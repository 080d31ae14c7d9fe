/** The readiness check of the servers' versions: any node can become the primary of the others. Pure. */
import { groupBy } from "../../../common/group-by.js";
import { andList } from "../../../common/text/name-list.js";
import type { InspectedServer } from "./inspect.js";
import { AFFECTED, advice, checkEach, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";
import { formatObstacle, isOlderThan, versionText } from "./server-version.js";

export function checkVersions(servers: readonly InspectedServer[]): ReadinessItem[] {
  const versions = [...new Set(servers.map(({ info }) => versionText(info)))];
  const okMessage =
    versions.length === 1
      ? `Every node runs ${versions[0]}`
      : `The nodes run ${andList(versions)}, which can sync from each other`;
  return checkEach("version", servers, okMessage, (server) => [
    ...checkPausing(server),
    ...checkFormats(server, servers),
  ]);
}

function checkPausing({ info }: InspectedServer): CheckFinding[] {
  if (!isOlderThan(info, 6, 2)) return [];
  return [
    advice(
      `${versionText(info)} on ${AFFECTED} cannot pause writes, so clients get READONLY errors during a switchover`,
      "Upgrade to Redis 6.2 or later",
    ),
  ];
}

/** One finding for each version from which `server` could not complete a full sync. */
function checkFormats(server: InspectedServer, servers: readonly InspectedServer[]): CheckFinding[] {
  const current = servers.find(({ info }) => info.get("role") === "master");
  return [...groupBy(servers, ({ info }) => versionText(info))].flatMap(([version, sources]) => {
    const primary = sources.find(({ info }) => info.get("role") === "master");
    const obstacle = formatObstacle(primary ?? sources[0], server);
    if (obstacle === null) return [];
    const { isCertain, reason } = obstacle;
    const subject = `${versionText(server.info)} on ${AFFECTED}`;
    // Redis and Valkey may be unable to load each other's data. Then only the primary's version keeps it.
    const isDeadEnd = current !== undefined && formatObstacle(current, sources[0])?.isCertain === true;
    const hint = `Run ${isDeadEnd ? versionText(current.info) : version} on every node. See docs/how-to/redis-upgrade.md`;
    const outcome = `${isCertain ? "would" : "may"} fail its next full sync`;
    if (primary === undefined) {
      // An operator excludes a newer server from failovers with replica-priority 0.
      const isPromotable = sources.some(({ info }) => info.get("slave_priority") !== "0");
      const source = `${andList(sources.map(({ addr }) => addr))} (${version})`;
      const report = isCertain && isPromotable ? warning : advice;
      return report(`After a failover to ${source}, ${subject} ${outcome}: ${reason}`, hint);
    }
    const isFailing = isCertain && server.info.get("master_link_status") === "down";
    return (isCertain ? warning : advice)(
      `${subject} ${isFailing ? "cannot sync" : outcome} from the primary ${primary.addr} (${version}): ${reason}`,
      hint,
    );
  });
}
