import { isDeepStrictEqual } from "node:util";
import type { CheckConfig } from "../../common/config/model.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ScheduledNode } from "../schedule.js";
import type { WatchTarget } from "./watch.js";

/** Identifies one check of one node. None of the parts can contain a line break. */
export function watchKey(
  target: { readonly node: NodeRef; readonly epoch: number },
  check: CheckConfig,
): string {
  return `${target.node.cluster}\n${target.node.addr}\n${target.epoch}\n${check.id}`;
}

/** Whether a watch can keep its check and connections under the new configuration. */
export function isSameCheck(target: WatchTarget, node: ScheduledNode, check: CheckConfig): boolean {
  const { config } = target;
  if (target.clusterType !== node.clusterType) return false;
  if (config === check) return true;
  return (
    config.type === check.type &&
    config.timeoutMs === check.timeoutMs &&
    isDeepStrictEqual(config.options, check.options)
  );
}
