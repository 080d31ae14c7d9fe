/* What the file on disk contains, and whether the running proxy has loaded it. */
import { generationOf, markerOf } from "../../../../common/model/generation.js";
import { checksumOf } from "../desired-file.js";
import type { ParsedProxyConfig, ProxyDriver, RuntimeStatus } from "../driver.js";
import { manualEditError, findBlocks } from "./marker-block.js";
import type { ApplierState } from "../applier-state.js";

export type DiskState = ParsedProxyConfig & {
  readonly owned: "all" | "markers";
  readonly checksum: string;
  /** The generation of the content. In marker mode, empty unless all blocks are intact and of one generation. */
  readonly generation: string;
  /** Why a marker block is broken; empty if none is. */
  readonly error: string;
};

export function parseDiskState(
  text: string,
  owned: DiskState["owned"],
  stored: ApplierState,
  proxy: ProxyDriver,
): DiskState {
  const version =
    owned === "all"
      ? { generation: generationOf(proxy.asRendered(text)), error: "" }
      : generationOfBlocks(text, stored);
  return { ...proxy.read(text, owned), ...version, owned, checksum: checksumOf(text) };
}

function generationOfBlocks(
  text: string,
  { adopted }: ApplierState,
): Pick<DiskState, "generation" | "error"> {
  const search = findBlocks(text);
  if (search.kind === "broken") return { generation: "", error: search.problem };
  const generations = new Set<string>();
  for (const block of search.blocks) {
    const edit = manualEditError(block, adopted);
    if (edit !== null) return { generation: "", error: edit };
    generations.add(block.header?.generation ?? "");
  }
  const [generation = ""] = generations;
  return { generation: generations.size === 1 ? generation : "", error: "" };
}

/** Whether the proxy runs `structure` with the wanted servers, so that it needs no reload. `disk` is null without a file. */
export function isRunningStructure(
  structure: string,
  status: RuntimeStatus,
  { loaded }: ApplierState,
  disk: DiskState | null,
): boolean {
  if (status.kind === "unknown" || !status.isMatched) return false;
  const { worker, marker, isNewerThanFile } = status.running;
  // The evidence, strongest first. This applier saw the same worker load a file:
  if (loaded !== null && loaded.worker !== null && loaded.worker === worker)
    return loaded.structure === structure;
  if (disk === null) return false;
  // The worker reports the generation that it loaded:
  if (disk.owned === "all" && marker !== null)
    return marker === markerOf(disk.generation) && disk.structure === structure;
  // The worker started after the file was written:
  if (isNewerThanFile) return disk.structure === structure;
  // The file is unchanged since an earlier worker loaded it:
  return loaded?.checksum === disk.checksum && loaded.structure === structure;
}
