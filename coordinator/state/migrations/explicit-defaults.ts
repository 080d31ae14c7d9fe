/**
 * Below feature level `proxyChecks`, a load balancer's `check: false` and `slow_start: 30s` were the defaults, and were stored
 * as if unset. Only the stored YAML has them, and parsing it needs the environment, so the entry that raises the level lists them.
 */
import type { ReplicatedConfig } from "../../../common/config/model.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { ApplyContext } from "../context.js";
import { asStored, balancerAtLevel, migrateConfig } from "./migrate.js";

export type ExplicitDefaults = {
  /** The configuration that was parsed. */
  readonly revision: number;
  /** The names of the load balancers that have each setting. */
  readonly checkOff: readonly string[];
  readonly slowStart: readonly string[];
};

export function explicitDefaultsOf({ balancers }: ReplicatedConfig, revision: number): ExplicitDefaults {
  const having = (flag: keyof BalancerConfig): readonly string[] =>
    Object.values(balancers).flatMap((balancer) => (balancer[flag] === true ? balancer.name : []));
  return { revision, checkOff: having("isProxyCheckOff"), slowStart: having("isSlowStartSet") };
}

/** Also marks the settings to which a rollout may return. */
export function markExplicitDefaults(
  { state }: ApplyContext,
  { checkOff, slowStart }: ExplicitDefaults,
): void {
  const mark = (balancer: BalancerConfig): BalancerConfig => ({
    ...asStored(balancer),
    ...(checkOff.includes(balancer.name) && { isProxyCheckOff: true }),
    ...(slowStart.includes(balancer.name) && { isSlowStartSet: true }),
  });
  const stored = asStored(state.config.value);
  const balancers = Object.fromEntries(
    Object.entries(stored.balancers).map(([name, each]) => [name, mark(each)]),
  );
  state.config = { ...state.config, value: migrateConfig({ ...stored, balancers }) };
  for (const [name, rollout] of state.rollouts)
    state.rollouts.set(name, { ...rollout, before: balancerAtLevel(mark(rollout.before), Infinity) });
}
