/**
 * How things stand in a sentence that can be read out on the phone, the same on the page, in `duckctl status` and for
 * pagers. The worst comes first, and the rest is left to the list of problems. Pure.
 */
import { formatSpan } from "../../../common/text/duration.js";
import { describeCounts } from "../../../common/display/node-counts.js";
import type { NodeCounts } from "../../../common/display/node-counts.js";
import { counted } from "../../../common/text/plural.js";
import { andList } from "../../../common/text/name-list.js";
import { formatUtcTime } from "../../../common/text/time-format.js";

export type Situation = {
  /** Unix milliseconds. */
  readonly nowMs: number;
  /** Null: somebody leads. */
  readonly leaderless: {
    /** Coordinators that take no part, this one included; empty: an election is in progress. */
    readonly missing: readonly Omit<Absent, "sinceMs">[];
    /** Those of them that are reachable, but one side rejects the other: after a removal, for example. */
    readonly rejecting?: readonly string[];
    /** Unix milliseconds; null: nobody has led since this coordinator began. */
    readonly sinceMs: number | null;
  } | null;
  /** The leader, if it cannot commit changes. */
  readonly stalledLeader?: Gone[number] | undefined;
  /** Coordinators that do not answer while others decide. */
  readonly missing: readonly Absent[];
  /** With the state in etcd somebody leads even so. */
  readonly isMajorityAway: boolean;
  readonly clusters: readonly ClusterStanding[];
  readonly lateProxies: readonly LateProxy[];
  /** What else needs a person: what it is about, worst first. */
  readonly subjects: readonly string[];
  /** When a node or what is done about one changed last, Unix milliseconds; null: not as far as is known. */
  readonly changedAtMs: number | null;
};

export type ClusterStanding = NodeCounts & {
  readonly name: string;
  /** Nodes with a first state, and nodes that stayed unknown for longer than a start takes. */
  readonly judged: number;
  /** Nodes that are not healthy, without those that were healthy when they were last checked. */
  readonly lost: number;
  /** The nodes have roles, and no primary is up. */
  readonly lacksPrimary: boolean;
  /** Null: no node is lost. */
  readonly loss: Loss | null;
};

/** What went, and when each did. */
export type Gone = readonly { readonly name: string; /** Unix milliseconds. */ readonly sinceMs: number }[];

/** A coordinator that takes no part. `trouble`: the kind of fault that it reports; left out: it is unreachable. */
export type Absent = Gone[number] & { readonly trouble?: string | undefined };

export type Loss = {
  readonly nodes: Gone;
  /** "down", "degraded", "unhealthy" for a mix, or "flapping" while flap damping keeps them out. */
  readonly state: string;
  /** What was done about it, as sentences without the last full stop; empty: nothing. */
  readonly consequence: string;
};

export type LateProxy = {
  readonly name: string;
  /** Unix milliseconds. */
  readonly sinceMs: number;
  readonly consequence: string;
};

/** Younger news are told as what is: "nothing changed for 3 s" calms nobody. Milliseconds. */
const CALM_AFTER_MS = 60_000;

const TROUBLES: Readonly<Record<string, string>> = {
  "disk-full": "has a full disk",
  "disk-slow": "has a slow or stalled disk",
  "etcd-away": "cannot use etcd",
  "cannot-commit": "cannot commit changes",
};

export function headlineOf(situation: Situation): string {
  const known = situation.clusters.filter(
    ({ nodes, setAside, judged }) => nodes + setAside > 0 && nodes === judged,
  );
  return (
    leaderlessWords(situation) ??
    stalledWords(situation) ??
    minorityWords(situation) ??
    outageWords(known, situation) ??
    primaryWords(known, situation) ??
    lateWords(situation) ??
    lossWords(known, situation) ??
    listeningWords(situation) ??
    calmWords(situation)
  );
}

function leaderlessWords({ leaderless, nowMs }: Situation): string | null {
  if (leaderless === null) return null;
  const { missing, rejecting = [], sinceMs } = leaderless;
  const kept = "Load balancers keep their current configuration.";
  if (missing.length === 0) return `A leader election is in progress. ${kept}`;
  // The time is that of the leader's loss: a coordinator may have been unreachable long before.
  const what = sinceMs === null ? "No leader is elected" : `No leader since ${formatUtcTime(sinceMs, nowMs)}`;
  const rejected =
    rejecting.length === 0
      ? ""
      : `Connections between this coordinator and ${andList(rejecting)} are rejected.`;
  const why = absenceWords(
    missing.filter(({ name }) => !rejecting.includes(name)),
    (gone) => `${andList(gone.map(({ name }) => name))} ${gone.length === 1 ? "is" : "are"} unreachable`,
  );
  return [`${what}.`, rejected, why, kept].filter((each) => each !== "").join(" ");
}

function stalledWords({ stalledLeader, nowMs }: Situation): string | null {
  if (stalledLeader === undefined) return null;
  const { name, sinceMs } = stalledLeader;
  return `The leader, ${name}, has been unable to commit changes since ${formatUtcTime(sinceMs, nowMs)}. Node states may be out of date, and no failover is possible.`;
}

function minorityWords({ isMajorityAway, missing, nowMs }: Situation): string | null {
  if (!isMajorityAway) return null;
  return `${absenceWords(missing, (gone) => goneWords(gone, "unreachable", nowMs))} Without a quorum, failed nodes cannot be marked down.`;
}

/** A coordinator that reports a fault is reachable, so the sentence names the fault. */
function absenceWords<Item extends Omit<Absent, "sinceMs">>(
  absent: readonly Item[],
  describeUnreachable: (unreachable: readonly Item[]) => string,
): string {
  const sentences = absent.flatMap(({ name, trouble }) =>
    trouble === undefined
      ? []
      : [`Coordinator ${name} ${TROUBLES[trouble] ?? `cannot write its log (${trouble})`}.`],
  );
  const unreachable = absent.filter(({ trouble }) => trouble === undefined);
  const who = unreachable.length === 1 ? "Coordinator" : "Coordinators";
  if (unreachable.length > 0) sentences.push(`${who} ${describeUnreachable(unreachable)}.`);
  return sentences.join(" ");
}

function outageWords(clusters: readonly ClusterStanding[], { nowMs }: Situation): string | null {
  const dead = clusters.filter(({ nodes, lost }) => lost === nodes);
  if (dead.length === 0) return null;
  const all = andList(dead.map(({ name }) => name));
  const others = alsoAffected(clusters, dead);
  if (dead.every(({ nodes }) => nodes === 0)) return `All nodes of ${all} are set aside.${others}`;
  // An outage begins with the loss of the last node. A cluster that was set aside as a whole has no such time.
  const gone = dead.flatMap(({ name, loss }) =>
    loss === null ? [] : [{ name, sinceMs: Math.max(...loss.nodes.map(({ sinceMs }) => sinceMs)) }],
  );
  if (gone.length < dead.length) return `No healthy nodes in ${all}.${others}`;
  const { names, since, isAtOnce } = goneSince(gone, nowMs);
  return `No healthy nodes in ${names}${isAtOnce ? ` since ${since}` : ""}.${others}`;
}

/** The affected clusters that the headline has not named. */
function alsoAffected(clusters: readonly ClusterStanding[], named: readonly ClusterStanding[]): string {
  const others = clusters.filter((each) => (each.lost > 0 || each.lacksPrimary) && !named.includes(each));
  return others.length === 0 ? "" : ` Also affected: ${andList(others.map(({ name }) => name))}.`;
}

function primaryWords(known: readonly ClusterStanding[], situation: Situation): string | null {
  const found = known.find(({ lacksPrimary }) => lacksPrimary);
  if (found === undefined) return null;
  return `${describeCounts(found, found.name)}. No primary is available.${lostWords(found, situation)}${alsoAffected(known, [found])}`;
}

function lateWords({ lateProxies, nowMs }: Situation): string | null {
  // A host may have proxies of several balancers.
  const byName = new Map<string, LateProxy>();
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

function lossWords(known: readonly ClusterStanding[], situation: Situation): string | null {
  const share = ({ lost, nodes }: ClusterStanding): number => lost / nodes;
  const [worst, ...more] = known
    .filter(({ lost }) => lost > 0)
    .sort((left, right) => share(right) - share(left));
  if (worst === undefined) return null;
  return `${describeCounts(worst, worst.name)}.${lostWords(worst, situation)}${alsoAffected(more, [])}`;
}

/** Who is missed, since when, and what was done about it. */
function lostWords({ loss }: ClusterStanding, { nowMs }: Situation): string {
  if (loss === null) return "";
  const { nodes, state, consequence } = loss;
  return ` ${goneWords(nodes, state, nowMs)}.${sentence(consequence)}`;
}

/** `a has been down since 03:07:00 UTC`, or `a (since 03:07:00 UTC) and b are down` if b failed later. */
function goneWords(gone: Gone, state: string, nowMs: number): string {
  const { names, since, isAtOnce } = goneSince(gone, nowMs);
  if (!isAtOnce) return `${names} are ${state}`;
  return `${names} ${gone.length === 1 ? "has" : "have"} been ${state} since ${since}`;
}

/** Oldest first. If the times differ, the first name carries its time. */
function goneSince(
  gone: Gone,
  nowMs: number,
): { readonly names: string; readonly since: string; readonly isAtOnce: boolean } {
  const inOrder = [...gone].sort((left, right) => left.sinceMs - right.sinceMs);
  const times = inOrder.map(({ sinceMs }) => formatUtcTime(sinceMs, nowMs));
  const [since = ""] = times;
  const isAtOnce = since === times.at(-1);
  const names = inOrder.map(({ name }, at) => (at > 0 || isAtOnce ? name : `${name} (since ${since})`));
  return { names: andList(names), since, isAtOnce };
}

function sentence(words: string): string {
  return words === "" ? "" : ` ${words}.`;
}

function listeningWords({ clusters }: Situation): string | null {
  const nodes = total(clusters, "nodes");
  const judged = total(clusters, "judged");
  if (clusters.length === 0) return "No clusters are configured.";
  return judged < nodes ? `${judged} of ${counted(nodes, "node")} checked, ${nodes - judged} unknown.` : null;
}

function calmWords({ clusters, missing, subjects, changedAtMs, nowMs }: Situation): string {
  const nodes = total(clusters, "nodes");
  const all = describeCounts({
    nodes,
    healthy: total(clusters, "healthy"),
    setAside: total(clusters, "setAside"),
  });
  if (missing.length > 0)
    return `${all}. ${absenceWords(missing, (gone) => goneWords(gone, "unreachable", nowMs))}`;
  if (subjects.length > 0)
    return `${all}, but ${andList(subjects)} ${subjects.length === 1 ? "needs" : "need"} attention.`;
  const calmMs = changedAtMs === null || nodes === 0 ? 0 : nowMs - changedAtMs;
  return calmMs < CALM_AFTER_MS ? `${all}.` : `${all}. Nothing has changed for ${formatSpan(calmMs)}.`;
}

function total(clusters: readonly ClusterStanding[], what: keyof NodeCounts | "judged"): number {
  return clusters.reduce((sum, cluster) => sum + cluster[what], 0);
}
