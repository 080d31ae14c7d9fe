/**
 * Builds the headline: a short summary of the worst current problem, shared by the web UI, `duckctl status` and
 * notifications. Other problems appear only in the problem list. Pure; all times are Unix milliseconds.
 */
import { formatSpan } from "../../../common/text/duration.js";
import { describeCounts } from "../../../common/display/node-counts.js";
import type { NodeCounts } from "../../../common/display/node-counts.js";
import { counted } from "../../../common/text/plural.js";
import { andList } from "../../../common/text/name-list.js";
import { formatUtcTime } from "../../../common/text/time-format.js";

export type HeadlineInput = {
  readonly nowMs: number;
  /** Details of the leader's absence. Null if there is a leader. */
  readonly leaderless: {
    /** Unavailable coordinators, possibly including this one. Empty if an election is in progress. */
    readonly missing: readonly Omit<UnavailableCoordinator, "sinceMs">[];
    /** The missing ones that are reachable but whose connections are rejected, for example after a removal. */
    readonly rejecting?: readonly string[];
    /** When the leader was lost. Null if there has been no leader since this coordinator started. */
    readonly sinceMs: number | null;
  } | null;
  /** The leader, if it cannot commit changes. */
  readonly stalledLeader?: TimedFailures[number] | undefined;
  /** Coordinators that are unavailable although there is a leader. */
  readonly missing: readonly UnavailableCoordinator[];
  /** With etcd as the store, there can be a leader without a quorum of coordinators. */
  readonly isQuorumLost: boolean;
  readonly clusters: readonly ClusterHealth[];
  readonly lateProxies: readonly LaggingProxy[];
  /** A sentence about a Kubernetes Service that does not follow the primary. */
  readonly misroutedService?: string | undefined;
  /** The subjects of the other problems, most severe first. */
  readonly subjects: readonly string[];
  /** When a node's state or its handling last changed. Null if no change is known. */
  readonly changedAtMs: number | null;
};

export type ClusterHealth = NodeCounts & {
  readonly name: string;
  /** Nodes that have had a first state, or have stayed unknown for longer than a normal start. */
  readonly assessed: number;
  /** The number of lost nodes: unhealthy or flap-damped. An unknown node counts by its last known state. */
  readonly lost: number;
  /** Nodes whose state is healthy, although their checks fail or have no results yet. */
  readonly unconfirmed?: number;
  /** The nodes have roles, and no primary is up. */
  readonly lacksPrimary: boolean;
  /** Details of the lost nodes. Null if there are none. */
  readonly loss: NodeLoss | null;
};

export type TimedFailures = readonly { readonly name: string; readonly sinceMs: number }[];

/** An unavailable coordinator. `trouble` is the fault that it reports; without one, it is unreachable. */
export type UnavailableCoordinator = TimedFailures[number] & { readonly trouble?: string | undefined };

export type NodeLoss = {
  readonly nodes: TimedFailures;
  /** When the last of them failed, if that is known. A change between down and degraded is no new failure. */
  readonly lastFailedMs?: number | undefined;
  /** "down", "degraded", "unhealthy" for a mix, or "flapping" while flap damping keeps them out. */
  readonly state: string;
  /** The effects, as sentences without the final full stop. May be empty. */
  readonly consequence: string;
};

export type LaggingProxy = {
  readonly name: string;
  readonly sinceMs: number;
  readonly consequence: string;
};

/** The time since the last change is mentioned only above this: "nothing has changed for 3 s" is not reassuring. */
const STABLE_AFTER_MS = 60_000;

const FAULT_TEXTS: Readonly<Record<string, string>> = {
  "disk-full": "has a full disk",
  "disk-slow": "has a slow or stalled disk",
  "etcd-away": "cannot use etcd",
  "cannot-commit": "cannot commit changes",
};

export function headlineOf(input: HeadlineInput): string {
  const known = input.clusters.filter(
    ({ nodes, setAside, assessed }) => nodes + setAside > 0 && nodes === assessed,
  );
  return (
    leaderlessText(input) ??
    stalledLeaderText(input) ??
    quorumLostText(input) ??
    outageText(known, input) ??
    noPrimaryText(known, input) ??
    input.misroutedService ??
    laggingProxyText(input) ??
    partialLossText(known, input) ??
    unconfirmedText(input) ??
    startupText(input) ??
    healthyText(input)
  );
}

function leaderlessText({ leaderless, nowMs }: HeadlineInput): string | null {
  if (leaderless === null) return null;
  const { missing, rejecting = [], sinceMs } = leaderless;
  const reassurance = "Load balancers keep their current configuration.";
  if (missing.length === 0) return `A leader election is in progress. ${reassurance}`;
  // This is when the leader was lost. A coordinator may have been unreachable for much longer.
  const lead = sinceMs === null ? "No leader is elected" : `No leader since ${formatUtcTime(sinceMs, nowMs)}`;
  const rejected =
    rejecting.length === 0
      ? ""
      : `Connections between this coordinator and ${andList(rejecting)} are rejected.`;
  const causes = unavailableText(
    missing.filter(({ name }) => !rejecting.includes(name)),
    (failures) =>
      `${andList(failures.map(({ name }) => name))} ${failures.length === 1 ? "is" : "are"} unreachable`,
  );
  return [`${lead}.`, rejected, causes, reassurance].filter((each) => each !== "").join(" ");
}

function stalledLeaderText({ stalledLeader, nowMs }: HeadlineInput): string | null {
  if (stalledLeader === undefined) return null;
  const { name, sinceMs } = stalledLeader;
  return `The leader, ${name}, has been unable to commit changes since ${formatUtcTime(sinceMs, nowMs)}. Node states may be out of date, and no failover is possible.`;
}

function quorumLostText({ isQuorumLost, missing, nowMs }: HeadlineInput): string | null {
  if (!isQuorumLost) return null;
  return `${unavailableText(missing, (failures) => failuresText(failures, "unreachable", nowMs))} Without a quorum, failed nodes cannot be marked down.`;
}

/** A coordinator that reports a fault is reachable, so the sentence names the fault. */
function unavailableText<Item extends Omit<UnavailableCoordinator, "sinceMs">>(
  coordinators: readonly Item[],
  describeUnreachable: (unreachable: readonly Item[]) => string,
): string {
  const sentences = coordinators.flatMap(({ name, trouble }) =>
    trouble === undefined
      ? []
      : [`Coordinator ${name} ${FAULT_TEXTS[trouble] ?? `cannot write its log (${trouble})`}.`],
  );
  const unreachable = coordinators.filter(({ trouble }) => trouble === undefined);
  const noun = unreachable.length === 1 ? "Coordinator" : "Coordinators";
  if (unreachable.length > 0) sentences.push(`${noun} ${describeUnreachable(unreachable)}.`);
  return sentences.join(" ");
}

function outageText(clusters: readonly ClusterHealth[], { nowMs }: HeadlineInput): string | null {
  const outages = clusters.filter(({ nodes, lost }) => lost === nodes);
  if (outages.length === 0) return null;
  const all = andList(outages.map(({ name }) => name));
  const others = alsoAffected(clusters, outages);
  if (outages.every(({ nodes }) => nodes === 0)) return `All nodes of ${all} are set aside.${others}`;
  // An outage starts when the last node fails. A cluster whose nodes are all set aside has no such time.
  const failures = outages.flatMap(({ name, loss }) =>
    loss === null
      ? []
      : [{ name, sinceMs: loss.lastFailedMs ?? Math.max(...loss.nodes.map(({ sinceMs }) => sinceMs)) }],
  );
  if (failures.length < outages.length) return `No healthy nodes in ${all}.${others}`;
  const { names, since, isSimultaneous } = failuresSince(failures, nowMs);
  return `No healthy nodes in ${names}${isSimultaneous ? ` since ${since}` : ""}.${others}`;
}

/** The affected clusters that the headline has not named. */
function alsoAffected(clusters: readonly ClusterHealth[], named: readonly ClusterHealth[]): string {
  const others = clusters.filter(
    (each) => (lostOrEjected(each) > 0 || each.lacksPrimary) && !named.includes(each),
  );
  return others.length === 0 ? "" : ` Also affected: ${andList(others.map(({ name }) => name))}.`;
}

function noPrimaryText(known: readonly ClusterHealth[], input: HeadlineInput): string | null {
  const found = known.find(({ lacksPrimary }) => lacksPrimary);
  if (found === undefined) return null;
  return `${describeCounts(found, found.name)}. No primary is available.${lostNodesText(found, input)}${alsoAffected(known, [found])}`;
}

function laggingProxyText({ lateProxies, nowMs }: HeadlineInput): string | null {
  // A host may run proxies of several load balancers.
  const byName = new Map<string, LaggingProxy>();
  for (const proxy of lateProxies) {
    const known = byName.get(proxy.name);
    if (known === undefined || proxy.sinceMs < known.sinceMs) byName.set(proxy.name, proxy);
  }
  const [first] = byName.values();
  if (first === undefined) return null;
  if (byName.size > 1) return `Load balancers out of sync: ${andList([...byName.keys()])}.`;
  const { name, sinceMs, consequence } = first;
  return `Load balancer ${name} has been out of sync since ${formatUtcTime(sinceMs, nowMs)}.${sentence(consequence)}`;
}

function partialLossText(known: readonly ClusterHealth[], input: HeadlineInput): string | null {
  const share = (cluster: ClusterHealth): number => lostOrEjected(cluster) / cluster.nodes;
  const [worst, ...more] = known
    .filter((cluster) => lostOrEjected(cluster) > 0)
    .sort((left, right) => share(right) - share(left));
  if (worst === undefined) return null;
  return `${describeCounts(worst, worst.name)}.${lostNodesText(worst, input)}${alsoAffected(more, [])}`;
}

function lostOrEjected({ lost, ejected = 0 }: ClusterHealth): number {
  return lost + ejected;
}

/** Names the lost nodes, when they failed, and the effects. */
function lostNodesText({ loss }: ClusterHealth, { nowMs }: HeadlineInput): string {
  if (loss === null) return "";
  const { nodes, state, consequence } = loss;
  return ` ${failuresText(nodes, state, nowMs)}.${sentence(consequence)}`;
}

/** `a has been down since 03:07:00 UTC`, or `a (since 03:07:00 UTC) and b are down` if b failed later. */
function failuresText(failures: TimedFailures, state: string, nowMs: number): string {
  const { names, since, isSimultaneous } = failuresSince(failures, nowMs);
  if (!isSimultaneous) return `${names} are ${state}`;
  return `${names} ${failures.length === 1 ? "has" : "have"} been ${state} since ${since}`;
}

/** Lists the names, oldest failure first. If the times differ, the first name carries its time. */
function failuresSince(
  failures: TimedFailures,
  nowMs: number,
): { readonly names: string; readonly since: string; readonly isSimultaneous: boolean } {
  const inOrder = [...failures].sort((left, right) => left.sinceMs - right.sinceMs);
  const times = inOrder.map(({ sinceMs }) => formatUtcTime(sinceMs, nowMs));
  const [since = ""] = times;
  const isSimultaneous = since === times.at(-1);
  const names = inOrder.map(({ name }, at) => (at > 0 || isSimultaneous ? name : `${name} (since ${since})`));
  return { names: andList(names), since, isSimultaneous };
}

function sentence(text: string): string {
  return text === "" ? "" : ` ${text}.`;
}

function unconfirmedText({ clusters }: HeadlineInput): string | null {
  const count = total(clusters, "unconfirmed");
  if (count === 0) return null;
  return `${count} of ${counted(total(clusters, "nodes"), "node")} ${count === 1 ? "is" : "are"} not confirmed as healthy.`;
}

function startupText({ clusters }: HeadlineInput): string | null {
  const nodes = total(clusters, "nodes");
  const checked = total(clusters, "assessed");
  if (clusters.length === 0) return "No clusters are configured.";
  return checked < nodes
    ? `${checked} of ${counted(nodes, "node")} checked, ${nodes - checked} unknown.`
    : null;
}

function healthyText({ clusters, missing, subjects, changedAtMs, nowMs }: HeadlineInput): string {
  const nodes = total(clusters, "nodes");
  const all = describeCounts({
    nodes,
    healthy: total(clusters, "healthy"),
    setAside: total(clusters, "setAside"),
  });
  if (missing.length > 0)
    return `${all}. ${unavailableText(missing, (failures) => failuresText(failures, "unreachable", nowMs))}`;
  // A subject without a name, such as "coordinators", is a plural.
  const isSingular = subjects.length === 1 && !/^\w+s$/.test(subjects.join());
  if (subjects.length > 0)
    return `${all}, but ${andList(subjects)} ${isSingular ? "needs" : "need"} attention.`;
  const stableMs = changedAtMs === null || nodes === 0 ? 0 : nowMs - changedAtMs;
  return stableMs < STABLE_AFTER_MS ? `${all}.` : `${all}. Nothing has changed for ${formatSpan(stableMs)}.`;
}

function total(
  clusters: readonly ClusterHealth[],
  term: keyof NodeCounts | "assessed" | "unconfirmed",
): number {
  return clusters.reduce((sum, cluster) => sum + (cluster[term] ?? 0), 0);
}
