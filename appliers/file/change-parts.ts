import type { Clock } from "../../common/async/clock.js";
import type { ProxyTargetConfig } from "../../common/config/model.js";
import type { ApplyOutcome, Bundle } from "../applier.js";
import type { Desired } from "./desired.js";
import type { ProxyDriver, Sight, SocketOutage } from "./driver.js";
import type { ManagedFiles } from "./managed-files.js";
import type { ApplierMemory, MemoryStore } from "./memory.js";

/* What writing the file and loading it share: what they work with, what they remember and what they answer. */

export type Result = Pick<
  ApplyOutcome,
  "method" | "appliedGeneration" | "observedGeneration" | "error" | "warnings"
>;

export type ChangeTools = {
  readonly target: ProxyTargetConfig;
  readonly files: ManagedFiles;
  readonly store: MemoryStore;
  readonly proxy: ProxyDriver;
  readonly clock: Clock;
  /** When this process last reloaded, monotonic milliseconds. */
  readonly reloads: { lastMs: number | null };
  readonly hasNewer: () => boolean;
  /** Aborts when a newer bundle has a new primary. */
  readonly preemption: AbortSignal;
};

export type Change = {
  readonly bundle: Bundle;
  readonly memory: ApplierMemory;
  readonly onDisk: string | null;
  readonly desired: Extract<Desired, { kind: "composed" }>;
  readonly signal: AbortSignal;
};

/** The file may contain secrets, and a proxy reads it as root or through the group of its directory. */
export const NEW_FILE_MODE = 0o640;

/** Keeps that the proxy took this content, and from whom we know. */
export async function remember(
  tools: ChangeTools,
  change: Change,
  validated: string,
  sight: Sight,
  outage: SocketOutage | null = null,
): Promise<void> {
  const { memory, bundle, desired } = change;
  const loaded = {
    checksum: desired.checksum,
    structure: desired.facts.structure,
    ...(await processesOf(tools, sight, outage)),
  };
  const next = { ...memory, fencing: bundle.fencing, validated, loaded, adopted: adoptedOf(change) };
  if (JSON.stringify(next) !== JSON.stringify(memory)) await tools.store.save(next);
}

export function adoptedOf({ desired, memory }: Change): string[] | null {
  return desired.adopted === null ? memory.adopted : [...desired.adopted];
}

/** The worker and master to store with the loaded file. */
export async function processesOf(
  { proxy }: ChangeTools,
  sight: Sight,
  outage: SocketOutage | null,
): Promise<Pick<NonNullable<ApplierMemory["loaded"]>, "worker" | "master">> {
  if (sight.kind === "unseen") return { worker: null, master: outage?.master ?? null };
  const { worker } = sight.running;
  return { worker, master: (await proxy.processes?.masterToStore(worker)) ?? null };
}

export function done(
  bundle: Bundle,
  method: Result["method"],
  sight: Sight,
  isCurrent: boolean,
  warnings: readonly string[],
): Result {
  const observedGeneration = isCurrent && sight.kind === "seen" ? bundle.generation : "";
  const notes = sight.kind === "seen" && sight.note !== "" ? [...warnings, sight.note] : warnings;
  return { method, appliedGeneration: bundle.generation, observedGeneration, error: "", warnings: notes };
}

export function nothing(error: string): Result {
  return { method: "refused", appliedGeneration: "", observedGeneration: "", error, warnings: [] };
}
