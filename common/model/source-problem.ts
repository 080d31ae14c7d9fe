/** A problem with one of an agent's node sources, or with one container of it. */
export type SourceProblem = {
  /** The cluster that the container names. Empty if the problem concerns a whole source. */
  readonly cluster: string;
  readonly message: string;
  readonly hint: string;
  /** It is a problem only if the installation has other hosts, which the agent cannot know. */
  readonly needsOtherHosts?: boolean;
};

/** The most nodes and problems that a coordinator accepts from one agent. */
export const DECLARATION_LIMITS = { nodes: 10_000, problems: 50 } as const;
