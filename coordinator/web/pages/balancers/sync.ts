/** Describes whether proxies run what they should. */
import { commaList } from "../../../../common/text/name-list.js";
import type { Tone } from "../../components/badge.js";
import type { BalancerJson } from "../../live/model.js";

export type ProxyJson = BalancerJson["proxies"][number];
type State = { readonly tone: Tone; readonly label: string };

/** Most urgent first. */
const STATES: Readonly<Record<string, State>> = {
  failed: { tone: "down", label: "Failed" },
  drifted: { tone: "down", label: "Drifted" },
  unreachable: { tone: "down", label: "Unreachable" },
  behind: { tone: "degraded", label: "Out of sync" },
  pending: { tone: "unknown", label: "Applying" },
  converged: { tone: "healthy", label: "In sync" },
};
const URGENCY = Object.keys(STATES);
const NAMES_SHOWN = 5;

export function proxyState({ state }: ProxyJson): State {
  return STATES[state] ?? { tone: "unknown", label: state };
}

/** Lower is more urgent. */
export function urgencyOf({ state }: ProxyJson): number {
  return URGENCY.indexOf(state);
}

export function mostUrgentFirst(proxies: readonly ProxyJson[]): readonly ProxyJson[] {
  return proxies.toSorted((left, right) => urgencyOf(left) - urgencyOf(right));
}

/** The state of the most urgent proxy. */
export function balancerState({ proxies }: BalancerJson): State {
  const [worst] = mostUrgentFirst(proxies);
  return worst === undefined ? { tone: "unknown", label: "No proxies" } : proxyState(worst);
}

export function isInSync({ state }: ProxyJson): boolean {
  return state === "converged";
}

/** Empty if unknown. What was observed counts more than what the proxy has accepted. */
export function runningGeneration({ observed, acknowledged }: ProxyJson): string {
  return observed || acknowledged;
}

export function connectionsOf(proxies: readonly ProxyJson[]): number {
  return proxies.reduce((sum, { health }) => sum + (health?.connections ?? 0), 0);
}

export function rolloutText({ rollout }: Pick<BalancerJson, "rollout">): string {
  if (rollout === null) return "";
  const { phase, canary, revision, rolledBackProxies } = rollout;
  if (phase === "rolledBack") return `Revision ${revision} is rolled back`;
  if (phase === "canary")
    return `Revision ${revision} ${canary === "" ? "is waiting for a canary" : `is on the canary ${canary}`}`;
  if (rolledBackProxies.length > 0)
    return `Revision ${revision} is rolled back on ${commaList(rolledBackProxies, NAMES_SHOWN)}`;
  return `Revision ${revision} is ${phase === "complete" ? "rolled out" : "being monitored"}`;
}
