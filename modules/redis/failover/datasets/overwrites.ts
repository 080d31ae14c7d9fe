/** Which datasets a sync may overwrite. Pure. */
import { divergedBytes } from "../../safety/history.js";
import { datasetId } from "../../../../common/redis/status.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import type { ClusterView, LiveServer } from "../view.js";

/** A backup is skipped only on proof that the primary has all that the server has, or all but `max_discard`. */
export function needsBackup(view: ClusterView, server: LiveServer): boolean {
  const { evidence, policy, primary } = view;
  const { addr, status, abortedId, agent } = server;
  const entry = evidence?.replicas[addr];
  if (status.keys === 0 || mayOverwrite(view, server) || entry?.releasedId === status.replicationId)
    return false;
  const bytes = divergedBytes(evidence, status);
  // Offsets alone never justify replacing data by nothing, or by a dataset on which replicated writes have failed.
  const isPrimarySound = primary?.status?.keys !== 0 && primary?.status?.hasFailedWrites !== true;
  if (bytes !== null && isPrimarySound) return bytes > policy.maxDiscardBytes;
  // A replica of this primary process holds nothing else, even if a restart has erased its offset. Only its
  // agent can confirm that the restarted process is that replica.
  const isUnreported = (agent?.runId ?? status.runId) !== status.runId && entry?.runId !== status.runId;
  return entry === undefined || abortedId !== undefined || isUnreported;
}

/** Whether the server's present dataset has a backup, or this leader has allowed the current primary to overwrite it. */
export function mayOverwrite(view: ClusterView, server: LiveServer): boolean {
  return hasBackup(view, server) || server.attempts.allowedOverwrite === overwriteId(view, server.status);
}

export function hasBackup({ record }: ClusterView, { status, attempts }: LiveServer): boolean {
  const id = datasetId(status);
  // Replicas at one offset need only one backup between them.
  const isSaved = record?.backups?.some(
    ({ datasetId: saved, keys }) =>
      saved === id || (saved?.endsWith(datasetId({ ...status, runId: "" })) === true && keys === status.keys),
  );
  return isSaved === true || attempts.savedDataset === id;
}

/** Names a dataset together with the primary that may overwrite it. The next primary may lack writes that this one has. */
export function overwriteId({ evidence }: ClusterView, status: ServerStatus): string {
  return `${datasetId(status)} by ${evidence?.runId}/${evidence?.history[0]?.id}`;
}
