import type { DatasetOrder } from "../../common/model/redis/backup.js";

export function aBackupOrder(addr: string, changes: Partial<DatasetOrder> = {}): DatasetOrder {
  const node = { cluster: "cache", addr };
  return {
    id: addr,
    node,
    datasetId: "dataset",
    kind: "diverged",
    filesMax: 3,
    fileBytesMax: 2 ** 31,
    comparison: null,
    ...changes,
  };
}
