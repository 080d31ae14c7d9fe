import { isRunning } from "../../common/daemon/processes.js";
import type { ProcessId } from "../../common/daemon/processes.js";
import type { ReloadConfig } from "../../common/config/model.js";
import type { Sight } from "./driver.js";
import type { ApplierMemory } from "./memory.js";
import { masterInPidFile } from "./process-table.js";

/** HAProxy passes its stats socket on from worker to worker, so one that was removed stays away over reloads. */
export const SOCKET_REMEDY = "restart HAProxy (a reload does not recreate the stats socket)";

/**
 * HAProxy's socket is gone and there is no other to ask over. It may run all the same: then files and
 * reloads go on, and its processes are the proof instead of its answers.
 */
export type Blind = {
  readonly problem: string;
  /** HAProxy's master, which runs; null when that is not known. */
  readonly master: ProcessId | null;
};

/** Null while HAProxy answers, and where it was never to be asked. */
export async function blindnessOf(
  sight: Sight,
  reload: ReloadConfig,
  memory: ApplierMemory,
): Promise<Blind | null> {
  if (sight.kind === "seen" || sight.why !== "socketGone") return null;
  const known =
    reload.kind === "pidFile" ? await masterInPidFile(reload.path) : (memory.loaded?.master ?? null);
  return { problem: sight.problem, master: known !== null && isRunning(known) ? known : null };
}

/** HAProxy runs as it should; what an operator should mend all the same. */
export function blindWarning({ problem }: Blind): string {
  return `${problem}; HAProxy is running, but every change needs a reload until you ${SOCKET_REMEDY}`;
}

export function unprovenError({ problem }: Blind): string {
  return `${problem}; the reload was requested but cannot be verified; if HAProxy is running, ${SOCKET_REMEDY}`;
}
