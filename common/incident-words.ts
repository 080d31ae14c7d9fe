import type { Casualty, IncidentNews } from "./model/incident.js";
import { describeCounts } from "./node-counts.js";
import { spanWords, timeWords } from "./time-words.js";

export type IncidentWords = {
  /** For a list, a subject or a small screen. */
  readonly title: string;
  /** What, since when, why, and who is left, as it can be read aloud. */
  readonly text: string;
};

const NAMED_MAX = 3;

/** As people are told it. @param nowMs Unix milliseconds. */
export function toldWords(news: IncidentNews, nowMs: number): IncidentWords {
  const spoken = (cluster: Casualty): Casualty => ({
    ...cluster,
    examples: cluster.examples.map((each) => ({ ...each, cause: spokenCause(each.cause) })),
  });
  const [first, ...others] = news.clusters;
  return incidentWords({ ...news, clusters: [spoken(first), ...others.map(spoken)] }, nowMs);
}

/** `http: timed out` of `http: timedOut`, and `http: refused` of `http: refused (connect ECONNREFUSED 10.0.0.1:80)`. */
export function spokenCause(cause: string): string {
  return cause
    .replace(/ \((?:connect|read|write|getaddrinfo) E[A-Z_][^()]*\)$/, "")
    .replace(
      /^(\S+: [a-z]+)([A-Z])/,
      (_, start: string, letter: string) => `${start} ${letter.toLowerCase()}`,
    );
}

/** With causes as checks tell them. All members keep these words in their state, so they stay the same in all versions. */
export function incidentWords(news: IncidentNews, nowMs: number): IncidentWords {
  const { phase, sinceMs, untilMs, clusters, acknowledged } = news;
  const names = named(clusters.map(({ name }) => name));
  const isOne = clusters.length === 1;
  switch (phase) {
    case "opened":
      return { title: `${names}: ${shortOf(clusters)}`, text: standingWords(news, nowMs) };
    case "worse":
      return {
        title: `${names}, worse: ${shortOf(clusters)}`,
        text: `It got worse. ${standingWords(news, nowMs)}`,
      };
    case "unacknowledged":
      return {
        title: `${names}, nobody looks after it: ${shortOf(clusters)}`,
        text: `Nobody looks after this yet. ${standingWords(news, nowMs)}`,
      };
    case "acknowledged": {
      const until = acknowledged?.untilMs == null ? "" : ` until ${timeWords(acknowledged.untilMs, nowMs)}`;
      const title = `${callerWords(acknowledged?.by ?? "")} looks after ${names}${until}`;
      return { title, text: `${title}.` };
    }
    case "over": {
      const span = spanWords((untilMs ?? nowMs) - sinceMs);
      if (news.aside !== undefined) {
        const failed =
          news.aside === 1 ? "the node that failed is" : `the ${news.aside} nodes that failed are`;
        const title = `${names}: over after ${span}, because ${failed} set aside`;
        return { title, text: `${title}. ${worstWords(clusters)}` };
      }
      const title = `${names} ${isOne ? "is" : "are"} healthy again after ${span}`;
      return { title, text: `${title}. ${worstWords(clusters)}` };
    }
  }
}

/** `alice` of `api:client "alice" at 10.0.0.7:50312` */
export function callerWords(by: string): string {
  return /"([^"]+)"/.exec(by)?.[1] ?? by.replace(/^api:/, "");
}

function standingWords({ clusters, sinceMs }: IncidentNews, nowMs: number): string {
  const since = timeWords(sinceMs, nowMs);
  const writeless = clusters.filter(({ lacksPrimary }) => lacksPrimary).map(({ name }) => name);
  const lost = total(clusters, "lost");
  if (lost === 0) return `Nobody has taken writes in ${named(writeless)} since ${since}.`;
  const have = lost === 1 ? "has" : "have";
  const what = `${lostWords(clusters)} ${have} been ${stateOf(clusters)} since ${since}${exampleWords(clusters)}.`;
  const dead = clusters.filter((each) => each.lost === each.nodes).map(({ name }) => name);
  const rest = writeless.filter((name) => !dead.includes(name));
  const place = (names: readonly string[]): string => (clusters.length === 1 ? "" : ` in ${named(names)}`);
  // Records of older coordinators have no such count, and keep their wording.
  if (clusters.every(({ healthy }) => healthy !== undefined)) {
    const counts = { nodes: total(clusters, "nodes"), healthy: total(clusters, "healthy"), setAside: 0 };
    return [
      what,
      dead.length > 0 ? `No healthy nodes remain${place(dead)}.` : `${describeCounts(counts)}.`,
      ...(rest.length === 0 ? [] : [`There is no healthy primary${place(rest)}.`]),
    ].join(" ");
  }
  return [
    what,
    dead.length > 0 ? `Nobody is left${place(dead)}.` : leftWords(clusters),
    ...(rest.length === 0 ? [] : [`Nobody takes writes${place(rest)}.`]),
  ].join(" ");
}

function leftWords(clusters: readonly Casualty[]): string {
  const nodes = total(clusters, "nodes");
  const left = nodes - total(clusters, "lost");
  return `${left} of ${nodes} ${left === 1 ? "is" : "are"} left.`;
}

/** `10.0.0.1:80 of web`; of many `30 of 200 nodes of web`. */
function lostWords(clusters: readonly Casualty[]): string {
  const [nodes, lost] = [total(clusters, "nodes"), total(clusters, "lost")];
  const names = named(clusters.map(({ name }) => name));
  if (isFew(clusters)) return `${named(clusters.flatMap(addrsOf))} of ${names}`;
  return `${lost === nodes ? `All ${nodes}` : `${lost} of ${nodes}`} nodes of ${names}`;
}

function worstWords(clusters: readonly Casualty[]): string {
  const lost = total(clusters, "lost");
  if (lost === 0) return "Nobody took writes.";
  const were = `${lost === 1 ? "was" : "were"} ${stateOf(clusters)}`;
  const who = isFew(clusters) ? named(clusters.flatMap(addrsOf)) : `Up to ${lost} nodes`;
  return `${who} ${were}${causeWords(clusters)}.`;
}

function shortOf(clusters: readonly Casualty[]): string {
  const [nodes, lost] = [total(clusters, "nodes"), total(clusters, "lost")];
  if (lost === 0) return "nobody takes writes";
  return `${lost} of ${nodes} ${nodes === 1 ? "node" : "nodes"} ${stateOf(clusters)}`;
}

function stateOf(clusters: readonly Casualty[]): string {
  const examples = clusters.flatMap((each) => each.examples);
  return examples.every(({ state }) => state === "down") ? "down" : "not well";
}

function exampleWords(clusters: readonly Casualty[]): string {
  const [first] = clusters.flatMap(addrsOf);
  return `${isFew(clusters) || first === undefined ? "" : `, such as ${first}`}${causeWords(clusters)}`;
}

/** What the first one suffers from: where many go together, the others mostly do from the same. */
function causeWords(clusters: readonly Casualty[]): string {
  const causes = clusters.flatMap(({ examples }) => examples.map(({ cause }) => cause));
  const cause = causes.find((each) => each !== "");
  return cause === undefined ? "" : ` (${cause})`;
}

/** So few that each can be named. */
function isFew(clusters: readonly Casualty[]): boolean {
  return clusters.length === 1 && total(clusters, "lost") === clusters.flatMap(addrsOf).length;
}

function addrsOf({ examples }: Casualty): readonly string[] {
  return examples.map(({ addr }) => addr);
}

function total(clusters: readonly Casualty[], what: "nodes" | "lost" | "healthy"): number {
  return clusters.reduce((sum, cluster) => sum + (cluster[what] ?? 0), 0);
}

/** `a, b, c and 4 more` */
function named(names: readonly string[]): string {
  if (names.length > NAMED_MAX + 1)
    return `${names.slice(0, NAMED_MAX).join(", ")} and ${names.length - NAMED_MAX} more`;
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}
