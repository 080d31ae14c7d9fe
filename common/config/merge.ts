import { isDeepStrictEqual } from "node:util";

import type { Document } from "yaml";

import { preprocess, isObject } from "./preprocess.js";
import type { JsonObject, JsonValue } from "./model.js";
import { formatPath } from "./problem.js";
import type { PathSegment } from "./problem.js";
import { editableYaml, toData } from "./yaml-document.js";
import { anchorKeysOf } from "./yaml-nodes.js";

/** One configuration and two that were made from it. Texts, as they were written. */
export type ThreeTexts = {
  readonly base: string;
  /** The file, as it is now. */
  readonly ours: string;
  /** What runs, after what others have changed. */
  readonly theirs: string;
};

export type Merged =
  | { readonly kind: "merged"; readonly text: string }
  /** Both changed these places, each in its own way. */
  | { readonly kind: "conflict"; readonly places: readonly string[] };

/**
 * Takes what the file changed and keeps what others have changed elsewhere, in the replicated sections. Nodes are
 * told apart by address; any other list counts as one value. The rest of the text is the file's.
 */
export function mergeConfigs({ base, ours, theirs }: ThreeTexts): Merged {
  const file = read(ours);
  const sources = [read(base), file, read(theirs)];
  const conflicts: (readonly PathSegment[])[] = [];
  const merged = Object.fromEntries(
    SECTIONS.map((section) => {
      const value = merge(
        sources.map((each) => each.data[section] ?? {}) as unknown as Versions,
        [section],
        conflicts,
      );
      return [section, value ?? {}];
    }),
  ) as Sections;
  if (conflicts.length > 0) return { kind: "conflict", places: conflicts.map(formatPath) };
  return { kind: "merged", text: write(ours, file, merged) };
}

const SECTIONS = ["clusters", "balancers", "notifications"] as const;
type Sections = Readonly<Record<(typeof SECTIONS)[number], JsonObject>>;
type Versions = readonly [base: Value, ours: Value, theirs: Value];
/** Undefined: it is not there. */
type Value = JsonValue | undefined;

function merge(
  versions: Versions,
  path: readonly PathSegment[],
  conflicts: (readonly PathSegment[])[],
): Value {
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
    const own = parts.map((part) =>
      Object.hasOwn(part, name) ? part[name] : undefined,
    ) as unknown as Versions;
    const value = merge(own, [...path, name], conflicts);
    return value === undefined ? [] : [[name, value] as const];
  });
  return isNodes ? entries.map(([, value]) => value) : Object.fromEntries(entries);
}

/** Undefined for what is no list of nodes. */
function byAddress(nodes: Value): Value {
  if (nodes === undefined) return {};
  if (!Array.isArray(nodes)) return undefined;
  const named = (nodes as readonly JsonValue[]).map(
    (node) => [isObject(node) ? node["addr"] : node, node] as const,
  );
  return Object.fromEntries(named.map(([addr, node]) => [JSON.stringify(addr), node]));
}

type Source = ReturnType<typeof preprocess>;

function read(text: string): Source {
  const document = editableYaml(text);
  const data = toData(document);
  return preprocess(isObject(data) ? data : {}, anchorKeysOf(document));
}

/** Into the file's own text, with its comments, where that can be. */
function write(text: string, { data, pathInFile }: Source, merged: Sections): string {
  if (isDeepStrictEqual(merged, sectionsOf(data))) return text;
  const document = editableYaml(text);
  try {
    for (const section of SECTIONS) {
      const before = sectionsOf(data)[section];
      for (const name of new Set([...Object.keys(before), ...Object.keys(merged[section])])) {
        const [was, is] = [before[name], merged[section][name]];
        const path = pathInFile([section, name]);
        if (isDeepStrictEqual(was, is)) continue;
        if (is === undefined) document.deleteIn(path);
        else if (!isObject(was) || !isObject(is)) setIn(document, path, is);
        else {
          for (const key of new Set([...Object.keys(was), ...Object.keys(is)])) {
            if (isDeepStrictEqual(was[key], is[key])) continue;
            if (is[key] === undefined) document.deleteIn([...path, key]);
            else setIn(document, [...path, key], is[key]);
          }
        }
      }
    }
    const written = document.toString();
    if (isDeepStrictEqual(sectionsOf(read(written).data), merged)) return written;
  } catch {
    // An alias stands in the way.
  }
  const { notifications, ...sections } = merged;
  // Older versions reject this key even when it is empty.
  const shared = Object.keys(notifications).length === 0 ? undefined : notifications;
  const fresh: Document = editableYaml("");
  fresh.contents = fresh.createNode({ ...data, ...sections, notifications: shared });
  return fresh.toString();
}

function setIn(document: Document, path: readonly PathSegment[], value: JsonValue): void {
  // An empty section holds null, where nothing can be put in.
  if (document.getIn(path.slice(0, 1)) === null) document.deleteIn(path.slice(0, 1));
  document.setIn(path, document.createNode(value));
}

function sectionsOf(data: JsonObject): Sections {
  return Object.fromEntries(SECTIONS.map((section) => [section, data[section] ?? {}])) as Sections;
}
