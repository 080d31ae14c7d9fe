/** The readiness check of `wait_replicas`: which losses the cluster can survive at present. Pure. */
import { counted } from "../../../common/text/plural.js";
import type { Assessment } from "../failover/reports/assessment.js";
import type { Tolerance } from "../failover/datasets/confirmed-writes.js";
import { advice, blocker, passed } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";
import { REPAIR_HINT } from "./settings-checks.js";

export function toleranceChecks(
  cluster: string,
  { tolerance, missingProof }: Pick<Assessment, "tolerance" | "missingProof">,
): ReadinessItem[] {
  const check = "confirmed-writes";
  // Status has the leader's own report of the wait.
  if (missingProof != null)
    return [{ ...blocker(missingProof.message, missingProof.hint), isInStatus: false, check, nodes: [] }];
  return tolerance === undefined
    ? []
    : [{ ...findingOf(cluster, tolerance), check, nodes: tolerance.unreliable }];
}

function findingOf(cluster: string, tolerance: Tolerance): CheckFinding {
  const { waitReplicas, nodeCount, confirming, losses, unreliable, damaged, isPrimaryDurable } = tolerance;
  const wait = `WAIT ${waitReplicas}`;
  if (nodeCount <= waitReplicas)
    return blocker(
      `wait_replicas is ${waitReplicas}, which needs ${waitReplicas + 1} servers, but the cluster has ${nodeCount}`,
      `Lower wait_replicas, or add a server: duckctl nodes add ${cluster} ADDR`,
    );
  const unseen = unreliable.filter((addr) => !damaged.includes(addr));
  const cause =
    unseen.length > 0
      ? `${unseen.join(", ")} could hold confirmed writes that a failover cannot see`
      : damaged.length > 0
        ? `replicated writes have failed on ${damaged.join(", ")}`
        : "too few replicas have caught up";
  const hint =
    unseen.length === 0 && damaged.length > 0
      ? REPAIR_HINT
      : [
          `Bring back each missing node, or delete it from the cluster while the primary works: duckctl nodes remove ${cluster} ADDR`,
          "A replica that is not a node must stop replicating, or be added",
          "A server that has restarted counts again once it has caught up",
        ].join(". ");
  if (losses === 0)
    return blocker(
      `If the primary were lost now, failover ${damaged.length > 0 ? "could" : "would"} wait for it, because ${cause} (wait_replicas)`,
      hint,
    );
  if (confirming < waitReplicas)
    return blocker(
      `${wait} confirms no write now, because the primary has ${counted(confirming, "working replica")}`,
      `Start or repair the replicas. For their state: duckctl nodes list ${cluster}`,
    );
  const survives = `Failover keeps every write that ${wait} confirmed if ${losses === 1 ? "the primary alone is" : `any ${losses} servers are`} lost${isPrimaryDurable ? ", or if all servers restart" : ""}. Otherwise it waits`;
  return unreliable.length === 0
    ? passed("confirmed-writes", survives)
    : advice(`${survives}, because ${cause}`, hint);
}
