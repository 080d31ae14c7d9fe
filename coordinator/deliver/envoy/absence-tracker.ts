/** Envoy reconnects to another coordinator within a second, so after this long it counts as absent. */
export const ENVOY_ABSENT_MS = 10_000;

/** Finds Envoys connected to no coordinator. Runs on the leader, since an Envoy's coordinator can die too. */
export class AbsenceTracker {
  /** The monotonic time at which each Envoy was, or may have been, last connected. */
  #lastSeenMs: ReadonlyMap<string, number> = new Map();

  /** Returns the absent Envoys. `connected` covers all coordinators; if it is null (unknown), none is absent. */
  update(known: readonly string[], connected: ReadonlySet<string> | null, nowMs: number): readonly string[] {
    const isSeen = (name: string): boolean => connected === null || connected.has(name);
    this.#lastSeenMs = new Map(
      known.map((name) => [name, isSeen(name) ? nowMs : (this.#lastSeenMs.get(name) ?? nowMs)]),
    );
    return known.filter((name) => nowMs - (this.#lastSeenMs.get(name) ?? nowMs) >= ENVOY_ABSENT_MS);
  }
}
