import type { Observation } from "../../../common/model/observation.js";

/** How many times in a row closing our connection must unblock the service. Fewer could be pauses of a busy one. */
const BLOCKED_COUNT_MIN = 3;
const PROBE_TIMEOUT_MIN_MS = 300;

/**
 * State for detecting a service that a check's persistent connection blocks. Some services handle one connection at a
 * time, or one per thread, so a few observers can lock out all clients.
 */
export type ConnectionCapacity = {
  /** A second connection was served while we held one. */
  readonly isProven: boolean;
  /** A second connection was not served, so ours is closed to test whether that helps. */
  readonly isYielding: boolean;
  /** How many times in a row the service responded only after we closed our connection. */
  readonly blockedCount: number;
};

export const UNTESTED_CAPACITY: ConnectionCapacity = { isProven: false, isYielding: false, blockedCount: 0 };

/** The timeout for a second connection. Short at first, because a blocked service makes real clients wait too. */
export function probeTimeoutMs(capacity: ConnectionCapacity, latencyMs: number, timeoutMs: number): number {
  return capacity.isProven ? timeoutMs : Math.min(timeoutMs, Math.max(PROBE_TIMEOUT_MIN_MS, 20 * latencyMs));
}

/**
 * Records the result of a new connection while another was held.
 * @param isConnected False if the attempt timed out while connecting, which may be packet loss, not capacity.
 */
export function onSecondConnection(
  capacity: ConnectionCapacity,
  observation: Observation,
  isConnected: boolean,
): ConnectionCapacity {
  if (observation.outcome === "inconclusive") return capacity;
  if (observation.outcome !== "failed") return { isProven: true, isYielding: false, blockedCount: 0 };
  // If the service handled two connections before, a refusal or connect timeout has another cause.
  const isWaiting = observation.reason === "timedOut" && isConnected;
  return { ...capacity, isYielding: !capacity.isProven || isWaiting };
}

/** Records the result of a new connection while no other was held. */
export function onOnlyConnection(capacity: ConnectionCapacity, observation: Observation): ConnectionCapacity {
  if (!capacity.isYielding || observation.outcome === "inconclusive") return capacity;
  const didClosingHelp = observation.outcome !== "failed";
  return { isProven: false, isYielding: false, blockedCount: didClosingHelp ? capacity.blockedCount + 1 : 0 };
}

/** Whether a persistent connection blocks the service. Each run then opens and closes its own. */
export function blocksOtherClients(capacity: ConnectionCapacity): boolean {
  return capacity.blockedCount >= BLOCKED_COUNT_MIN;
}
