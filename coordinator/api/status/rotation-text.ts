import { assertNever } from "../../../common/errors.js";
import type { ReadObjection } from "../../../common/model/node.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { returnAtMs } from "../../state/nodes/damping.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig } from "../../state/state.js";
import type { ControlContext } from "../context.js";

const OBJECTION_TEXTS: Readonly<Record<ReadObjection, string>> = {
  unsynced: "it gets no reads until it has completed a sync from the primary",
  syncing: "it gets no reads during a full sync",
  loading: "it gets no reads while it loads its dataset",
  unrelated: "it gets no reads, because its data does not come from the cluster's primary",
  stale: "it gets no reads, because it does not receive the primary's writes",
};

/** Explains why a node is in or out of rotation. Empty if its state is explanation enough. */
export function rotationReasonText(
  node: NodeRecord,
  { replica, clock }: Pick<ControlContext, "replica" | "clock">,
): string {
  const { place, rule } = node.rotation;
  switch (rule) {
    case "state":
      if (node.leavesAtMs !== undefined && place === "in")
        return `it was replaced, and serves until the new nodes can, at most until ${formatUtcTime(node.leavesAtMs, clock.wallMs())}`;
      if (node.symptom === "silent" && place === "in")
        return "it is the primary, which keeps its traffic until it is down or replaced";
      return node.state === "unknown"
        ? `its state is unknown, so it stays ${place === "in" ? "in" : "out of"} rotation`
        : "";
    case "certain":
      if (node.isStopped === true) return "its container is not running";
      if (node.symptom === "foreign") return "another Redis process responds at its address";
      return "its failure is conclusive (process exited or connections refused)";
    case "data":
      return OBJECTION_TEXTS[node.readObjection ?? "unsynced"];
    case "new":
      return "it has not passed its health checks yet";
    case "overlay":
      return node.overlay?.reason ?? "";
    case "standby":
      // A node that is down reports no role, so the reason for its standby is outdated.
      if (node.state === "down") return "";
      if (node.role === "replica" && node.readObjection !== undefined)
        return OBJECTION_TEXTS[node.readObjection];
      return (
        node.standby ||
        "it reports the primary role but is not the cluster's primary, so writes to it would be lost"
      );
    case "budget": {
      const share = clusterConfig(replica.state, node.cluster)?.policy.removalBudget ?? 0;
      return `too few healthy nodes remain for the removal budget of ${Math.round(share * 100)} %`;
    }
    case "pace":
      return "removals are rate-limited, and other nodes were just taken out";
    case "panic":
      return "the cluster is in panic mode, which uses failing nodes because too few are healthy";
    case "requests":
      return "it passes its health checks, but its requests fail";
    case "damping":
      // An absolute time, because the text may be read later.
      return `it is flapping; flap damping ends by ${formatUtcTime(returnAtMs(node.damping), clock.wallMs())}`;
    default:
      return assertNever(rule);
  }
}
