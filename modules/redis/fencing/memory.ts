import type { FollowedPrimary } from "../../../common/model/redis/lease.js";
import type { StoredTerms } from "../safety/permit.js";

/** What the agent stores about one local Redis server, so that fencing survives an agent restart. */
export type FencingMemory = {
  /** The last `run_id` that was fenced or needed no fence. Empty if the server has never been seen. */
  readonly runId: string;
  /** The primary process that the server replicates from. */
  readonly upstream?: UpstreamPrimary | undefined;
  /** The last such process. It outlives `upstream`, because a restarted server still has that primary's data. */
  readonly followed?: FollowedPrimary | undefined;
  /** The agent has set `replica-read-only yes` to fence the server, and must set it back. */
  readonly wasWritableReplica?: boolean | undefined;
  /** The server was reached at an address of this host, so a server on another host cannot be its successor. */
  readonly isOnThisHost?: boolean | undefined;
  /** Present while the server is the primary. */
  readonly terms?: StoredTerms | undefined;
};

export type UpstreamPrimary = {
  readonly addr: string;
  readonly runId: string;
  /** The local process that the agent has detached from this primary, and may attach again. */
  readonly detachedRunId?: string | undefined;
};

export interface FencingMemoryStore {
  read(): FencingMemory;
  update(change: Partial<FencingMemory>): void;
  /** The ID of the current terms once they are on disk, where the next agent finds them. Otherwise empty. */
  savedTermsId(): string;
}
