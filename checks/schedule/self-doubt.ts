import { ABSTAIN_LEVEL } from "../../common/model/assignment.js";
import type { ObserverOverload } from "../schedule.js";

/** However busy we are: four timeouts without a byte are no longer our own lateness. */
const BUSY_MAX = 3;

/** Signs taken about once a second. */
export type DoubtSigns = {
  readonly loopDelayP99Ms: number;
  /** "some avg10" of the kernel's CPU pressure in percent; -1 where the kernel does not tell. */
  readonly cpuPressure: number;
  /** Round trip over our own loopback connection; Infinity: it did not come back; null: there is no canary. */
  readonly canaryMs: number | null;
  /** Words for many targets lost at once; null: no such loss. */
  readonly massLoss: string | null;
};

export type SelfDoubtRules = {
  readonly loopDelayMs: number;
  readonly canaryMs: number;
  /**
   * CPU pressure counts only together with a loop that is late by `pressedLoopDelayMs`: a busy host whose
   * scheduler still serves us on time does not spoil what we see.
   */
  readonly cpuPressure: number;
  readonly pressedLoopDelayMs: number;
};
export const SELF_DOUBT_DEFAULTS: SelfDoubtRules = {
  loopDelayMs: 50,
  canaryMs: 250,
  cpuPressure: 60,
  pressedLoopDelayMs: 35,
};

export const NO_DOUBT: ObserverOverload = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: -1 };

/**
 * One step up while we are late, one step down while nothing speaks against us: the local health multiplier
 * of Lifeguard (Dadgar, Phillips, Currey, 2018), fed by what we see of ourselves instead of missed acks.
 * Where we may hear nobody at all, patience does not help: that is the highest level at once.
 */
export function stepSelfDoubt(
  doubt: ObserverOverload,
  signs: DoubtSigns,
  rules = SELF_DOUBT_DEFAULTS,
): ObserverOverload {
  const deaf = signs.canaryMs === Infinity ? "the loopback self-test got no response" : signs.massLoss;
  const causes = [...busyCauses(signs, rules), ...(deaf === null ? [] : [deaf])];
  const busyLevel = causes.length > 0 ? Math.min(BUSY_MAX, doubt.level + 1) : Math.max(0, doubt.level - 1);
  const level = deaf === null ? busyLevel : ABSTAIN_LEVEL;
  const cause = causes.length > 0 ? causes.join("; ") : level > 0 ? doubt.cause : "";
  return { level, cause, loopDelayP99Ms: signs.loopDelayP99Ms, cpuPressure: signs.cpuPressure };
}

function busyCauses(signs: DoubtSigns, rules: SelfDoubtRules): readonly string[] {
  const { loopDelayP99Ms, cpuPressure, canaryMs } = signs;
  const causes: string[] = [];
  const isPressed = cpuPressure > rules.cpuPressure && loopDelayP99Ms > rules.pressedLoopDelayMs;
  if (isPressed) causes.push(`CPU pressure ${Math.round(cpuPressure)}%`);
  if (isPressed || loopDelayP99Ms > rules.loopDelayMs)
    causes.push(`event loop delay ${Math.round(loopDelayP99Ms)} ms`);
  if (canaryMs !== null && canaryMs !== Infinity && canaryMs > rules.canaryMs)
    causes.push(`the loopback self-test took ${Math.round(canaryMs)} ms`);
  return causes;
}
