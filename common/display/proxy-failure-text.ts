/** The part of an incident's wording about nodes that fail only for some proxies. */
import { groupBy } from "../group-by.js";
import type { AffectedCluster, ProxyFailure } from "../model/incident.js";
import { andList } from "../text/name-list.js";
import { counted } from "../text/plural.js";

const NAMED_MAX = 4;

/** For a title: `10.0.0.2:80 skipped by 3 proxies`. Empty if no proxy has a failure. */
export function proxySummary(clusters: readonly AffectedCluster[]): readonly string[] {
  const failures = clusters.flatMap(({ proxyFailures = [] }) => proxyFailures);
  if (failures.length === 0) return [];
  const addrs = [...new Set(failures.map(({ addr }) => addr))];
  const proxies = proxiesOf(failures);
  const subject = addrs.length === 1 ? addrs.join() : counted(addrs.length, "node");
  return [
    `${subject} ${effectOf(failures)} ${proxies.length === 1 ? proxies.join() : `${proxies.length} proxies`}`,
  ];
}

/** Adds `A in web is skipped by the proxy edge at host1` to the text about a cluster's failed nodes and its primary. */
export function withProxyFailures(cluster: AffectedCluster, text: string, tense: "present" | "past"): string {
  const { name, lost, lacksPrimary, proxyFailures } = cluster;
  if (proxyFailures === undefined) return text;
  const [is, are] = tense === "present" ? ["is", "are"] : ["was", "were"];
  const byNode = [...groupBy(proxyFailures, ({ addr }) => addr)];
  const groups = [...groupBy(byNode, ([, failures]) => describeEffect(failures))];
  const clauses = groups.slice(0, NAMED_MAX).map(([effect, nodes]) => {
    const addrs = nodes.map(([addr]) => addr);
    return `${andList(addrs, NAMED_MAX)} in ${name} ${addrs.length === 1 ? is : are} in rotation, but ${effect}`;
  });
  if (groups.length > NAMED_MAX) clauses.push(`more nodes ${are} affected`);
  return [...(lost > 0 || lacksPrimary ? [text] : []), clauses.join("; ")].join(". ");
}

function describeEffect(failures: readonly ProxyFailure[]): string {
  const proxies = proxiesOf(failures);
  return `${effectOf(failures)} the ${proxies.length === 1 ? "proxy" : "proxies"} ${andList(proxies, NAMED_MAX)}`;
}

function effectOf(failures: readonly ProxyFailure[]): string {
  return failures.every(({ isSkipped }) => isSkipped) ? "skipped by" : "failing for";
}

function proxiesOf(failures: readonly ProxyFailure[]): readonly string[] {
  return [...new Set(failures.map(({ balancer, proxy }) => `${balancer} at ${proxy}`))];
}
