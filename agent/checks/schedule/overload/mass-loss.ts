import { isSilence } from "../../../../common/model/observation.js";
import type { ObservationReport } from "../../../../common/model/observation.js";

/** Hosts that stopped responding within this window count as one event. */
const WINDOW_MS = 10_000;
/** With fewer hosts, a mass loss is no evidence against the observer. */
const HOSTS_MIN = 4;
const LOST_SHARE = 1 / 2;

export type RemoteTarget = { readonly host: string; readonly zone: string | null };

type TargetState = RemoteTarget & { isSilent: boolean; sinceMs: number };

/**
 * Detects that more than half of the remote hosts stopped responding together, which points to a fault of the observer.
 * It counts hosts, because one dead host with many services is an ordinary failure. Refusals do not count, since they
 * prove connectivity. Nor does a loss confined to one of several known zones.
 */
export class MassLossDetector {
  readonly #targets = new Map<string, TargetState>();

  /** Replaces the targets, keyed by node key. Targets that remain keep their state. */
  setTargets(targets: ReadonlyMap<string, RemoteTarget>): void {
    for (const key of this.#targets.keys()) if (!targets.has(key)) this.#targets.delete(key);
    for (const [key, target] of targets) {
      const before = this.#targets.get(key) ?? { isSilent: false, sinceMs: -Infinity };
      this.#targets.set(key, { isSilent: before.isSilent, sinceMs: before.sinceMs, ...target });
    }
  }

  /** Records whether a node responds. Ignores local nodes, which are not targets. */
  onReport(key: string, { observation, takenAtMs }: ObservationReport): void {
    const target = this.#targets.get(key);
    if (target === undefined || observation.outcome === "inconclusive") return;
    const isSilent = isSilence(observation);
    if (isSilent && !target.isSilent) target.sinceMs = takenAtMs;
    target.isSilent = isSilent;
  }

  /** Describes the current mass loss, or returns null if there is none. */
  describeLoss(nowMs: number): string | null {
    const hosts = new Map<string, { readonly zone: string | null; readonly isLost: boolean }>();
    for (const { host, zone, isSilent, sinceMs } of this.#targets.values()) {
      const isLost = isSilent && nowMs - sinceMs < WINDOW_MS && hosts.get(host)?.isLost !== false;
      hosts.set(host, { zone, isLost });
    }
    const lost = [...hosts.values()].filter(({ isLost }) => isLost);
    if (hosts.size < HOSTS_MIN || lost.length <= hosts.size * LOST_SHARE) return null;
    if (countZones([...hosts.values()]) > 1 && countZones(lost) < 2) return null;
    return `${lost.length} of ${hosts.size} hosts stopped responding at the same time`;
  }
}

function countZones(hosts: readonly { readonly zone: string | null }[]): number {
  return new Set(hosts.flatMap(({ zone }) => (zone === null ? [] : [zone]))).size;
}
