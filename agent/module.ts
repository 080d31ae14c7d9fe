/** The seam between the agent's core and its modules. `bin/src/agent-modules.ts` lists them. */
import type { Clock } from "../common/async/clock.js";
import type { Random } from "../common/async/random.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import type { LazyModule } from "../common/daemon/module-set.js";
import type { Logger } from "../common/logging/logger.js";
import type { AgentIdentity, HelloFields } from "./identity.js";
import type { AgentModuleCommands } from "./module-commands.js";
import type { StateSaver } from "./state-saver.js";
import type { AgentState, StateStore } from "./state-store.js";
import type { CoordinatorStreams } from "./stream/coordinators.js";
import type { AgentHeartbeatFields, AgentInbound, AgentStreamHooks } from "./stream/stream-hooks.js";
import type { StreamSession } from "./stream/stream-session.js";
import type { Schedule, ScheduledNode } from "./checks/schedule.js";
import type { SourceConfig } from "../common/config/schema/sources.js";
import type { NodeListing, SourceContext } from "./sources/source.js";
import type { AgentRoute } from "./status.js";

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
