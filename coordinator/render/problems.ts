import type { BalancerView } from "./balancer-view.js";
import { hasControlCharacter, isValidProxyName } from "./text.js";

/** The errors that prevent rendering. A user's line with a control character is not just dropped: it may be an ACL. */
export function renderErrorsOf(view: BalancerView): readonly string[] {
  const { balancer, clusters, missing } = view;
  const problems: string[] = [];
  for (const name of missing) problems.push(`cluster "${name}" does not exist`);
  if (clusters.length + missing.length === 0) problems.push("the load balancer has no clusters");
  // One empty cluster must not block the others.
  const isEmpty = clusters.every(({ nodes }) => nodes.length === 0);
  for (const cluster of clusters) {
    if (!isValidProxyName(cluster.name)) {
      problems.push(
        `cluster name ${JSON.stringify(cluster.name)} is not a valid backend name; use letters, digits, "_", ".", ":" and "-"`,
      );
    }
    if (isEmpty && !balancer.mayBeEmpty) {
      problems.push(
        `cluster "${cluster.name}" has no nodes, and an empty backend would reject every request; ` +
          "add a node, or set may_be_empty on the load balancer",
      );
    }
  }
  for (const [source, line] of userLinesWithSource(view)) {
    if (hasControlCharacter(line)) {
      problems.push(
        `${source} ${JSON.stringify(line)} contains a control character; write one line per entry`,
      );
    }
  }
  return problems;
}

function userLinesWithSource({ balancer }: BalancerView): readonly (readonly [string, string])[] {
  if (balancer.mode === "marker") return [];
  const lines: [string, string][] = [];
  const add = (source: string, values: readonly string[]): void => {
    for (const value of values) lines.push([source, value]);
  };
  if (balancer.mode === "file") {
    add('"global" line', balancer.globalOptions);
    add('"defaults" line', balancer.defaultsOptions);
    add("stats_socket", balancer.target?.statsSocket == null ? [] : [balancer.target.statsSocket]);
    for (const [name, { bind, options }] of Object.entries(balancer.frontends)) {
      add(`bind of frontend "${name}"`, bind);
      add(`"options" line of frontend "${name}"`, options);
    }
  }
  add("algorithm", [balancer.algorithm]);
  add('"options" line', balancer.backendOptions);
  return lines;
}
