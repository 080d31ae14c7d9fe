/** What an agent keeps on disk about one local Redis, so that restarting the agent forgets nothing that protects data. */
export type FencingMemory = {
  /** The last `run_id` that was fenced or found harmless. Empty: the server has never been seen. */
  readonly runId: string;
  /** The primary process that the server replicates from. */
  readonly upstream?: Upstream | undefined;
  /** The agent has set `replica-read-only yes` to fence the server, and must set it back. */
  readonly wasWritableReplica?: boolean | undefined;
};

export type Upstream = { readonly addr: string; readonly runId: string };

export interface MemoryCell {
  read(): FencingMemory;
  update(change: Partial<FencingMemory>): void;
}
