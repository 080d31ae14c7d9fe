import type { ReplicatedConfig } from "../../../common/config/model.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { balancerAtLevel } from "../migrations/migrate.js";
import type { CommandResult, StateView } from "../model.js";
import type { RolloutRecord } from "./model.js";
import { stableJson } from "../state.js";

/*
 * Canary rollout and rollback of load balancer settings. Valid settings can still break a proxy, so the previous ones
 * are kept for a rollback. Proxies receive node changes with either version of the settings.
 */

/** Why a proxy runs the previous settings: it waits for the canary (`waits`), or was rolled back (`returned`). */
export type RolloutHold =
  | { readonly kind: "waits"; readonly canary: string }
  /** The reason is empty if an operator requested the rollback. */
  | { readonly kind: "returned"; readonly reason: string };

/** Why a proxy stays on the previous settings. Null if it should run the current ones. */
export function rolloutHoldOf(rollout: RolloutRecord | undefined, proxy: string): RolloutHold | null {
  if (rollout === undefined) return null;
  const { phase, canary, reason, returned } = rollout;
  if (phase === "returned") return { kind: "returned", reason };
  if (phase === "canary") return proxy === canary ? null : { kind: "waits", canary };
  const proxyReason = Object.hasOwn(returned, proxy) ? returned[proxy] : undefined;
  return proxyReason === undefined ? null : { kind: "returned", reason: proxyReason };
}

/** Whether any proxy may be held at the previous settings. */
export function isHolding({ phase, returned }: RolloutRecord): boolean {
  return phase === "canary" || phase === "returned" || Object.keys(returned).length > 0;
}

/** Begins a rollout for each load balancer whose settings changed, if a rollback is possible. */
export function beginRollouts(context: ApplyContext, former: ReplicatedConfig["balancers"]): void {
  const { state, index, atMs } = context;
  if (!allows(state, "rollouts")) return;
  const { balancers } = state.config.value;
  for (const name of state.rollouts.keys()) if (!Object.hasOwn(balancers, name)) state.rollouts.delete(name);
  for (const next of Object.values(balancers)) {
    const { name } = next;
    const current = state.rollouts.get(name);
    const last = Object.hasOwn(former, name) ? former[name] : undefined;
    const isChanged = last !== undefined && settingsText(state, last) !== settingsText(state, next);
    // Only settled settings become the rollback target.
    const before =
      isChanged && (current === undefined || current.phase === "settled") ? last : current?.before;
    if (before === undefined) continue;
    if (!canRollBack(state, next, before)) state.rollouts.delete(name);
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

export type RolloutStep =
  | { readonly kind: "canary"; readonly proxy: string }
  | { readonly kind: "everywhere" }
  /** `everywhere`: all proxies get the settings. `settled`: they are final, and monitoring ends. */
  | { readonly kind: "settled" }
  /** A rollback, of all proxies if `proxy` is null. The reason is empty if an operator requested it. */
  | { readonly kind: "returned"; readonly proxy: string | null; readonly reason: string };

export function moveRollout(
  context: ApplyContext,
  { balancer, revision, step }: MoveRolloutCommand,
): CommandResult {
  const { state, atMs } = context;
  const current = state.rollouts.get(balancer);
  if (current?.revision !== revision) {
    const message = `The settings of load balancer "${balancer}" have changed since revision ${revision}`;
    return refused("CONFLICT", message);
  }
  state.rollouts.set(balancer, { ...afterStep(current, step), atMs });
  const message = describeStep(current, step);
  if (message !== null) context.emit({ type: "rollout", message, data: { balancer, revision, ...step } });
  return ACCEPTED;
}

function afterStep(current: RolloutRecord, step: RolloutStep): RolloutRecord {
  switch (step.kind) {
    case "canary":
      return { ...current, phase: "canary", canary: step.proxy };
    case "everywhere":
    case "settled":
      return { ...current, phase: step.kind, canary: "", reason: "", returned: {} };
    case "returned":
      return step.proxy === null
        ? { ...current, phase: "returned", canary: "", reason: step.reason, returned: {} }
        : { ...current, returned: { ...current.returned, [step.proxy]: step.reason } };
  }
}

/** The event message for a step. Null if the step needs no event. */
function describeStep(rollout: RolloutRecord, step: RolloutStep): string | null {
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
      const suffix = step.reason === "" ? "" : `: ${step.reason}`;
      return `Load balancer "${balancer}": rolling back${at} to the settings from before revision ${revision}${suffix}`;
    }
  }
}

/** A rollback needs the same type, mode and delivery method, and all clusters of the previous settings. */
function canRollBack(state: StateView, next: BalancerConfig, before: BalancerConfig): boolean {
  const isSameKind =
    next.type === before.type && next.mode === before.mode && next.deliver === before.deliver;
  const { clusters } = state.config.value;
  return (
    isSameKind &&
    before.clusters.every((cluster) => Object.hasOwn(clusters, cluster)) &&
    settingsText(state, next) !== settingsText(state, before)
  );
}

/** The settings in comparable form, without the fields that only control their delivery. */
function settingsText({ featureLevel }: StateView, balancer: BalancerConfig): string {
  const {
    target: _target,
    agents: _agents,
    canaryMs: _canaryMs,
    ...settings
  } = balancerAtLevel(balancer, featureLevel.level);
  return stableJson(settings);
}
