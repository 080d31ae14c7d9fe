/** What the agent stores about one local Redis server, so that fencing survives an agent restart. */
export type FencingMemory = {
  /** The last `run_id` that was fenced or needed no fence. Empty if the server has never been seen. */
  readonly runId: string;
  /** The primary process that the server replicates from. */
  readonly upstream?: UpstreamPrimary | undefined;
  /** The agent has set `replica-read-only yes` to fence the server, and must set it back. */
  readonly wasWritableReplica?: boolean | undefined;
};

export type UpstreamPrimary = { readonly addr: string; readonly runId: string };

export interface FencingMemoryStore {
  read(): FencingMemory;
  update(change: Partial<FencingMemory>): void;
}
