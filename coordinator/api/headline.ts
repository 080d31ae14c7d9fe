/**
 * How things stand in a sentence that can be read out on the phone, the same on the page, in `duckctl status` and for
 * pagers. The worst comes first, and the rest is left to the list of problems. Pure.
 */
import { describeCounts } from "../../common/node-counts.js";
import type { NodeCounts } from "../../common/node-counts.js";
import { spanWords, timeWords } from "../../common/time-words.js";
import { joined } from "./consequences.js";

export type Situation = {
  /** Unix milliseconds. */
  readonly nowMs: number;
  /** Null: somebody leads. */
  readonly leaderless: {
    /** Of the coordinators, those that do not answer; empty: an election is under way. */
    readonly missing: readonly string[];
    /** This coordinator, if that is because it cannot use its etcd. */
    readonly withoutEtcd?: string | undefined;
    /** Unix milliseconds; null: nobody has led since this coordinator began. */
    readonly sinceMs: number | null;
  } | null;
  /** Coordinators that do not answer while others decide. */
  readonly missing: Gone;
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

export type Loss = {
  readonly nodes: Gone;
  /** "down", "degraded", "unhealthy" for a mix, or "kept out" by flap damping. */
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

export function headlineOf(situation: Situation): string {
  const known = situation.clusters.filter(
    ({ nodes, setAside, judged }) => nodes + setAside > 0 && nodes === judged,
  );
  return (
    leaderlessWords(situation) ??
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
  const { missing, withoutEtcd, sinceMs } = leaderless;
  const gone =
    missing.length === 0 ? null : `${joined(missing)} ${missing.length === 1 ? "is" : "are"} missing`;
  const why = withoutEtcd === undefined ? gone : `${withoutEtcd} cannot use etcd`;
  // Who went first may have been missing long before that.
  const what =
    why === null || sinceMs === null
      ? "Nothing is decided"
      : `Nothing has been decided since ${timeWords(sinceMs, nowMs)}`;
  return `${why ?? "The coordinators are choosing a leader"}. ${what}; proxies keep what they have.`;
}

function minorityWords({ isMajorityAway, missing, nowMs }: Situation): string | null {
  if (!isMajorityAway) return null;
  return `${goneWords(missing, "missing", nowMs)}. No majority is left to call a node down.`;
}

function outageWords(clusters: readonly ClusterStanding[], { nowMs }: Situation): string | null {
  const dead = clusters.filter(({ nodes, lost }) => lost === nodes);
  if (dead.length === 0) return null;
  const all = joined(dead.map(({ name }) => name));
  if (dead.every(({ nodes }) => nodes === 0)) return `All nodes of ${all} are set aside.`;
  // An outage begins with the loss of the last node. A cluster that was set aside as a whole has no such time.
  const gone = dead.flatMap(({ name, loss }) =>
    loss === null ? [] : [{ name, sinceMs: Math.max(...loss.nodes.map(({ sinceMs }) => sinceMs)) }],
  );
  if (gone.length < dead.length) return `No healthy nodes in ${all}.`;
  const { names, since, isAtOnce } = goneSince(gone, nowMs);
  return `No healthy nodes in ${names}${isAtOnce ? "" : ", the first"} since ${since}.`;
}

function primaryWords(known: readonly ClusterStanding[], situation: Situation): string | null {
  const found = known.find(({ lacksPrimary }) => lacksPrimary);
  if (found === undefined) return null;
  return `${describeCounts(found, found.name)}. No primary is available.${lostWords(found, situation)}`;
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
  if (byName.size > 1) {
    const names = [...byName.keys()].map((name, at) => (at === 0 ? name : name.replace(/^The /, "the ")));
    return `${joined(names)} are behind.`;
  }
  const { name, sinceMs, consequence } = first;
  return `${name} has been behind since ${timeWords(sinceMs, nowMs)}.${sentence(consequence)}`;
}

function lossWords(known: readonly ClusterStanding[], situation: Situation): string | null {
  const share = ({ lost, nodes }: ClusterStanding): number => lost / nodes;
  const [worst, ...more] = known
    .filter(({ lost }) => lost > 0)
    .sort((left, right) => share(right) - share(left));
  if (worst === undefined) return null;
  const others = more.length === 0 ? "" : ` Also affected: ${joined(more.map(({ name }) => name))}.`;
  return `${describeCounts(worst, worst.name)}.${lostWords(worst, situation)}${others}`;
}

/** Who is missed, since when, and what was done about it. */
function lostWords({ loss }: ClusterStanding, { nowMs }: Situation): string {
  if (loss === null) return "";
  const { nodes, state, consequence } = loss;
  return ` ${goneWords(nodes, state, nowMs)}.${sentence(consequence)}`;
}

/** `a has been down since 03:07:00 UTC`; of several that went one after the other it tells when that began. */
function goneWords(gone: Gone, state: string, nowMs: number): string {
  const { names, since, isAtOnce } = goneSince(gone, nowMs);
  if (!isAtOnce) return `${names} are ${state}, the first since ${since}`;
  return `${names} ${gone.length === 1 ? "has" : "have"} been ${state} since ${since}`;
}

/** Who went first comes first. */
function goneSince(
  gone: Gone,
  nowMs: number,
): { readonly names: string; readonly since: string; readonly isAtOnce: boolean } {
  const inOrder = [...gone].sort((left, right) => left.sinceMs - right.sinceMs);
  const times = inOrder.map(({ sinceMs }) => timeWords(sinceMs, nowMs));
  const names = joined(inOrder.map(({ name }) => name));
  return { names, since: times[0] ?? "", isAtOnce: times[0] === times.at(-1) };
}

function sentence(words: string): string {
  return words === "" ? "" : ` ${words}.`;
}

function listeningWords({ clusters }: Situation): string | null {
  const nodes = total(clusters, "nodes");
  const judged = total(clusters, "judged");
  if (clusters.length === 0) return "No clusters are configured.";
  return judged < nodes ? `${judged} of ${nodes} nodes checked, ${nodes - judged} unknown.` : null;
}

function calmWords({ clusters, missing, subjects, changedAtMs, nowMs }: Situation): string {
  const nodes = total(clusters, "nodes");
  const all = describeCounts({
    nodes,
    healthy: total(clusters, "healthy"),
    setAside: total(clusters, "setAside"),
  });
  if (missing.length > 0) {
    const who = missing.length === 1 ? "Coordinator" : "Coordinators";
    return `${all}. ${who} ${goneWords(missing, "missing", nowMs)}.`;
  }
  if (subjects.length > 0)
    return `${all}, but ${joined(subjects)} ${subjects.length === 1 ? "needs" : "need"} attention.`;
  const calmMs = changedAtMs === null || nodes === 0 ? 0 : nowMs - changedAtMs;
  return calmMs < CALM_AFTER_MS ? `${all}.` : `${all}. Nothing has changed for ${spanWords(calmMs)}.`;
}

function total(clusters: readonly ClusterStanding[], what: keyof NodeCounts | "judged"): number {
  return clusters.reduce((sum, cluster) => sum + cluster[what], 0);
}
