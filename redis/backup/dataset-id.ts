import type { ServerStatus } from "../status.js";

/** Identifies the dataset of a fenced server: it changes with a restart, a promotion or a sync. */
export function datasetId({ runId, replicationId, offset }: ServerStatus): string {
  return `${runId}/${replicationId}/${offset}`;
}
