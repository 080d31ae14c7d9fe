import type { FenceRecord } from "./model.js";
import type { StateView } from "../model.js";
import { primaryRecord } from "./primary.js";

/** The reported fence that keeps a cluster's committed primary from accepting writes, if there is one. */
export function openFenceOf(state: Pick<StateView, "failovers">, cluster: string): FenceRecord | undefined {
  return primaryRecord(state, cluster)?.fences?.find(isOpenFence);
}

export function isOpenFence({ isPrimary, untilMs }: FenceRecord): boolean {
  return isPrimary && untilMs === undefined;
}
