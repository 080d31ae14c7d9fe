/** The readiness check that exactly one system handles failover. Pure. */
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { Inspection } from "./inspect.js";
import { advice, blocker, passed, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";

export function checkSentinels(cluster: ClusterConfig, inspection: Inspection): ReadinessItem[] {
  const finding = findingOf(cluster, inspection);
  return finding === null ? [] : [{ ...finding, check: "sentinel", nodes: [] }];
}

function findingOf({ failover }: ClusterConfig, { sentinels, servers }: Inspection): CheckFinding | null {
  switch (sentinels.kind) {
    case "found": {
      const who = sentinels.address === null ? "A Sentinel" : `The Sentinel at ${sentinels.address}`;
      const hint = `duckctl sentinels adopt ${sentinels.address ?? "SENTINEL"}`;
      if (failover === "auto")
        return blocker(
          `${who} still manages these servers. Two systems that fail over can promote different replicas and lose writes`,
          `Set \`failover: observe\` to leave them to Sentinel, or take them over: ${hint}`,
        );
      return failover === undefined
        ? advice(`${who} manages these servers, and must stop before \`failover: auto\` is set`, hint)
        : passed("sentinel", `${who} handles failover now`);
    }
    case "none":
      if (failover !== "observe") return passed("sentinel", "No Sentinel monitors the nodes");
      return warning(
        "No Sentinel monitors these servers, and `failover: observe` does not replace a failed primary",
        "Check that the Sentinels run and can log in, or set `failover: auto`",
      );
    case "denied": {
      // Applications rarely subscribe on every server, but Sentinels always do.
      const isLikely =
        servers.length > 1 && servers.every(({ helloSubscribers }) => helloSubscribers === null);
      return (failover === "auto" && isLikely ? warning : advice)(
        "A Sentinel may manage these servers: they have subscribers, and the ACL forbids checking who they are",
        `ACL SETUSER ${servers[0]?.user} +subscribe &__sentinel__:hello`,
      );
    }
    case "unknown":
      return null;
  }
}
