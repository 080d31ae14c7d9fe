import type { ProxyHealth } from "../../common/model/delivery.js";
import { NOT_CONNECTED } from "../state/proxies/deliveries.js";
import type { StateView } from "../state/model.js";
import type { RolloutRecord } from "../state/proxies/model.js";
import { rolloutHoldOf } from "../state/proxies/rollouts.js";
import type { RolloutHold } from "../state/proxies/rollouts.js";

/** Whether a proxy runs the wanted generation. */
export type DeliveryState =
  | "converged"
  /** The update is not confirmed yet, or cannot be sent yet. */
  | "pending"
  /** The update has been unconfirmed for so long that traffic may be misrouted. */
  | "behind"
  | "failed"
  /** The proxy was in sync, and was later found to differ. */
  | "drifted"
  | "unreachable";

export type ProxySyncStatus = {
  /** Agent ID, Envoy node ID, or `local`. */
  readonly target: string;
  readonly wantedGeneration: string;
  readonly appliedGeneration: string;
  readonly observedGeneration: string;
  readonly state: DeliveryState;
  readonly error: string;
  readonly warnings: readonly string[];
  /** Time since the proxy's last report, or since tracking began if there was none. */
  readonly ageMs: number;
  /** How long the proxy has been out of sync. 0 if it is in sync or nothing is wanted yet. */
  readonly lagMs: number;
  readonly method: string;
  readonly durationMs: number;
  /** The proxy's own health, at most a few seconds old. Null if unknown. */
  readonly health: ProxyHealth | null;
  /** Whether an xDS response is unsent or unacknowledged. Set only for an Envoy that is connected to this coordinator. */
  readonly isAwaitingAck?: boolean;
};

export type BalancerSyncStatus = {
  readonly name: string;
  readonly wantedGeneration: string;
  /** The rendered text. */
  readonly config: string;
  /** Warnings from rendering and from the proxies, and the reason for any wait. */
  readonly warnings: readonly string[];
  /** Render errors. While there are any, the proxies keep their configuration. */
  readonly refusals: readonly string[];
  /** See `Rendering`. */
  readonly omitted?: readonly string[];
  readonly unknownProperties?: readonly string[];
  readonly proxies: readonly ProxySyncStatus[];
  /** Why the load balancer has no proxies. Empty if it has some. */
  readonly unclaimed: string;
};

/** When a pending update counts as behind. One normally takes a fraction of a second, even with a reload. */
const BEHIND_AFTER_MS = 2_000;

/** The state of a proxy that has not confirmed its update yet. */
export function waitingState(lagMs: number): DeliveryState {
  return lagMs < BEHIND_AFTER_MS ? "pending" : "behind";
}

/** The target name of the proxy on a coordinator's own host. */
export const LOCAL_TARGET = "local";

/** A proxy name that is unique across coordinators: `local` becomes `local@ID`. */
export function uniqueProxyName(target: string, coordinatorId: string): string {
  return target === LOCAL_TARGET ? `${LOCAL_TARGET}@${coordinatorId}` : target;
}

/**
 * Merges the committed delivery records into this coordinator's own statuses. A follower sends nothing to agents, so it
 * shows what the leader has committed for them, and its own status only for its local proxy.
 */
export function withCommittedRecords(
  balancers: readonly BalancerSyncStatus[],
  state: Pick<StateView, "deliveries" | "rollouts">,
  {
    isLeader,
    coordinatorId,
    nowMs,
  }: { readonly isLeader: boolean; readonly coordinatorId: string; readonly nowMs: number },
): readonly BalancerSyncStatus[] {
  const records = { deliveries: state.deliveries, nowMs };
  return balancers.map((status) => {
    const rollout = state.rollouts.get(status.name);
    const proxies = status.proxies.map((proxy) => {
      const isOwn = isLeader || proxy.target === LOCAL_TARGET;
      const known = isOwn
        ? withCommittedAge(status.name, proxy, records)
        : committedStatus(status.name, proxy, records);
      const hold = rolloutHoldOf(rollout, uniqueProxyName(proxy.target, coordinatorId));
      return hold === null ? known : heldStatus(known, hold, status.wantedGeneration);
    });
    return { ...status, proxies, warnings: [...rolloutNotes(rollout), ...status.warnings] };
  });
}

/** Describes a canary rollout or a rollback (stored as phase "returned"). */
function rolloutNotes(rollout: RolloutRecord | undefined): readonly string[] {
  if (rollout === undefined) return [];
  const { balancer, revision, phase, canary, reason } = rollout;
  if (phase === "canary") {
    const progress =
      canary === "" ? "waiting for a healthy proxy to act as the canary" : `"${canary}" is the canary`;
    return [
      `Canary rollout of revision ${revision}: ${progress}; the other proxies follow after the canary period`,
    ];
  }
  if (phase !== "returned") return [];
  const cause = reason === "" ? "requested by an operator" : reason;
  return [
    `Rolled back to the settings from before revision ${revision} (${cause}); fix the configuration, or run "duckctl balancers rollback ${balancer} --undo"`,
  ];
}

/** Adjusts the status of a proxy that is held on the previous settings, and so differs from the configuration. */
function heldStatus(status: ProxySyncStatus, hold: RolloutHold, wantedGeneration: string): ProxySyncStatus {
  // An operator requested the rollback, so this is not a failure.
  if (hold.kind === "returned" && hold.reason === "") return status;
  const isInSync = status.state === "converged";
  if (hold.kind === "waits")
    return { ...status, wantedGeneration, state: isInSync ? "pending" : status.state };
  const error = `Rolled back to the previous settings (nodes are still updated): ${hold.reason}`;
  return isInSync ? { ...status, wantedGeneration, state: "failed", error } : status;
}

/** The committed delivery records, and the current Unix time. */
export type DeliveryRecords = Pick<StateView, "deliveries"> & { readonly nowMs: number };

/** Takes the age from the committed record, so that all coordinators, including a new leader, show the same. */
function withCommittedAge(
  balancer: string,
  proxy: ProxySyncStatus,
  { deliveries, nowMs }: DeliveryRecords,
): ProxySyncStatus {
  const known = deliveries.get(`${balancer}@${proxy.target}`);
  const isUncommitted = known?.appliedGeneration !== proxy.appliedGeneration || known.error !== proxy.error;
  return isUncommitted || proxy.target === LOCAL_TARGET
    ? proxy
    : { ...proxy, ageMs: Math.max(0, nowMs - known.atMs) };
}

/** Overlays a proxy's status with its committed record. Without a record, the proxy is pending. */
export function committedStatus(
  balancer: string,
  proxy: ProxySyncStatus,
  { deliveries, nowMs }: DeliveryRecords,
): ProxySyncStatus {
  const known = deliveries.get(`${balancer}@${proxy.target}`);
  if (known === undefined) return { ...proxy, state: "pending", error: "" };
  const { appliedGeneration, wantedGeneration, error } = known;
  const hasWanted = appliedGeneration === proxy.wantedGeneration;
  const isConverged = error === "" && hasWanted && appliedGeneration !== "";
  const isAbsent = error === NOT_CONNECTED;
  const { lagMs } = proxy;
  const isFailed = isAbsent || (error !== "" && wantedGeneration === proxy.wantedGeneration);
  return {
    ...proxy,
    appliedGeneration,
    observedGeneration: "",
    state: isConverged ? "converged" : isAbsent ? "unreachable" : isFailed ? "failed" : waitingState(lagMs),
    // The stored text is a protocol constant that released versions compare.
    error: isAbsent ? "The proxy is not connected to any coordinator" : isFailed ? error : "",
    // A disconnected proxy may still run the wanted generation.
    lagMs: isConverged || (isAbsent && hasWanted) ? 0 : lagMs,
    ageMs: Math.max(0, nowMs - known.atMs),
  };
}
