/**
 * The durations of Redis failover, for agents and coordinators alike. All others follow from the cluster's
 * `failover_policy`. failover-timing.test.ts states the inequalities that safety needs.
 */
export const TIMING = {
  /** The pause between two polls while clients wait, or while a restarted server may accept writes. */
  spinMs: 1,
  /** A delay that is too short for anything else to have happened. */
  instantMs: 20,
  /** The pause before a failed step is repeated, and the wait for a server on the same host. */
  retryMs: 50,
  /** A server that has not replied for this long needs an explanation. */
  overdueMs: 100,
  /** The time that an agent allows itself to read waiting replies after its own stall. */
  wakeMs: 200,
  /** How often an agent checks its server, reports it and renews its lease. */
  heartbeatMs: 300,
  /** Replaces `heartbeatMs` while all of the agent's clusters are healthy, if `restsWith` allows it for their leases. */
  restingBeatMs: 500,
  /** The time that the leader allows an agent to notice that its permit has expired, and to fence its server. */
  fencingMs: 300,
  /** An agent whose last lease is older than this has missed a renewal, and uses the failsafe and the relay. */
  lateMs: 450,
  /** How often the leader probes the servers, and how long one probe may delay it. */
  pollMs: 500,
  /** A report describes the present for this long. */
  freshMs: 700,
  /** Redis reports durations in seconds, and its replicas acknowledge and reconnect once per second. */
  secondMs: 1_000,
  /** The shortest lease, and the only one that older versions know. */
  leaseMinMs: 1_200,
  /** Coordinators below feature level 15 grant leases of this length. */
  legacyLeaseMs: 1_500,
  /** The timeout of a command. A reply that is older is not acted on. */
  commandMs: 2_000,
  /** A program that has been silent for this long is absent, not slow. */
  absentMs: 3_000,
  /** A server's settings are read again after this long. A rest ends on a whole second, so at most 10 s pass. */
  settingsMs: 9_000,
  /** The time that a program needs to restart, or to reconnect to one that has. */
  restartMs: 10_000,
  /** The longest wait for a missing server that may hold newer data. */
  dataWaitMs: 30_000,
  /** How long a fact that rarely changes is relied on. */
  refreshMs: 30_000,
  /** A disturbance is over after this long, so a disruptive remedy may be used again. */
  calmMs: 60_000,
  /** The interval of work that is expensive and not urgent. */
  rareMs: 600_000,
} as const;

/** Whether a lease is long enough for `restingBeatMs`: a short outage must not look like a failure to a new leader, whose reports are older. */
export function restsWith(leaseMs: number): boolean {
  return leaseMs >= TIMING.absentMs + 3 * TIMING.restingBeatMs;
}
