import { isDeepStrictEqual } from "node:util";

import type { Document } from "yaml";

import { isObject, objectOf, preprocess } from "./preprocess.js";
import type { JsonObject, JsonValue, KeyPath } from "../json.js";
import { formatPath } from "../problems/problem.js";
import { editableYaml, toData } from "./document.js";
import { anchorKeysOf } from "./nodes.js";
import type { Preprocessed } from "./preprocess.js";
import { mapValues } from "../../map-values.js";

/** The YAML texts of a three-way merge: the common ancestor and the two versions derived from it. */
export type MergeInput = {
  readonly base: string;
  /** The current contents of the file. */
  readonly ours: string;
  /** The running configuration, which may have been changed through the API. */
  readonly theirs: string;
};

export type MergeResult =
  | { readonly kind: "merged"; readonly text: string }
  /** Both sides changed these paths in different ways. */
  | { readonly kind: "conflict"; readonly paths: readonly string[] };

/**
 * Three-way merge of the replicated sections. Nodes are matched by address; any other list is merged as a single value.
 * The rest of the text comes from `ours`.
 */
export function mergeConfigs({ base, ours, theirs }: MergeInput): MergeResult {
  const file = parseSections(ours);
  const versions = [parseSections(base), file, parseSections(theirs)];
  const conflicts: KeyPath[] = [];
  const merged = mapValues(sectionsOf(file.data), (_, section) => {
    const values = versions.map(({ data }) => data[section] ?? {});
    return merge(values, [section], conflicts);
  }) as Sections;
  if (conflicts.length > 0) return { kind: "conflict", paths: conflicts.map(formatPath) };
  return { kind: "merged", text: writeSections(ours, file, merged) };
}

const SECTIONS = ["clusters", "balancers", "notifications"] as const;
type Sections = Readonly<Record<(typeof SECTIONS)[number], JsonObject>>;
/** Undefined if the key is absent. */
type Value = JsonValue | undefined;

function merge(versions: readonly Value[], path: KeyPath, conflicts: KeyPath[]): Value {
  const [base, ours, theirs] = versions;
  if (isDeepStrictEqual(ours, theirs) || isDeepStrictEqual(base, theirs)) return ours;
  if (isDeepStrictEqual(base, ours)) return theirs;
  const isNodes = path.length === 3 && path[0] === "clusters" && path[2] === "nodes";
  const all: readonly Value[] = isNodes ? versions.map(byAddress) : versions;
  const parts = all.filter((part): part is JsonObject => isObject(part));
  if (parts.length < all.length) {
    conflicts.push(path);
    return ours;
  }
  const names = new Set(parts.slice(1).flatMap((part) => Object.keys(part)));
  const entries = [...names].flatMap((name) => {
    const children = parts.map((part) => (Object.hasOwn(part, name) ? part[name] : undefined));
    const value = merge(children, [...path, name], conflicts);
    return value === undefined ? [] : [[name, value] as const];
  });
  return isNodes ? entries.map(([, value]) => value) : Object.fromEntries(entries);
}

/** Keys a node list by address. Undefined if the value is not a list. */
function byAddress(nodes: Value): Value {
  if (nodes === undefined) return {};
  if (!Array.isArray(nodes)) return undefined;
  const pairs = (nodes as readonly JsonValue[]).map(
    (node) => [isObject(node) ? node["addr"] : node, node] as const,
  );
  return Object.fromEntries(pairs.map(([addr, node]) => [JSON.stringify(addr), node]));
}

function parseSections(text: string): Preprocessed {
  const document = editableYaml(text);
  const data = toData(document);
  return preprocess(objectOf(data), anchorKeysOf(document));
}

/** Applies the merged sections to the file's own text, preserving its comments where possible. */
function writeSections(text: string, { data, pathInFile }: Preprocessed, merged: Sections): string {
  if (isDeepStrictEqual(merged, sectionsOf(data))) return text;
  const document = editableYaml(text);
  // Values below the keys of a cluster, load balancer or receiver are replaced as a whole.
  const update = (before: JsonObject, after: JsonObject, parent: KeyPath): void => {
    for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
      const [oldValue, newValue] = [before[key], after[key]];
      const path = [...parent, key];
      if (isDeepStrictEqual(oldValue, newValue)) continue;
      if (newValue === undefined) document.deleteIn(pathInFile(path));
      else if (path.length < 3 && isObject(oldValue) && isObject(newValue)) update(oldValue, newValue, path);
      else setIn(document, pathInFile(path), newValue);
    }
  };
  try {
    for (const section of SECTIONS) update(sectionsOf(data)[section], merged[section], [section]);
    const written = document.toString();
    if (isDeepStrictEqual(sectionsOf(parseSections(written).data), merged)) return written;
  } catch {
    // An alias prevents editing in place, so the document is generated from scratch.
  }
  const { notifications, ...sections } = merged;
  // Older versions reject this key even when it is empty.
  const shared = Object.keys(notifications).length === 0 ? undefined : notifications;
  const fresh: Document = editableYaml("");
  fresh.contents = fresh.createNode({ ...data, ...sections, notifications: shared });
  return fresh.toString();
}

function setIn(document: Document, path: KeyPath, value: JsonValue): void {
  // An empty section is null, and `setIn` cannot add keys to null.
  if (document.getIn(path.slice(0, 1)) === null) document.deleteIn(path.slice(0, 1));
  document.setIn(path, document.createNode(value));
}

function sectionsOf(data: JsonObject): Sections {
  return Object.fromEntries(SECTIONS.map((section) => [section, data[section] ?? {}])) as Sections;
}
