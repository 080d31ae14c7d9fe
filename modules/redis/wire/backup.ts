import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { BackupState, BackupUpdate, DatasetOrder } from "../../../common/model/redis/backup.js";
import { fromNodeRef, fromUint64, invalidMessage, toUint64 } from "../../../common/wire/values.js";

/** Linux's limit for a path. Paths are committed to the log, and messages are shown in the status. */
const TEXT_CHARS_MAX = 4_096;

export function encodeBackupOrder(dataset: DatasetOrder): Init<typeof pb.BackupOrderSchema> {
  const { comparison, fileBytesMax, ...order } = dataset;
  return {
    ...order,
    fileBytesMax: toUint64(fileBytesMax),
    primary: comparison?.primary ?? "",
    primaryRunId: comparison?.runId ?? "",
    discardBytesMax: toUint64(comparison?.discardBytesMax ?? 0),
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeBackupOrder(wire: pb.BackupOrder): DatasetOrder {
  const { id, datasetId, filesMax, primary, primaryRunId: runId } = wire;
  const discardBytesMax = fromUint64(wire.discardBytesMax, "a backup's discard limit");
  return {
    id,
    node: fromNodeRef(wire.node),
    datasetId,
    kind: wire.kind === "precaution" ? "precaution" : "diverged",
    filesMax,
    fileBytesMax: fromUint64(wire.fileBytesMax, "a backup's size limit"),
    comparison: primary === "" ? null : { primary, runId, discardBytesMax },
  };
}

export function encodeBackupReport({ id, state }: BackupUpdate): Init<typeof pb.BackupReportSchema> {
  const { keys, bytes, ...texts } = { keys: 0, bytes: 0, ...state };
  return { id, ...texts, keys: toUint64(keys), bytes: toUint64(bytes) };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeBackupReport(wire: pb.BackupReport): BackupUpdate {
  return { id: wire.id, state: decodeState(wire) };
}

function decodeState({ phase, path, message, ...wire }: pb.BackupReport): BackupState {
  const bytes = fromUint64(wire.bytes, "a backup's size");
  const keys = fromUint64(wire.keys, "a backup's key count");
  switch (phase) {
    case "saved":
      if (path === "" || path.length > TEXT_CHARS_MAX)
        throw invalidMessage(
          `a backup's path has ${path.length} characters, expected 1 to ${TEXT_CHARS_MAX}`,
        );
      return { phase, path, bytes };
    case "unneeded":
      return { phase, bytes };
    case "failed":
      return { phase, message: message.slice(0, TEXT_CHARS_MAX) };
    default:
      // A newer agent may have more phases.
      return { phase: phase === "queued" || phase === "comparing" ? phase : "saving", keys, bytes };
  }
}
