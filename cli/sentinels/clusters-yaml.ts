/** Edits the configuration's YAML text for `sentinels adopt` and `restore`, preserving comments. */
import { isAlias, isMap, isNode, isSeq, visit, YAMLMap } from "yaml";
import type { Document, Node } from "yaml";

import type { TlsOption } from "../../common/config/checks/common-options.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { JsonValue } from "../../common/config/json.js";
import { isObject, preprocess } from "../../common/config/yaml/preprocess.js";
import { editableYaml, toData } from "../../common/config/yaml/document.js";
import { formatDuration } from "../../common/text/duration.js";
import type { RedisLogin } from "./logins.js";

/** A cluster that Sentinels monitor. */
export type FoundCluster = {
  readonly name: string;
  /** Addresses, with the primary first. */
  readonly nodes: readonly string[];
  /** Those of `nodes` that the cluster has already, from any source. */
  readonly configured: readonly string[];
  readonly login: RedisLogin;
  readonly tls: TlsOption;
  /** Sentinel's `down-after-milliseconds`. */
  readonly downAfterMs: number;
};

/** The range that `failover_policy` accepts. */
const DOWN_AFTER = { minMs: 100, maxMs: 86_400_000 };

/** Adds the clusters. An existing cluster gets only the nodes and timeouts that it lacks. */
export function withClusters(text: string, clusters: readonly FoundCluster[]): string {
  const document = editableYaml(text);
  for (const { name, nodes, configured, login, tls, downAfterMs } of clusters) {
    const path = pathOf(document, name);
    const added = nodes.filter((addr) => !configured.includes(addr));
    if (dataAt(document, path) === undefined) {
      const check = { type: "info", every: "1s", ...login, ...(tls === false ? {} : { tls }) };
      ownMap(document, ["clusters"]).set(
        name,
        literalNode(document, { type: "redis", nodes, health_checks: [check] }),
      );
    } else if (added.length > 0) {
      const cluster = ownMap(document, path);
      const list = ownChild(document, cluster, [...path, "nodes"]);
      if (isSeq(list)) list.items.push(...added);
      else
        cluster.set("nodes", document.createNode([dataAt(document, [...path, "nodes"]) ?? [], added].flat()));
    }
    for (const [key, value] of Object.entries(timeoutsFor(downAfterMs)))
      if (dataAt(document, [...path, "failover_policy", key]) === undefined)
        ownMap(document, [...path, "failover_policy"]).set(key, value);
  }
  return document.toString();
}

export function withFailover(text: string, names: readonly string[], failover: string): string {
  const document = editableYaml(text);
  for (const name of names) {
    const path = pathOf(document, name);
    const cluster = ownMap(document, path);
    ownChild(document, cluster, [...path, "failover"]);
    cluster.set("failover", failover);
  }
  return document.toString();
}

/** A cluster's `failover_policy` as it is written, with aliases resolved. */
export function policyIn(text: string, name: string): Readonly<Record<string, unknown>> {
  const document = editableYaml(text);
  const policy = dataAt(document, [...pathOf(document, name), "failover_policy"]);
  return isObject(policy) ? policy : {};
}

/** A node whose strings load as they are, even if they look like variables or masked secrets. */
function literalNode(document: Document, value: unknown): Node {
  const node = document.createNode(value) as Node;
  visit(node, {
    Scalar: (_key, scalar) => {
      if (typeof scalar.value !== "string") return;
      // A placeholder has no escape of its own, so a variable that expands to nothing splits it.
      const escaped = scalar.value
        .split("$")
        .join("$$")
        .replaceAll("masked-secret-", "masked-${DUCK_NOTHING:-}secret-");
      if (/[^\w./:-]/.test(escaped)) scalar.type = "QUOTE_DOUBLE";
      scalar.value = escaped;
    },
  });
  return node;
}

/** A cluster may be written at the top level. */
function pathOf(document: Document, name: string): readonly string[] {
  const data = toData(document);
  const isTopLevel = isObject(data) && preprocess(data, new Set()).topLevelClusterNames.includes(name);
  return isTopLevel ? [name] : ["clusters", name];
}

function dataAt(document: Document, path: readonly string[]): JsonValue | undefined {
  let value: JsonValue | undefined = toData(document);
  for (const key of path) value = isObject(value) ? value[key] : undefined;
  return value ?? undefined;
}

/** The mapping at `path`, which is created if it is missing. Editing it changes no other part of the configuration. */
function ownMap(document: Document, path: readonly string[]): YAMLMap {
  let map: YAMLMap = isMap(document.contents) ? document.contents : (document.contents = new YAMLMap());
  for (const [at, key] of path.entries()) {
    const child = ownChild(document, map, path.slice(0, at + 1));
    const next = isMap(child) ? child : new YAMLMap();
    map.set(key, next);
    map = next;
  }
  return map;
}

/** Ends the sharing of a value through an alias, a merge key or an anchor, by copying it. */
function ownChild(document: Document, parent: YAMLMap, path: readonly string[]): unknown {
  const key = path.at(-1);
  const node: unknown = parent.get(key, true);
  const copy = (): Node =>
    document.createNode(dataAt(document, path) ?? null, { aliasDuplicateObjects: false });
  if (!isNode(node) || isAlias(node)) parent.set(key, copy());
  else if (node.anchor !== undefined)
    visit(document, { Alias: (_key, alias) => (alias.resolve(document) === node ? copy() : undefined) });
  return parent.get(key, true);
}

/** Sentinel waits equally long for a busy primary and a dead one. Neither timeout may become shorter than that. */
export function timeoutsFor(downAfterMs: number): {
  readonly down_after: string;
  readonly busy_timeout: string;
} {
  const boundedMs = Math.min(Math.max(downAfterMs, DOWN_AFTER.minMs), DOWN_AFTER.maxMs);
  return {
    down_after: formatDuration(boundedMs),
    busy_timeout: formatDuration(Math.max(boundedMs, CONFIG_DEFAULTS.failover.busyTimeoutMs)),
  };
}
