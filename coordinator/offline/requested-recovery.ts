/** Quorum recovery in a container, where no command can run while the coordinator is stopped. */
import { join } from "node:path";
import type { Clock } from "../../common/async/clock.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import type { Logger } from "../../common/logging/logger.js";
import { createAtomically, realDisk } from "../log/storage/disk.js";
import { raftAddressOf } from "../members/open-log.js";
import { forceNewTier, readSurvivors } from "./recover-quorum.js";
import type { Survivor } from "./recover-quorum.js";

const REQUEST_FILE = "recovery.requested";

/** @throws ClusterduckError DISK_FULL, DISK_FAILED. */
export async function requestRecovery(survivor: Survivor): Promise<void> {
  const text = new TextEncoder().encode(requestText(survivor));
  await createAtomically(realDisk, join(survivor.directory, REQUEST_FILE), (file) => file.write(text, 0));
}

/**
 * Carries out a request, unless the log has grown since. Every new leader appends an entry, so a request cannot split
 * coordinators that have regained their quorum. @throws ClusterduckError as `forceNewTier`.
 */
export async function recoverIfRequested(
  config: CoordinatorConfig,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<void> {
  const { dataDir } = config;
  // Opening the log reports an unusable directory in more detail.
  const files = await realDisk.list(dataDir).catch((): readonly string[] => []);
  if (!files.includes(REQUEST_FILE)) return;
  const path = join(dataDir, REQUEST_FILE);
  const requested = new TextDecoder().decode(await realDisk.read(path));
  const [survivor] = await readSurvivors([dataDir]);
  if (survivor !== undefined && requested === requestText(survivor)) {
    const { lost } = await forceNewTier(survivor, { address: raftAddressOf(config), clock, logger });
    logger.warn("tier.quorum_recovered", { lost });
  } else {
    const message = "The log has changed since recover-quorum was run, so the request is discarded";
    logger.warn("tier.recovery_discarded", { message });
  }
  await realDisk.remove(path);
  await realDisk.syncDirectory(dataDir);
}

function requestText({ clusterId, last }: Survivor): string {
  return `${JSON.stringify({ clusterId, index: last.index, term: last.term })}\n`;
}
