import type { Observation, CheckReason } from "../../../common/model/observation.js";

/** Consecutive failed probes that degrade a node. More than one, as packet loss hits new connections hardest. */
const FAILURES_TO_DEGRADE = 3;

/**
 * A fresh probe repeats an HTTP check on a new connection while the persistent one still works. It detects a full
 * backlog, a client limit or a closed listener.
 */
export type FreshProbeState = {
  /** How many times the check has run since the last probe. */
  readonly runs: number;
  readonly isInFlight: boolean;
  readonly failures: number;
  readonly lastFailure: { readonly reason: CheckReason; readonly detail: string } | null;
};

export type FreshProbeResult =
  | { readonly kind: "nothing" }
  | { readonly kind: "warn"; readonly text: string }
  | { readonly kind: "degraded" | "failed"; readonly reason: CheckReason; readonly detail: string };

/** The initial state. Its count is a hash of `key`, so that checks created together do not probe together. */
export function initialFreshProbe(every: number, key: string): FreshProbeState {
  let hash = 0;
  for (const character of key) hash = (Math.imul(hash, 31) + (character.codePointAt(0) ?? 0)) >>> 0;
  return { runs: every === 0 ? 0 : hash % every, isInFlight: false, failures: 0, lastFailure: null };
}

/** Counts a run and returns whether a probe is due. A failed probe is repeated on every run until it passes. */
export function countRun(
  probe: FreshProbeState,
  every: number,
): { readonly probe: FreshProbeState; readonly isDue: boolean } {
  if (every === 0) return { probe, isDue: false };
  const runs = probe.runs + 1;
  const { isInFlight, failures, lastFailure } = probe;
  const isDue = !isInFlight && (runs >= every || failures > 0);
  return { probe: { runs: isDue ? 0 : runs, isInFlight: isInFlight || isDue, failures, lastFailure }, isDue };
}

/** Records the result of a probe. */
export function finishFreshProbe(probe: FreshProbeState, observation: Observation): FreshProbeState {
  switch (observation.outcome) {
    case "passed":
    case "degraded":
      return { ...probe, isInFlight: false, failures: 0, lastFailure: null };
    case "inconclusive":
      return { ...probe, isInFlight: false };
    case "failed": {
      const { reason, detail } = observation;
      return { ...probe, isInFlight: false, failures: probe.failures + 1, lastFailure: { reason, detail } };
    }
  }
}

/** Evaluates the recent probes of a node whose persistent connection works. */
export function evaluateFreshProbe(probe: FreshProbeState): FreshProbeResult {
  if (probe.lastFailure === null) return { kind: "nothing" };
  const { reason } = probe.lastFailure;
  const detail = `new connections fail, but an existing one still works: ${probe.lastFailure.detail}`;
  // The listener is closed, so new clients fail even though existing connections work.
  if (reason === "refused") return { kind: "failed", reason, detail };
  if (probe.failures >= FAILURES_TO_DEGRADE) return { kind: "degraded", reason, detail };
  return { kind: "warn", text: detail };
}
