/** The stored records of deliveries and rollouts. The rules in ../model.ts apply. */
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";

/** The committed delivery status of one proxy (`target`), so that a new leader knows it. */
export type DeliveryRecord = {
  readonly balancer: string;
  readonly target: string;
  readonly wantedGeneration: string;
  readonly appliedGeneration: string;
  readonly error: string;
  readonly atMs: number;
  /** The proxy has not confirmed the wanted generation in time. */
  readonly isLate?: true;
};

/** The rollout of a load balancer's changed settings to its proxies. */
export type RolloutRecord = {
  readonly balancer: string;
  /** The revision of the configuration that changed the settings. */
  readonly revision: number;
  /** The previous settings, for a rollback. */
  readonly before: BalancerConfig;
  /**
   * `canary`: one proxy has the new settings. `everywhere`: all have them and are monitored. `settled`: the settings
   * are final. `returned`: all proxies were rolled back.
   */
  readonly phase: "canary" | "everywhere" | "settled" | "returned";
  /** In phase `canary`, the proxy that goes first. Empty until one is chosen. */
  readonly canary: string;
  /** In phase `returned`, the reason for the rollback. Empty if an operator requested it. */
  readonly reason: string;
  /** In the other phases, the proxies that were rolled back individually, each with its reason. */
  readonly returned: Readonly<Record<string, string>>;
  readonly atMs: number;
};
