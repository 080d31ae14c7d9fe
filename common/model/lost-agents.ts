/** Some agents. `names` has at most the first ten, each with its host if that differs from its ID. */
export type AgentList = { readonly names: readonly string[]; readonly count: number };

/** A notification about agents that disconnected at about the same time. */
export type LostAgentsReport = {
  /** `improved`: some of the agents are still disconnected. */
  readonly phase: "lost" | "improved" | "resolved";
  /** When the loss was first reported, in Unix milliseconds. It identifies the alert. */
  readonly reportedMs: number;
  readonly lost: AgentList;
  /** The agents that have reconnected since the previous report. */
  readonly returned: AgentList;
  /** The agents that were removed or drained since the previous report. */
  readonly dismissed: AgentList;
};

/** An agent that reconnects within this time is not recorded as lost. */
export const AGENT_GRACE_MS = 3_000;
