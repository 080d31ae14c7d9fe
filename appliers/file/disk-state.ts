import { markerOf } from "../../common/model/generation.js";
import type { Sight } from "./driver.js";
import type { ApplierMemory } from "./memory.js";

/**
 * Which structure the running worker has loaded; null when nobody can tell. The proofs, the strongest first: we saw
 * this very worker load it; its generation marker is the file's; it began after the file was written; or the file is
 * unchanged since we last saw it loaded, so whoever started this worker started it with the same file.
 */
export function runningStructure(
  running: Extract<Sight, { kind: "seen" }>["running"],
  known: {
    readonly memory: ApplierMemory;
    readonly owned: "all" | "markers";
    /** The file on disk; null: none. */
    readonly disk: {
      readonly checksum: string;
      readonly structure: string;
      readonly generation: string;
    } | null;
  },
): string | null {
  const { memory, owned, disk } = known;
  const { loaded } = memory;
  if (loaded !== null && loaded.worker !== null && loaded.worker === running.worker) return loaded.structure;
  if (disk === null) return null;
  if (owned === "all" && running.marker !== null)
    return running.marker !== "" && running.marker === markerOf(disk.generation) ? disk.structure : null;
  if (running.isYoungerThanFile) return disk.structure;
  return loaded !== null && loaded.checksum === disk.checksum ? loaded.structure : null;
}
