import type { AgentConfig } from "./schema/agent.js";
import type { BalancerConfig } from "./schema/balancers/balancer.js";
import type { ClusterConfig } from "./schema/cluster.js";
import type { CoordinatorConfig } from "./schema/coordinator.js";
import type { SharedReceiver } from "./schema/triggers/notify.js";
import type { ConfigWarning } from "./problems/problem.js";

/*
 * The validated configuration: defaults are filled in, durations are in milliseconds and addresses canonical.
 * `ReplicatedConfig` is stored in the replicated state, so its fields must never be renamed.
 */

/** The part that the coordinators replicate. The rest of the file applies to one process on one host. */
export type ReplicatedConfig = {
  readonly clusters: Readonly<Record<string, ClusterConfig>>;
  readonly balancers: Readonly<Record<string, BalancerConfig>>;
  /**
   * Receivers that clusters share. Absent if there are none. Only plans and version checks read this: loading has
   * already added each receiver to its clusters as an incident trigger with the receiver's name.
   */
  readonly notifications?: Readonly<Record<string, SharedReceiver>>;
};

/** The complete contents of one configuration file. */
export type FileConfig = {
  readonly replicated: ReplicatedConfig;
  readonly coordinator: CoordinatorConfig;
  readonly agent: AgentConfig;
  /** The values of secret variables that `replicated` contains. Absent if there are none. */
  readonly secretValues?: readonly string[];
  readonly warnings?: readonly ConfigWarning[];
};
