/** The seam between the agent's core and its modules. `bin/src/agent-modules.ts` lists them. */
import type { Clock } from "../common/async/clock.js";
import type { Random } from "../common/async/random.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import type { LazyModule } from "../common/daemon/module-set.js";
import type { Logger } from "../common/logging/logger.js";
import type { AgentIdentity } from "./identity.js";
import type {
  HelloFields,
  AgentHeartbeatFields,
  AgentInbound,
  AgentStreamHooks,
  StreamSession,
} from "./stream/stream-session.js";
import type { StateSaver } from "./state-saver.js";
import type { AgentState, StateStore } from "./state-store.js";
import type { CoordinatorStreams } from "./stream/coordinators.js";
import type { Schedule } from "./checks/schedule.js";
import type { ScheduledNode } from "../common/model/assignment.js";
import type { SourceConfig } from "../common/config/schema/sources.js";
import type { Closers } from "../common/async/closers.js";
import type { DaemonCommands, DaemonIo } from "../common/daemon/command-line.js";
import type { NodeListing, SourceContext } from "./sources/source.js";
import type { AgentRoute, AgentStatus } from "./status.js";
import type { GetHostSetupResponse } from "../proto/gen/clusterduck/v1/agent_pb.js";

/** The always loaded part of a module. Once a module is needed, it runs until the agent stops. */
export type AgentModule = LazyModule<AgentCore, AgentHooks> & {
  /** Evaluated at the start and after each reload. */
  readonly isNeeded: (config: AgentConfig, saved: AgentState) => boolean;
  /** Whether the module must start before the agent handles this message from a coordinator. */
  readonly isNeededFor?: (message: AgentInbound) => boolean;
  /** The paths on the agent's socket that start the module, and go to its `onRequest`. */
  readonly routes?: readonly string[];
  /** The type of the node sources that start the module, and go to its `watchSource`. */
  readonly sourceType?: SourceConfig["type"];
  /** What the agent reports even if the module is not running. The module's hooks override these fields. */
  readonly defaults?: {
    readonly hello?: HelloFields;
    readonly heartbeat?: AgentHeartbeatFields;
    readonly status?: object;
  };
  readonly commands?: AgentModuleCommands;
};

/** What a module may use. */
export type AgentCore = {
  readonly identity: AgentIdentity;
  /** When the agent started, on the monotonic clock. */
  readonly startedMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly store: StateStore;
  readonly saver: StateSaver;
  readonly schedule: Pick<Schedule, "latest">;
  readonly coordinators: Pick<CoordinatorStreams, "streams" | "sessions" | "hasLeader" | "memberIds">;
  readonly config: () => AgentConfig;
  /** The current assignment, and the modules' stored data as it was when the agent started. */
  readonly state: () => AgentState;
  /** The assigned node with this key. */
  readonly findNode: (key: string) => ScheduledNode | null;
};

/** What a running module contributes. */
export type AgentHooks = {
  /** Opens listeners, and adds them to the module's `Closers`. Not called after a late start: new listeners need a restart. */
  readonly listen?: () => Promise<void>;
  /** Begins the work, after all listeners are open. An error prevents the agent's start. */
  readonly start?: () => void;
  /** Works until `signal` aborts. The streams stay open until it resolves. */
  readonly run?: (signal: AbortSignal) => Promise<void>;
  /** Called after the streams have closed, before the state is flushed and the listeners close. */
  readonly stop?: () => Promise<void>;
  /** Called for each connection attempt to a coordinator, also for those that are open when the module starts. */
  readonly attach?: (session: StreamSession) => AgentStreamHooks;
  /** Called when the assignment has changed. */
  readonly onAssignment?: () => void;
  readonly onRequest?: AgentRoute;
  /** The module's part of the state file. While the module is not running, that part stays as it was loaded. */
  readonly stored?: () => Partial<AgentState>;
  /** Whether a restart of the agent could interrupt clients, so that it needs an operator. */
  readonly isRestartRisky?: () => boolean;
  /** The module's fields in `duck-agent status --json`. */
  readonly status?: () => object;
  /** Runs a node source of the module's `sourceType`. */
  readonly watchSource?: (config: SourceConfig, context: SourceContext) => AsyncIterable<NodeListing>;
  /** Called when the host's addresses have changed. Returns those whose change needs no new hello. */
  readonly transientAddresses?: () => readonly string[];
};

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

/** Reverts a step, also one that was applied only in part. */
export type UndoHostChange = () => Promise<void>;

/** One step of `duck-agent setup`. It is planned without changing anything, and shown before it is applied. */
export type HostChange = {
  /** What the step changes, for the operator. The first line names the file or server. */
  readonly lines: readonly string[];
  readonly apply: (context: {
    /** Call it before the first change that needs reverting. */
    readonly onFailure: (undo: UndoHostChange) => void;
    /** Aborts when the operator interrupts the command. */
    readonly signal: AbortSignal;
    readonly say: (text: string) => void;
  }) => Promise<void>;
};

export type AgentRemovalContext = {
  readonly stateDir: string;
  readonly assigned: readonly ScheduledNode[];
  readonly io: DaemonIo;
};

/** `remains` describes what stays on this host, one line each. */
export type AgentRemoval = { readonly remains: readonly string[]; readonly isSafe: boolean };
