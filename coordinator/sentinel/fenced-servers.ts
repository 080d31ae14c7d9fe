/** Which servers are withheld from Sentinel clients. A fenced server responds to reads, so its checks may pass. */
import type { Instance, MasterGroup } from "../../sentinel/known-clusters.js";
import { currentPrimary, openFenceOf, primaryRecord } from "../state/failover/primary.js";
import type { StateView } from "../state/model.js";
import { clusterConfig } from "../state/state.js";
import type { ServerReport } from "./server-reports.js";

/** Servers are checked at different times, so a primary's last reply may seem slightly later than a detachment. */
const STALE_AFTER_MS = 2_000;

type State = Pick<StateView, "config" | "nodes" | "failovers">;

/** A new primary was often detached just before, and its last check may still show that. `last` is the previous result. */
export function isPrimaryFenced(
  state: State,
  cluster: string,
  report: ServerReport | undefined,
  last: MasterGroup | undefined,
): boolean {
  if (report?.detachedAtMs === undefined) return false;
  const record = primaryRecord(state, cluster);
  const wasSeenPromoted =
    last?.epoch === Number(record?.id ?? 0) &&
    (last.primary.isFenced ?? last.primary.info?.isPrimary) === true;
  return (
    wasSeenPromoted ||
    currentPrimary(state, cluster)?.isServing !== true ||
    openFenceOf(state, cluster) !== undefined
  );
}

/**
 * A detached replica is as current as any other until a primary accepts writes without it, so it serves reads during an
 * outage, as with Sentinel. A replaced primary is stale from the start.
 */
export function isReplicaFenced(
  state: State,
  { cluster, addr }: { readonly cluster: string; readonly addr: string },
  { own, primary }: Readonly<Record<"own" | "primary", ServerReport | undefined>>,
  last: Instance | undefined,
): boolean {
  if (own === undefined || (own.detachedAtMs === undefined && !own.info.isPrimary)) return false;
  const record = primaryRecord(state, cluster);
  const isReplaced =
    record?.from === null && record.replaced === addr && record.replication?.replicas[addr] === undefined;
  if (isReplaced && clusterConfig(state, cluster)?.failover === "auto") return true;
  if (own.detachedAtMs === undefined) return false;
  const writableAtMs = primary?.info.isPrimary === true ? primary.progress.repliedAtMs : -Infinity;
  return last?.isFenced === true || writableAtMs - own.detachedAtMs >= STALE_AFTER_MS;
}
