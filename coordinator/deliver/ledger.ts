import type { ProxyHealth } from "../../common/model/delivery.js";
import { NOT_CONNECTED } from "../state/proxies/deliveries.js";
import type { RolloutRecord, StateView } from "../state/model.js";
import { holdOf } from "../state/proxies/rollouts.js";
import type { Hold } from "../state/proxies/rollouts.js";

/** How one proxy stands to what it should run. */
export type DeliveryState =
  | "converged"
  /** Ordered, not answered; or nothing may be ordered yet. */
  | "pending"
  /** Ordered, and not answered for so long that its traffic may go where it should not. */
  | "behind"
  | "failed"
  /** It had converged and was then seen to differ. */
  | "drifted"
  | "unreachable";

/** The convergence ledger's line for one proxy. */
export type LedgerLine = {
  /** Agent id, or `local`. */
  readonly target: string;
  readonly wantedGeneration: string;
  readonly appliedGeneration: string;
  readonly observedGeneration: string;
  readonly state: DeliveryState;
  readonly error: string;
  readonly warnings: readonly string[];
  /** Milliseconds since the last answer; since the first order when there was none. */
  readonly ageMs: number;
  /** For how long it has not run what it should, milliseconds; 0: it does, or nothing is wanted yet. */
  readonly lagMs: number;
  readonly method: string;
  readonly durationMs: number;
  /** How the proxy itself is doing, some seconds ago at most; null where nobody can tell. */
  readonly health: ProxyHealth | null;
};

/** One balancer: what is rendered, and what became of it. */
export type BalancerLine = {
  readonly name: string;
  readonly wantedGeneration: string;
  /** The rendered text. */
  readonly config: string;
  /** From rendering, also what it waits for; and from the proxies. */
  readonly warnings: readonly string[];
  /** Why nothing can be rendered: the proxies stay as they are. Empty: it can. */
  readonly refusals: readonly string[];
  readonly proxies: readonly LedgerLine[];
  /** Why there are no proxies; empty: there are some. */
  readonly unclaimed: string;
};

/** A proxy takes an order within a fraction of a second, also where that means a reload. Milliseconds. */
const BEHIND_AFTER_MS = 2_000;

/** Of a proxy that has an order and has not said what became of it. */
export function waitingState(lagMs: number): DeliveryState {
  return lagMs < BEHIND_AFTER_MS ? "pending" : "behind";
}

/** Names the proxy beside a coordinator in its ledger. */
export const LOCAL_TARGET = "local";

/** A proxy's name where those beside several coordinators have to be told apart. */
export function rolloutName(target: string, coordinatorId: string): string {
  return target === LOCAL_TARGET ? `${LOCAL_TARGET}@${coordinatorId}` : target;
}

/**
 * The ledger as a coordinator shows it: the leader its own; any other what the leader has committed of the
 * agents' proxies, as it orders nothing from them itself, and its own for the proxy beside it.
 */
export function committedLedger(
  lines: readonly BalancerLine[],
  state: Pick<StateView, "deliveries" | "rollouts">,
  {
    isLeader,
    coordinatorId,
    nowMs,
  }: { readonly isLeader: boolean; readonly coordinatorId: string; readonly nowMs: number },
): readonly BalancerLine[] {
  const news = { deliveries: state.deliveries, nowMs };
  return lines.map((line) => {
    const rollout = state.rollouts.get(line.name);
    const proxies = line.proxies.map((proxy) => {
      const isOwn = isLeader || proxy.target === LOCAL_TARGET;
      const known = isOwn ? withCommittedAge(line.name, proxy, news) : committedLine(line.name, proxy, news);
      const hold = holdOf(rollout, rolloutName(proxy.target, coordinatorId));
      return hold === null ? known : heldLine(known, hold, line.wantedGeneration);
    });
    return { ...line, proxies, warnings: [...rolloutNotes(rollout), ...line.warnings] };
  });
}

/** What is under way with a balancer's settings, for people. */
function rolloutNotes(rollout: RolloutRecord | undefined): readonly string[] {
  if (rollout === undefined) return [];
  const { balancer, revision, phase, canary, reason } = rollout;
  if (phase === "canary") {
    const who =
      canary === "" ? "waiting for a healthy proxy to act as the canary" : `"${canary}" is the canary`;
    return [
      `Canary rollout of revision ${revision}: ${who}; the other proxies follow after the canary period`,
    ];
  }
  if (phase !== "returned") return [];
  const why = reason === "" ? "requested by an operator" : reason;
  return [
    `Rolled back to the settings from before revision ${revision} (${why}); fix the configuration, or run "duckctl balancers rollback ${balancer} --undo"`,
  ];
}

/** A proxy with its settings from before has what it is told, and not what the configuration says. */
function heldLine(line: LedgerLine, hold: Hold, wantedGeneration: string): LedgerLine {
  // Somebody wants it so.
  if (hold.kind === "returned" && hold.reason === "") return line;
  const isThere = line.state === "converged";
  if (hold.kind === "waits") return { ...line, wantedGeneration, state: isThere ? "pending" : line.state };
  const error = `Rolled back to the previous settings (nodes are still updated): ${hold.reason}`;
  return isThere ? { ...line, wantedGeneration, state: "failed", error } : line;
}

/** What was committed of deliveries; `nowMs` in Unix milliseconds. */
export type DeliveryNews = Pick<StateView, "deliveries"> & { readonly nowMs: number };

/** As old as the committed news of it: a new leader heard of them a moment ago, and all should tell the same. */
function withCommittedAge(
  balancer: string,
  proxy: LedgerLine,
  { deliveries, nowMs }: DeliveryNews,
): LedgerLine {
  const known = deliveries.get(`${balancer}@${proxy.target}`);
  const isNews = known?.appliedGeneration !== proxy.appliedGeneration || known.error !== proxy.error;
  return isNews || proxy.target === LOCAL_TARGET
    ? proxy
    : { ...proxy, ageMs: Math.max(0, nowMs - known.atMs) };
}

/** A proxy's line by what was committed of it; what is given stands where that says nothing. */
export function committedLine(
  balancer: string,
  proxy: LedgerLine,
  { deliveries, nowMs }: DeliveryNews,
): LedgerLine {
  const known = deliveries.get(`${balancer}@${proxy.target}`);
  if (known === undefined) return { ...proxy, state: "pending", error: "" };
  const { appliedGeneration, wantedGeneration, error } = known;
  const hasWanted = appliedGeneration === proxy.wantedGeneration;
  const isConverged = error === "" && hasWanted;
  const isGone = error === NOT_CONNECTED;
  const { lagMs } = proxy;
  const isFailed = isGone || (error !== "" && wantedGeneration === proxy.wantedGeneration);
  return {
    ...proxy,
    appliedGeneration,
    observedGeneration: "",
    state: isConverged ? "converged" : isGone ? "unreachable" : isFailed ? "failed" : waitingState(lagMs),
    // The stored text is a protocol constant that released versions compare.
    error: isGone ? "The proxy is not connected to any coordinator" : isFailed ? error : "",
    // One that is gone may have all the same what is wanted.
    lagMs: isConverged || (isGone && hasWanted) ? 0 : lagMs,
    ageMs: Math.max(0, nowMs - known.atMs),
  };
}
