import type { AgentStatus } from "./status.js";
import type { Closers } from "../common/async/closers.js";
import type { DaemonCommands, DaemonIo } from "../common/daemon/command-line.js";
import type { GetHostSetupResponse } from "../proto/gen/clusterduck/v1/agent_pb.js";
import type { ScheduledNode } from "./checks/schedule.js";
import type { HostChange } from "./host/host-change.js";

/** A module's part of the command line. It runs outside the agent's process, and imports its code on demand. */
export type AgentModuleCommands = {
  /** Adds subcommands. */
  readonly add?: (context: DaemonCommands) => void;
  readonly describeStatus?: (status: AgentStatus) => Promise<AgentStatusText>;
  readonly setup?: AgentSetupOption;
  /** A step of `duck-agent pre-remove`. */
  readonly prepareRemoval?: (context: AgentRemovalContext) => Promise<AgentRemoval>;
};

export type AgentStatusText = {
  /** Lines for the block at the top. */
  readonly summary?: readonly string[];
  /** Lines after the core's tables. */
  readonly details?: readonly string[];
  readonly isDegraded?: boolean;
};

/** An option of `duck-agent setup` that adds a local server to a cluster. */
export type AgentSetupOption = {
  readonly flags: string;
  readonly description: string;
  /** The short form of `flags`, for error messages. */
  readonly usage: string;
  readonly parse: (text: string, before: unknown) => AgentServerSetup;
};

export type AgentServerSetup = {
  readonly cluster: string;
  readonly ip: string | undefined;
  readonly port: number;
  readonly plan: (context: AgentSetupContext) => Promise<readonly HostChange[]>;
};

export type AgentSetupContext = {
  /** The agent's configuration file. */
  readonly file: string;
  readonly host: string;
  /** The server is not in `agent.nodes` yet. */
  readonly isNew: boolean;
  readonly setup: GetHostSetupResponse;
  readonly io: DaemonIo;
  /** Run after the changes have been applied or declined. */
  readonly closers: Closers;
};

export type AgentRemovalContext = {
  readonly stateDir: string;
  readonly assigned: readonly ScheduledNode[];
  readonly io: DaemonIo;
};

/** `remains` describes what stays on this host, one line each. */
export type AgentRemoval = { readonly remains: readonly string[]; readonly isSafe: boolean };
