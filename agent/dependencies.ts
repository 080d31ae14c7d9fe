import type { ApplierFactory } from "./appliers/applier.js";
import type { Schedule } from "./checks/schedule.js";
import type { Clock } from "../common/async/clock.js";
import type { FileTrouble } from "../common/config/files/file-trouble.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import type { Logger } from "../common/logging/logger.js";
import type { ObservationReport } from "../common/model/observation.js";
import type { Random } from "../common/async/random.js";
import type { ConnectStream } from "./stream/stream.js";
import type { AgentModule } from "./module.js";

/** The dependencies of an agent. `main.ts` supplies the real ones; a test can supply its own. */
export type AgentDeps = {
  readonly config: AgentConfig;
  readonly modules: readonly AgentModule[];
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Stops the agent. */
  readonly signal: AbortSignal;
  readonly createSchedule: (onReports: (reports: readonly ObservationReport[]) => void) => Schedule;
  readonly createApplier: ApplierFactory;
  readonly connect: ConnectStream;
  /** The current problem with the configuration file. Default: none. */
  readonly fileTrouble?: () => FileTrouble | null;
  /** Called once, when the agent starts its health checks and its connections to the coordinators. */
  readonly onStarted?: (agent: RunningAgent) => void;
  /** How often proxies are checked for drift. Milliseconds. The default is in `local-proxies.ts`. */
  readonly observeEveryMs?: number;
};

export type RunningAgent = {
  /**
   * Applies a configuration without interruption: checks continue with their counters, and no coordinator reports the
   * agent as lost. Returns false and changes nothing if the change needs a restart (see `config-change.ts`).
   */
  readonly reconfigure: (config: AgentConfig) => boolean;
  /** Replaces all streams, or the one to `address`, without interruption, so that they use the current certificates. */
  readonly reconnect: (address?: string) => void;
  /** Whether a stream to any coordinator is open. */
  readonly isConnected: () => boolean;
  /** Whether a module reports that a restart of the agent could interrupt clients. */
  readonly isRestartRisky: () => boolean;
  /** Whether a connected coordinator knows a leader. */
  readonly hasLeader: () => boolean;
  /** The installation ID. Empty until a coordinator has welcomed the agent. */
  readonly clusterId: () => string;
  /** The addresses of all known coordinators. */
  readonly coordinators: () => readonly string[];
};
