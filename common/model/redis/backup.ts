import type { NodeRef } from "../node.js";

/** Asks a host to make sure that the resync of a fenced Redis server destroys no data. */
export type DatasetOrder = {
  /** Identifies one attempt. The leader repeats the order until the attempt has ended. */
  readonly id: string;
  readonly node: NodeRef;
  /** The attempt fails unless the server holds this dataset from start to end. */
  readonly datasetId: string;
  /** Each kind is pruned separately, so that routine restarts do not displace a backup of lost writes. */
  readonly kind: "diverged" | "precaution";
  /** How many files of this kind the host keeps for the cluster. With 0, the dataset is only compared. */
  readonly filesMax: number;
  readonly fileBytesMax: number;
  /** Null if the server is known to hold more than may be discarded. */
  readonly comparison: DatasetComparison | null;
};

/** No file is needed if the keys that differ from this primary process take at most `discardBytesMax`. */
export type DatasetComparison = {
  readonly primary: string;
  readonly runId: string;
  readonly discardBytesMax: number;
};

/** `keys` have been read, and `bytes` written. */
export type BackupProgress = {
  readonly phase: "queued" | "comparing" | "saving";
  readonly keys: number;
  readonly bytes: number;
};

export type BackupOutcome =
  /** The file is durable. */
  | { readonly phase: "saved"; readonly path: string; readonly bytes: number }
  /** The primary lacks at most `bytes` of the dataset, which the order allows. */
  | { readonly phase: "unneeded"; readonly bytes: number }
  | { readonly phase: "failed"; readonly message: string };

export type BackupState = BackupProgress | BackupOutcome;

export type BackupUpdate = { readonly id: string; readonly state: BackupState };

export function isBackupRunning(state: BackupState): state is BackupProgress {
  return state.phase === "queued" || state.phase === "comparing" || state.phase === "saving";
}
