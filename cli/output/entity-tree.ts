import { groupBy } from "../../common/group-by.js";
import { ClusterduckError } from "../../common/errors.js";
import { commaList } from "../../common/text/name-list.js";
import type { Plain, PlainObject } from "../../common/wire/plain.js";
import { formatValue, stateName } from "./listings.js";
import type { CliSession } from "../client/session.js";

/** The tree for `duckctl ls`: clusters with their nodes, checks, triggers and load balancers, and agents. */
export async function entityTree(session: CliSession): Promise<PlainObject> {
  const { control, call } = session;
  const [clusters, nodes, triggers, checks, agents] = await Promise.all([
    control.listClusters({}, call),
    control.listNodes({}, call),
    control.listTriggers({}, call),
    control.listChecks({}, call),
    control.listAgents({}, call),
  ]);
  const nodesOf = groupBy(nodes.nodes, ({ cluster }) => cluster);
  const checksOf = groupBy(checks.checks, ({ cluster }) => cluster);
  const triggersOf = groupBy(triggers.triggers, ({ cluster }) => cluster);
  return {
    clusters: Object.fromEntries(
      clusters.clusters.map(({ name, type, balancers }) => [
        name,
        {
          type,
          nodes: Object.fromEntries(
            (nodesOf.get(name) ?? []).map((node) => [
              node.addr,
              node.overlay === "" ? stateName(node.state) : node.overlay,
            ]),
          ),
          checks: [...new Set((checksOf.get(name) ?? []).map((each) => each.check))],
          triggers: (triggersOf.get(name) ?? []).map((each) => each.id),
          balancers,
        },
      ]),
    ),
    agents: Object.fromEntries(agents.agents.map((agent) => [agent.id, agent.state])),
  };
}

/**
 * Selects the subtree at a path, given as `clusters web nodes` or `clusters/web/nodes`. List items are path segments
 * too. Names may contain slashes, so the longest matching name wins.
 * @throws ClusterduckError NOT_FOUND, listing the available names.
 */
export function subtree(
  tree: PlainObject,
  path: readonly string[],
): { readonly tree: Plain; readonly at: readonly string[] } {
  let rest = path
    .map((part) => part.replace(/^\/+|(?<!\/)\/+$/g, ""))
    .filter((part) => part !== "")
    .join("/");
  let current: Plain = tree;
  const at: string[] = [];
  while (rest !== "") {
    const names = childNames(current);
    const segment = names
      .filter((name) => rest === name || rest.startsWith(`${name}/`))
      .sort((left, right) => right.length - left.length)[0];
    if (segment === undefined) throw pathNotFound(rest, at, names);
    at.push(segment);
    current = isBranch(current) ? (current[segment] ?? null) : segment;
    rest = rest.slice(segment.length + 1);
  }
  return { tree: current, at };
}

/** The paths of all leaves, in the form that `subtree` accepts. */
export function leafPaths(tree: Plain, at: readonly string[]): readonly string[] {
  const isEmptyBranch = isBranch(tree) && Object.keys(tree).length === 0;
  if (Array.isArray(tree)) return tree.map((item) => [...at, formatValue(item)].join("/"));
  if (!isBranch(tree) || isEmptyBranch) return at.length === 0 || isEmptyBranch ? [] : [at.join("/")];
  return Object.entries(tree).flatMap(([name, child]) => leafPaths(child, [...at, name]));
}

function childNames(tree: Plain): readonly string[] {
  if (Array.isArray(tree)) return tree.map(formatValue);
  return isBranch(tree) ? Object.keys(tree) : [];
}

function isBranch(tree: Plain): tree is PlainObject {
  return typeof tree === "object" && tree !== null && !Array.isArray(tree);
}

const NAMES_SHOWN = 8;

function pathNotFound(rest: string, at: readonly string[], names: readonly string[]): ClusterduckError {
  const available = names.length === 0 ? "none" : commaList(names, NAMES_SHOWN);
  const location = at.length === 0 ? "" : ` below ${at.join("/")}`;
  return new ClusterduckError(
    "NOT_FOUND",
    `Nothing named ${JSON.stringify(rest)}${location} (available: ${available})`,
    { hint: ["duckctl ls", ...at].join(" ") },
  );
}

export function formatTree(tree: Plain, depth = 0): string {
  const indent = "  ".repeat(depth);
  if (Array.isArray(tree)) return tree.map((item) => `${indent}${formatValue(item)}\n`).join("");
  if (typeof tree !== "object" || tree === null) return `${indent}${formatValue(tree)}\n`;
  return Object.entries(tree)
    .map(([name, value]) => {
      return typeof value === "object" && value !== null
        ? `${indent}${name}\n${formatTree(value, depth + 1)}`
        : `${indent}${name}  ${formatValue(value)}\n`;
    })
    .join("");
}
