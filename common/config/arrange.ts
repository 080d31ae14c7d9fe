import type { JsonObject, JsonValue } from "./model.js";
import type { PathSegment } from "./problem.js";
import { TOP_LEVEL_KEYS } from "./schema.js";
import { parseClusterType } from "./schema/cluster.js";
import { Spelled, yamlValue } from "./spelled.js";

export type Arranged = {
  readonly data: JsonObject;
  /** Where a path of the arranged data stands in the file. */
  readonly pathInFile: (path: readonly PathSegment[]) => readonly PathSegment[];
  readonly clustersAtTop: readonly string[];
};

/** Words that are a slip for a section, never the name of a cluster at the top level. */
const SLIPS: ReadonlySet<string> = new Set(["cluster", "balancer", "transport", "coordinators", "agents"]);

/**
 * Brings a file into the schema's form. Keys without a value are dropped, and so are `x-` keys that only hold anchors.
 * A cluster at the top level, which its `type` distinguishes from a misspelt key, is moved under `clusters`.
 * @param anchorKeys The top-level `x-` keys that define anchors.
 */
export function arrange(data: JsonObject, anchorKeys: ReadonlySet<string>): Arranged {
  const sections: Record<string, JsonValue> = {};
  const atTop: Record<string, JsonValue> = {};
  const isInUse = anchorKeys.size === 0 ? () => true : clusterUse(data, anchorKeys);
  for (const [key, value] of Object.entries(data)) {
    if (isClusterAtTop(key, value) && (!anchorKeys.has(key) || isInUse(key))) atTop[key] = value;
    else if (yamlValue(value) !== null && !isExtensionKey(key)) sections[key] = withoutEmpty(value, [key]);
  }
  const below = sections["clusters"] ?? {};
  // A name in both places is left at the top, where it is an unknown key, rather than decided here.
  const clashes = Object.keys(atTop).filter((key) => isObject(below) && Object.hasOwn(below, key));
  const moved = new Set(Object.keys(atTop).filter((key) => !isObject(below) || !Object.hasOwn(below, key)));
  for (const key of clashes) sections[key] = atTop[key] ?? null;
  if (moved.size > 0 && isObject(below)) {
    const clusters = Object.fromEntries(
      [...moved].map((key) => [key, withoutEmpty(atTop[key] ?? null, ["clusters", key])]),
    );
    sections["clusters"] = { ...below, ...clusters };
  }
  return {
    data: sections,
    pathInFile: (path) => (path[0] === "clusters" && moved.has(String(path[1])) ? path.slice(1) : path),
    clustersAtTop: [...moved],
  };
}

/** As in Docker Compose, top-level keys that start with `x-` are for anchors. */
export function isExtensionKey(key: string): boolean {
  return key.startsWith("x-");
}

/**
 * An `x-` key with an anchor can also be a real cluster that others copy. It is one if dropping it would lose
 * something: it has nodes that no other cluster has, or another section refers to it.
 */
function clusterUse(data: JsonObject, anchorKeys: ReadonlySet<string>): (key: string) => boolean {
  const at = (value: JsonValue | undefined, key: string): JsonValue | undefined =>
    isObject(value) ? value[key] : undefined;
  const valuesOf = (value: JsonValue | undefined): JsonValue[] =>
    typeof value === "object" && value !== null ? Object.values(value) : [];
  const atTop = Object.entries(data).filter(
    ([key, value]) => !anchorKeys.has(key) && isClusterAtTop(key, value),
  );
  const clusters = [...valuesOf(data["clusters"]), ...atTop.map(([, value]) => value)];
  const balancers = [data, ...clusters].flatMap((owner) => valuesOf(at(owner, "balancers")));
  const named = new Set([
    ...balancers.flatMap((balancer) => at(balancer, "clusters")),
    ...valuesOf(at(data["agent"], "nodes")).map((node) => at(node, "cluster")),
  ]);
  const nodeLists = new Set(clusters.map((cluster) => JSON.stringify(at(cluster, "nodes"))));
  return (key) => {
    const nodes = at(data[key], "nodes");
    return (
      named.has(key) || (Array.isArray(nodes) && nodes.length > 0 && !nodeLists.has(JSON.stringify(nodes)))
    );
  };
}

function isClusterAtTop(key: string, value: JsonValue): boolean {
  // Files that predate the section may have a cluster named "notifications".
  const isSection = TOP_LEVEL_KEYS.includes(key) && key !== "notifications";
  if (isSection || SLIPS.has(key) || !isObject(value)) return false;
  return parseClusterType(value["type"]) !== null;
}

/** Below these, keys are names that people chose: an empty value is a mistake, not a key left out. */
const NAMED: ReadonlySet<string> = new Set([
  "clusters",
  "balancers",
  "notifications",
  "frontends",
  "agents",
  "path",
  "template",
  "proxies",
  "exec_checks",
  "extensions",
  "labels",
  "env",
]);

function withoutEmpty(value: JsonValue, path: readonly PathSegment[]): JsonValue {
  if (Array.isArray(value))
    return (value as readonly JsonValue[]).map((item, index) => withoutEmpty(item, [...path, index]));
  // What a check compares may well be null.
  if (!isObject(value) || path.includes("health_checks")) return value;
  const isNamed = NAMED.has(String(path.at(-1))) && !NAMED.has(String(path.at(-2)));
  const kept = Object.entries(value).filter(([, item]) => isNamed || yamlValue(item) !== null);
  return Object.fromEntries(kept.map(([key, item]) => [key, withoutEmpty(item, [...path, key])]));
}

export function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Spelled);
}
