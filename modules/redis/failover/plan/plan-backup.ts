/** Decides how the dataset of a fenced server is protected before its resync. Pure. */
import type { DatasetComparison, DatasetOrder } from "../../../../common/model/redis/backup.js";
import { divergedBytes, hasEpoch } from "../../safety/history.js";
import { datasetId } from "../../../../common/redis/status.js";
import { ipRoutesOf } from "../../../../coordinator/state/failover/policy.js";
import { hasFreshReport } from "./primary-health.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer, ServerView } from "../view.js";

export function planBackup(view: ClusterView, server: LiveServer): Omit<DatasetOrder, "id"> {
  const { name, record, evidence, policy } = view;
  const { addr, status } = server;
  const isReplaced = addr !== record?.to && addr === record?.replaced;
  return {
    node: { cluster: name, addr },
    datasetId: datasetId(status),
    kind: isReplaced || divergedBytes(evidence, status) !== null ? "diverged" : "precaution",
    filesMax: backupLimitReason(view, server) === null ? policy.backups : 0,
    fileBytesMax: policy.maxBackupBytes,
    comparison: planComparison(view, server),
  };
}

/** Why no further file may be saved, or null. Pruning on a host must not displace a file of the same failover. */
export function backupLimitReason(view: ClusterView, server: ServerView): string | null {
  const {
    policy: { backups },
    record,
    servers,
  } = view;
  // Without a working agent, a backup may go to a coordinator or to any host.
  const hostOf = (each: ServerView): string | undefined =>
    hasFreshReport(view, each) ? each.agent?.agentId : undefined;
  const own = hostOf(server);
  const hosts = [
    ...(record?.backups ?? []).map(({ agent }) => agent),
    ...servers.filter(({ attempts }) => attempts.isBackingUp).map(hostOf),
  ];
  const countOn = (place: string | undefined): number =>
    hosts.filter((host) => (host ?? place) === place).length;
  if (Math.max(0, ...(own === undefined ? hosts : [own]).map(countOn)) < backups) return null;
  return `failover_policy.backups is ${backups}${backups === 0 ? "" : ", and this failover has reached that limit"}`;
}

/** Null if the offsets already show how much the server has diverged. */
export function planComparison(
  { primary, evidence, policy }: ClusterView,
  { status }: LiveServer,
): DatasetComparison | null {
  const history = evidence?.history ?? [];
  if (!isLive(primary) || hasEpoch(history, status.replicationId)) return null;
  // An offset that grew after a restart counts either expired keys, or writes that exceed max_discard.
  const discardBytesMax = divergedBytes(evidence, status) === null ? policy.maxDiscardBytes : 0;
  const addr = ipRoutesOf(policy, [primary.node])[primary.addr] ?? primary.addr;
  return { primary: addr, runId: primary.status.runId, discardBytesMax };
}
