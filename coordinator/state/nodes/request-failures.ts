/** The committed evidence that a node fails real requests. */
import type { PolicyConfig } from "../../../common/config/schema/cluster.js";
import type { NodeRecord } from "../model.js";
import { heldStateOf } from "../state.js";

/** Whether real requests show that the node fails, so that it must get no traffic while another node works. */
export function failsRequests(node: NodeRecord, policy: PolicyConfig): boolean {
  const phase = node.requestFailures?.phase;
  if (phase === "down") return heldStateOf(node) === "down";
  return phase === "ejected" && policy.ejectsOutliers === true && node.role !== "primary";
}
