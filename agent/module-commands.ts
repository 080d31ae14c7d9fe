import type { AgentStatus } from "./status.js";

/** A module's part of the command line. It runs outside the agent's process, and imports its code on demand. */
export type AgentModuleCommands = {
  readonly describeStatus?: (status: AgentStatus) => Promise<AgentStatusText>;
};

export type AgentStatusText = {
  /** Lines for the block at the top. */
  readonly summary?: readonly string[];
  /** Lines after the core's tables. */
  readonly details?: readonly string[];
  readonly isDegraded?: boolean;
};
