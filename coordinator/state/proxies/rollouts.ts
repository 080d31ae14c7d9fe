import type { BalancerConfig, ReplicatedConfig } from "../../../common/config/model.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { balancerAtLevel } from "../migrate.js";
import type { CommandResult, RolloutRecord, StateView } from "../model.js";
import { stableJson } from "../state.js";

/*
 * Changed settings of a balancer are not proven by being valid. Until they are, those before are remembered, and proxies
 * can go on with them; either way they follow the nodes.
 */

/** Why a proxy has the settings from before; `waits`: another one goes first. */
export type Hold =
  | { readonly kind: "waits"; readonly canary: string }
  /** An empty reason: somebody asked for it. */
  | { readonly kind: "returned"; readonly reason: string };

/** Null: it has what the configuration says. */
export function holdOf(rollout: RolloutRecord | undefined, proxy: string): Hold | null {
  if (rollout === undefined) return null;
  const { phase, canary, reason, returned } = rollout;
  if (phase === "returned") return { kind: "returned", reason };
  if (phase === "canary") return proxy === canary ? null : { kind: "waits", canary };
  const alone = Object.hasOwn(returned, proxy) ? returned[proxy] : undefined;
  return alone === undefined ? null : { kind: "returned", reason: alone };
}

/** Whether any proxy may have the settings from before. */
export function isHolding({ phase, returned }: RolloutRecord): boolean {
  return phase === "canary" || phase === "returned" || Object.keys(returned).length > 0;
}

/** Begins one for each balancer whose settings a configuration has changed, as far as its proxies could go back. */
export function beginRollouts(context: ApplyContext, former: ReplicatedConfig["balancers"]): void {
  const { state, index, atMs } = context;
  if (!allows(state, "rollouts")) return;
  const { balancers } = state.config.value;
  for (const name of state.rollouts.keys()) if (!Object.hasOwn(balancers, name)) state.rollouts.delete(name);
  for (const next of Object.values(balancers)) {
    const { name } = next;
    const known = state.rollouts.get(name);
    const last = Object.hasOwn(former, name) ? former[name] : undefined;
    const isChanged = last !== undefined && settingsText(state, last) !== settingsText(state, next);
    // What was never proven is nothing to go back to.
    const before = isChanged && (known === undefined || known.phase === "settled") ? last : known?.before;
    if (before === undefined) continue;
    if (!canReturn(state, next, before)) state.rollouts.delete(name);
    else if (isChanged) {
      const phase = next.canaryMs === undefined ? "everywhere" : "canary";
      const fresh = { canary: "", reason: "", returned: {} };
      state.rollouts.set(name, { balancer: name, revision: index, before, phase, ...fresh, atMs });
    }
  }
}

type MoveRolloutCommand = {
  readonly type: "moveRollout";
  readonly balancer: string;
  /** Reject the command if the rollout is for another revision by now. */
  readonly revision: number;
  readonly step: RolloutStep;
};

/** The next stage in the rollout of a load balancer's changed settings. */
export type RolloutStep =
  | { readonly kind: "canary"; readonly proxy: string }
  | { readonly kind: "everywhere" }
  /** The settings are final and no longer monitored. */
  | { readonly kind: "settled" }
  /** A rollback. `proxy` null: from all proxies. An empty reason: an operator requested it. */
  | { readonly kind: "returned"; readonly proxy: string | null; readonly reason: string };

export function moveRollout(
  context: ApplyContext,
  { balancer, revision, step }: MoveRolloutCommand,
): CommandResult {
  const { state, atMs } = context;
  const known = state.rollouts.get(balancer);
  if (known?.revision !== revision) {
    const message = `The settings of load balancer "${balancer}" have changed since revision ${revision}`;
    return refused("CONFLICT", message);
  }
  state.rollouts.set(balancer, { ...moved(known, step), atMs });
  const message = wordsOf(known, step);
  if (message !== null) context.emit({ type: "rollout", message, data: { balancer, revision, ...step } });
  return ACCEPTED;
}

function moved(known: RolloutRecord, step: RolloutStep): RolloutRecord {
  switch (step.kind) {
    case "canary":
      return { ...known, phase: "canary", canary: step.proxy };
    case "everywhere":
    case "settled":
      return { ...known, phase: step.kind, canary: "", reason: "", returned: {} };
    case "returned":
      return step.proxy === null
        ? { ...known, phase: "returned", canary: "", reason: step.reason, returned: {} }
        : { ...known, returned: { ...known.returned, [step.proxy]: step.reason } };
  }
}

/** Null: nothing that a person has to know. */
function wordsOf(rollout: RolloutRecord, step: RolloutStep): string | null {
  const { balancer, revision } = rollout;
  const settings = `the settings of revision ${revision}`;
  switch (step.kind) {
    case "canary":
      return `Load balancer "${balancer}": applying ${settings} to the canary proxy "${step.proxy}"`;
    case "everywhere":
      return `Load balancer "${balancer}": applying ${settings} to all proxies`;
    case "settled":
      return isHolding(rollout)
        ? `Load balancer "${balancer}": applying ${settings} again, without automatic rollback`
        : null;
    case "returned": {
      const at = step.proxy === null ? "" : ` proxy "${step.proxy}"`;
      const why = step.reason === "" ? "" : `: ${step.reason}`;
      return `Load balancer "${balancer}": rolling back${at} to the settings from before revision ${revision}${why}`;
    }
  }
}

/** Proxies of another kind or place are others, and of a cluster that went nothing can be rendered. */
function canReturn(state: StateView, next: BalancerConfig, before: BalancerConfig): boolean {
  const isSamePlace =
    next.type === before.type && next.mode === before.mode && next.deliver === before.deliver;
  const { clusters } = state.config.value;
  return (
    isSamePlace &&
    before.clusters.every((cluster) => Object.hasOwn(clusters, cluster)) &&
    settingsText(state, next) !== settingsText(state, before)
  );
}

/** Without what says how they get there. */
function settingsText({ featureLevel }: StateView, balancer: BalancerConfig): string {
  const {
    target: _target,
    agents: _agents,
    canaryMs: _canaryMs,
    ...settings
  } = balancerAtLevel(balancer, featureLevel.level);
  return stableJson(settings);
}
