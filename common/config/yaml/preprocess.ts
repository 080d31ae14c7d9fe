import type { JsonObject, JsonValue, KeyPath } from "../json.js";
import { TOP_LEVEL_KEYS } from "../schema.js";
import { parseClusterType } from "../schema/cluster.js";
import { RawScalar, yamlValue } from "./raw-scalar.js";

export type Preprocessed = {
  readonly data: JsonObject;
  /** Maps a path in `data` back to its path in the original file. */
  readonly pathInFile: (path: KeyPath) => KeyPath;
  readonly topLevelClusterNames: readonly string[];
};

/** Common misspellings of section names. They are never treated as top-level clusters. */
const TYPOS: ReadonlySet<string> = new Set(["cluster", "balancer", "transport", "coordinators", "agents"]);

/**
 * Converts parsed YAML to the layout that the schema expects. Drops keys without a value, and `x-` keys that only hold
 * anchors. Moves top-level clusters under `clusters`; a valid `type` distinguishes them from misspelt keys.
 * @param anchorKeys The top-level `x-` keys that define anchors.
 */
export function preprocess(data: JsonObject, anchorKeys: ReadonlySet<string>): Preprocessed {
  const sections: Record<string, JsonValue> = {};
  const topLevel: Record<string, JsonValue> = {};
  const isInUse = anchorKeys.size === 0 ? () => true : createUsageTest(data, anchorKeys);
  for (const [key, value] of Object.entries(data)) {
    if (isTopLevelCluster(key, value) && (!anchorKeys.has(key) || isInUse(key))) topLevel[key] = value;
    else if (yamlValue(value) !== null && !isExtensionKey(key)) sections[key] = dropEmptyKeys(value, [key]);
  }
  const nested = sections["clusters"] ?? {};
  // A name defined in both places stays at the top level, where the schema reports it as an unknown key.
  const moved = new Map<string, JsonValue>();
  for (const [key, value] of Object.entries(topLevel)) {
    if (Object.hasOwn(objectOf(nested), key)) sections[key] = value;
    else moved.set(key, dropEmptyKeys(value, ["clusters", key]));
  }
  if (moved.size > 0 && isObject(nested)) sections["clusters"] = { ...nested, ...Object.fromEntries(moved) };
  return {
    data: sections,
    pathInFile: (path) => (path[0] === "clusters" && moved.has(String(path[1])) ? path.slice(1) : path),
    topLevelClusterNames: [...moved.keys()],
  };
}

/** As in Docker Compose, top-level keys that start with `x-` are for anchors. */
export function isExtensionKey(key: string): boolean {
  return key.startsWith("x-");
}

/**
 * Returns a test for whether an `x-` key with an anchor is also a real cluster. It is one if it has nodes that no other
 * cluster has, or if another section refers to it.
 */
function createUsageTest(data: JsonObject, anchorKeys: ReadonlySet<string>): (key: string) => boolean {
  const valuesOf = (value: JsonValue | undefined): JsonValue[] =>
    typeof value === "object" && value !== null ? Object.values(value) : [];
  const topLevel = Object.entries(data).filter(
    ([key, value]) => !anchorKeys.has(key) && isTopLevelCluster(key, value),
  );
  const clusters = [...valuesOf(data["clusters"]), ...topLevel.map(([, value]) => value)];
  const balancers = [data, ...clusters].flatMap((owner) => valuesOf(objectOf(owner)["balancers"]));
  const usedNames = new Set([
    ...balancers.flatMap((balancer) => objectOf(balancer)["clusters"]),
    ...valuesOf(objectOf(data["agent"])["nodes"]).map((node) => objectOf(node)["cluster"]),
  ]);
  const nodeLists = new Set(clusters.map((cluster) => JSON.stringify(objectOf(cluster)["nodes"])));
  return (key) => {
    const nodes = objectOf(data[key])["nodes"];
    return (
      usedNames.has(key) ||
      (Array.isArray(nodes) && nodes.length > 0 && !nodeLists.has(JSON.stringify(nodes)))
    );
  };
}

function isTopLevelCluster(key: string, value: JsonValue): boolean {
  // Files that predate the section may have a cluster named "notifications".
  const isSection = TOP_LEVEL_KEYS.includes(key) && key !== "notifications";
  if (isSection || TYPOS.has(key) || !isObject(value)) return false;
  return parseClusterType(value["type"]) !== null;
}

/** The keys of these mappings are user-chosen names, so an empty value is an error, not an omitted setting. */
const NAME_KEYED: ReadonlySet<string> = new Set([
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

function hasEmptyValue(value: JsonValue): boolean {
  return typeof value === "object" && (value === null || Object.values(value).some(hasEmptyValue));
}

function dropEmptyKeys(value: JsonValue, path: KeyPath): JsonValue {
  // Copying a long list of nodes is expensive, and rarely needed.
  if (!hasEmptyValue(value)) return value;
  if (Array.isArray(value))
    return (value as readonly JsonValue[]).map((item, index) => dropEmptyKeys(item, [...path, index]));
  // A health check may legitimately expect a null value.
  if (!isObject(value) || path.includes("health_checks")) return value;
  const isNameKeyed = NAME_KEYED.has(String(path.at(-1))) && !NAME_KEYED.has(String(path.at(-2)));
  const entries = Object.entries(value).filter(([, item]) => isNameKeyed || yamlValue(item) !== null);
  return Object.fromEntries(entries.map(([key, item]) => [key, dropEmptyKeys(item, [...path, key])]));
}

export function isObject(value: JsonValue | undefined): value is JsonObject {
  return (
    typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof RawScalar)
  );
}

/** The value if it is a mapping, and otherwise an empty one. */
export function objectOf(value: JsonValue | undefined): JsonObject {
  return isObject(value) ? value : {};
}
