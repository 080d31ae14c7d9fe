import type { Clock } from "../../../common/async/clock.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import type { ApplyOutcome, Bundle } from "../applier.js";
import type { DesiredFile } from "./desired-file.js";
import type { ProxyDriver, RuntimeStatus, SocketOutage } from "./driver.js";
import { pathsOf } from "./disk/managed-files.js";
import type { ManagedFiles } from "./disk/managed-files.js";
import type { ApplierState, ApplierStateStore } from "./applier-state.js";

/* Types and helpers shared by the two phases of an update: writing the file and reloading the proxy. */

export type AttemptResult = Pick<
  ApplyOutcome,
  "method" | "appliedGeneration" | "observedGeneration" | "error" | "warnings"
> & {
  /** The reload was skipped. If another update is waiting, its outcome stands for both. */
  readonly isUnfinished?: boolean;
};

export type ApplyTools = {
  readonly target: ProxyTargetConfig;
  readonly files: ManagedFiles;
  readonly store: ApplierStateStore;
  readonly proxy: ProxyDriver;
  readonly clock: Clock;
  /** Monotonic time of the last reload by this process. */
  readonly reloads: { lastMs: number | null };
  readonly hasNewer: () => boolean;
  /** Aborts when a newer, urgent bundle is waiting. */
  readonly preemption: AbortSignal;
};

export type ApplyJob = {
  readonly bundle: Bundle;
  readonly stored: ApplierState;
  readonly onDisk: string | null;
  readonly desired: Extract<DesiredFile, { kind: "composed" }>;
  readonly signal: AbortSignal;
};

/** The file may contain secrets, and a proxy reads it as root or through the group of its directory. */
export const NEW_FILE_MODE = 0o640;

/** Stores that the proxy has loaded the desired file, and which worker and master run it. */
export async function storeLoaded(
  tools: ApplyTools,
  job: ApplyJob,
  validated: string,
  status: RuntimeStatus,
  outage: SocketOutage | null = null,
): Promise<void> {
  const { stored, bundle, desired } = job;
  const loaded = {
    checksum: desired.checksum,
    structure: desired.parsed.structure,
    ...(await processesOf(tools, status, outage)),
  };
  const next = {
    ...stored,
    written: [...pathsOf(tools.target)],
    fencing: bundle.fencing,
    validated,
    loaded,
    adopted: adoptedOf(job),
  };
  if (JSON.stringify(next) !== JSON.stringify(stored)) await tools.store.save(next);
}

/** The value of `ApplierState.adopted` to store after this job. */
export function adoptedOf({ desired, stored }: ApplyJob): string[] | null {
  return desired.adopted === null ? stored.adopted : [...desired.adopted];
}

/** The worker and master to store with the loaded file. */
export async function processesOf(
  { proxy }: ApplyTools,
  status: RuntimeStatus,
  outage: SocketOutage | null,
): Promise<Pick<NonNullable<ApplierState["loaded"]>, "worker" | "master">> {
  if (status.kind === "unknown") return { worker: null, master: outage?.master ?? null };
  const { worker } = status.running;
  return { worker, master: (await proxy.processes?.masterToStore(worker)) ?? null };
}

export function appliedResult(
  bundle: Bundle,
  method: AttemptResult["method"],
  status: RuntimeStatus,
  isCurrent: boolean,
  warnings: readonly string[],
): AttemptResult {
  const observedGeneration = isCurrent && status.kind === "known" ? bundle.generation : "";
  const notes = status.kind === "known" && status.note !== "" ? [...warnings, status.note] : warnings;
  return { method, appliedGeneration: bundle.generation, observedGeneration, error: "", warnings: notes };
}

export function failedResult(
  method: AttemptResult["method"],
  appliedGeneration: string,
  error: string,
  warnings: readonly string[] = [],
): AttemptResult {
  return { method, appliedGeneration, observedGeneration: "", error, warnings };
}
