/**
 * exited: every process known to serve the address has exited, and nothing is listening on it.
 * running: one of them is alive, or another is listening. unknown: remote, or no permission to inspect it.
 */
export type ProcessEvidence = "exited" | "running" | "unknown";

/** Tracks which local processes serve which addresses. Addresses are in canonical form. */
export interface ProcessWatcher {
  /** Replaces the set of addresses. Their processes are looked up in the background. */
  watch(addresses: readonly string[]): void;
  /** Looks up the process again. Call when the service recovers, because it may have restarted. */
  relearn(address: string): void;
  /** Synchronously reads a few small files in /proc. Calls in the same tick share the list of sockets. */
  evidence(address: string): { readonly state: ProcessEvidence; readonly detail: string };
  close(): void;
}
