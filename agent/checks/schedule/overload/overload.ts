import { ABSTAIN_LEVEL } from "../../../../common/model/assignment.js";
import type { ObserverOverload } from "../../../../common/model/assignment.js";

/** The highest level that load alone can cause. It extends timeouts fourfold, which covers any local delay. */
const BUSY_LEVEL_MAX = 3;

/** The inputs of observer overload detection, sampled about once per second. */
export type OverloadSignals = {
  readonly loopDelayP99Ms: number;
  /** The delay comes from stalls that are too short and too few to matter. See `RecentStalls`. */
  readonly areStallsBrief?: boolean;
  /** "some avg10" of the kernel's CPU pressure in percent, or -1 if unavailable. */
  readonly cpuPressure: number;
  /** Round-trip time of the loopback canary. Infinity if the echo was lost, null without a measurement. */
  readonly canaryMs: number | null;
  /** Describes a simultaneous loss of most remote hosts, if there is one. */
  readonly massLoss: string | null;
};

export type OverloadRules = {
  readonly loopDelayMs: number;
  readonly canaryMs: number;
  /** A percentage. Counts only with a loop delay above `pressedLoopDelayMs`: a busy host may still run us on time. */
  readonly cpuPressure: number;
  readonly pressedLoopDelayMs: number;
};
export const OVERLOAD_DEFAULTS: OverloadRules = {
  loopDelayMs: 50,
  canaryMs: 250,
  cpuPressure: 60,
  pressedLoopDelayMs: 35,
};

export const NO_OVERLOAD: ObserverOverload = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: -1 };

/**
 * Raises the overload level by one while there are signs of overload, and otherwise lowers it by one. This is
 * Lifeguard's local health multiplier (Dadgar, Phillips, Currey, 2018), driven by local signals instead of missed acks.
 * Longer timeouts cannot help if the network seems lost, so that sets ABSTAIN_LEVEL immediately.
 */
export function nextOverload(
  previous: ObserverOverload,
  signals: OverloadSignals,
  rules = OVERLOAD_DEFAULTS,
): ObserverOverload {
  const networkLoss =
    signals.canaryMs === Infinity ? "the loopback self-test got no response" : signals.massLoss;
  const causes = [...busyCauses(signals, rules), ...(networkLoss === null ? [] : [networkLoss])];
  const busyLevel =
    causes.length > 0 ? Math.min(BUSY_LEVEL_MAX, previous.level + 1) : Math.max(0, previous.level - 1);
  const level = networkLoss === null ? busyLevel : ABSTAIN_LEVEL;
  const cause = causes.length > 0 ? causes.join("; ") : level > 0 ? previous.cause : "";
  return { level, cause, loopDelayP99Ms: signals.loopDelayP99Ms, cpuPressure: signals.cpuPressure };
}

function busyCauses(signals: OverloadSignals, rules: OverloadRules): readonly string[] {
  const { loopDelayP99Ms, cpuPressure, canaryMs } = signals;
  const causes: string[] = [];
  const hasCpuPressure = cpuPressure > rules.cpuPressure && loopDelayP99Ms > rules.pressedLoopDelayMs;
  if (hasCpuPressure) causes.push(`CPU pressure ${Math.round(cpuPressure)}%`);
  if (hasCpuPressure || (loopDelayP99Ms > rules.loopDelayMs && signals.areStallsBrief !== true))
    causes.push(`event loop delay ${Math.round(loopDelayP99Ms)} ms`);
  if (canaryMs !== null && canaryMs !== Infinity && canaryMs > rules.canaryMs)
    causes.push(`the loopback self-test took ${Math.round(canaryMs)} ms`);
  return causes;
}
