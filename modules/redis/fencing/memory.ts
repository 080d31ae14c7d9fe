import type { FencingMemory } from "../../../agent/state-store.js";

export interface FencingMemoryStore {
  read(): FencingMemory;
  update(change: Partial<FencingMemory>): void;
  /** The ID of the current terms once they are on disk, where the next agent finds them. Otherwise empty. */
  savedTermsId(): string;
  /** Whether the next agent might find a resumable fence on disk, and lift it. */
  mayHaveSavedFence(): boolean;
}
