/** The times that the rules allow. They state what an operator needs, and follow from the settings, not from the product. */
import { SETTINGS } from "../schedule.js";

export const LIMITS = {
  /** A program that runs, or a server that can be reached, gets this long to act or to be noticed. */
  reactionMs: 1_000,
  /** A primary must outlast a fault that is shorter than this. */
  harmlessMs: SETTINGS.downAfterMs - 2_000,
  /** A fence or a failover that began during a fault may still take effect this long after the fault. */
  aftermathMs: 3_000,
  /** TCP's backoff prolongs a partition by up to its own length. After this time a program should have reconnected. */
  reconnectMs: 2_000,
  /** Half of the default `election_timeout`. Raft needs the other half to send, process and answer a heartbeat. */
  steadyPauseMs: 500,
  /** The coordinators get this long to notice that a replica is back in sync, and to tell the primary's agent. */
  rejoinMs: 2_000,
  /** With `appendfsync everysec`, a write is on disk after this time. */
  syncedMs: 3_000,
  /** How much later than with Sentinel the application may write again. */
  writableWithinMs: 15_000,
  /** The documented wait for missing data, without `wait_for_primary`. */
  dataWaitMs: 30_000,
  /** A server that has not replicated from a working primary for this long at the end never rejoins. */
  rejoinedWithinMs: 30_000,
  /** A shorter time between two acknowledged writes is no outage: the clients pause between their writes. */
  gapMs: 300,
  /** Writes that have failed for this long keep failing. */
  reportedWithinMs: SETTINGS.downAfterMs + 2_000,
} as const;
