import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ExecCommandConfig } from "../../common/config/schema/agent-commands.js";
import type { ClusterType } from "../../common/config/schema/cluster.js";
import type { Address } from "../../common/model/address.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Observation } from "../../common/model/observation.js";
import type { Logger } from "../../common/logging/logger.js";

/** One check of one node, ready to run. Owns its connections. */
export interface HealthCheck {
  /**
   * Runs the check once. A failure of the service is returned as an observation, never thrown. Must settle soon after
   * `signal` aborts; the caller then counts it as timed out. Calls may overlap: when a response is overdue, the next
   * call uses a second connection. A signal that did not abort may be reused by any check, so each call must remove its
   * listeners before it settles.
   */
  run(signal: AbortSignal): Promise<Observation>;
  /**
   * True if the last run left no connection whose loss would call `onConnectionLost`. The scheduler then polls a local
   * server's process for its exit.
   */
  readonly isConnectionless?: boolean;
  /** Closes connections and stops child processes. Idempotent. */
  close(): void;
}

/** An observation before its latency is known. */
export type ProbeFinding<Case = Observation> = Case extends Observation ? Omit<Case, "latencyMs"> : never;

export type CheckContext = {
  readonly node: NodeRef;
  /** The node's configured address. Its host is used in requests and to verify the certificate. */
  readonly address: Address;
  /** Where to connect: `address`, with a host name replaced by an IP address. */
  readonly reach: Address;
  readonly clusterType: ClusterType;
  readonly config: CheckConfig;
  /** Commands allowed by this process's configuration file, keyed by the check's `command` option. */
  readonly execChecks: Readonly<Record<string, ExecCommandConfig>>;
  /** Paths of the modules in this process's configuration file, keyed by the check's `module` option. */
  readonly extensions: Readonly<Record<string, string>>;
  /** Receives the output of extension modules at debug level. */
  readonly logger?: Logger | undefined;
  /** Receives what a module prints during the runs of this check. */
  readonly onOutput?: ((text: string) => void) | undefined;
  /** Call when the service closes or refuses a connection between runs. Triggers a rate-limited recheck. */
  readonly onConnectionLost: () => void;
};

/** Creates a check of one type. @throws ClusterduckError CONFIG_INVALID for options that cannot work on this host. */
export type CheckFactory = (context: CheckContext) => HealthCheck;
