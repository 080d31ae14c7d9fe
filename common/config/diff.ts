import { isDeepStrictEqual } from "node:util";

import { isObject } from "./arrange.js";
import { toFileForm } from "./file-form.js";
import type { JsonObject, JsonValue, ReplicatedConfig } from "./model.js";
import { formatPath } from "./problem.js";
import type { PathSegment } from "./problem.js";
import { describeWithoutSecrets } from "./secrets.js";

/**
 * One difference, with secrets masked. The path and the values use the keys and units of the YAML file:
 * `clusters.web.nodes."10.0.0.1:80".weight`.
 */
export type ConfigChange =
  | { readonly kind: "add"; readonly path: string; readonly before: null; readonly after: JsonValue }
  | { readonly kind: "remove"; readonly path: string; readonly before: JsonValue; readonly after: null }
  | { readonly kind: "change"; readonly path: string; readonly before: JsonValue; readonly after: JsonValue };

/**
 * What changes between two configurations, in a stable order: sections, then keys by name. Nodes are
 * compared by address and checks and triggers by id, so moving one in its list is no change of it.
 */
export function diffConfig(before: ReplicatedConfig, after: ReplicatedConfig): ConfigChange[] {
  const changes: ConfigChange[] = [];
  compare(toFileForm(before), toFileForm(after), [], changes);
  return changes;
}

function compare(
  before: JsonValue | undefined,
  after: JsonValue | undefined,
  path: readonly PathSegment[],
  changes: ConfigChange[],
): void {
  if (isObject(before) && isObject(after)) {
    for (const key of [...new Set([...Object.keys(before), ...Object.keys(after)])].sort(byText)) {
      compare(own(before, key), own(after, key), [...path, key], changes);
    }
    return;
  }
  if (isMappingList(before) && isMappingList(after) && before.length === after.length) {
    for (const [index, item] of before.entries()) compare(item, after[index], [...path, index], changes);
    return;
  }
  if (isDeepStrictEqual(before, after)) return;
  const place = formatPath(path);
  const [was, is] = [
    describeWithoutSecrets(before ?? null, path),
    describeWithoutSecrets(after ?? null, path),
  ];
  if (before === undefined) changes.push({ kind: "add", path: place, before: null, after: is });
  else if (after === undefined) changes.push({ kind: "remove", path: place, before: was, after: null });
  else {
    const shown = isDeepStrictEqual(was, is) ? "(changed, not shown)" : is;
    changes.push({ kind: "change", path: place, before: was, after: shown });
  }
}

function isMappingList(value: JsonValue | undefined): value is readonly JsonObject[] {
  return Array.isArray(value) && value.every(isObject);
}

function own(value: JsonObject, key: string): JsonValue | undefined {
  return Object.hasOwn(value, key) ? value[key] : undefined;
}

/** By code unit, so that it is the same everywhere. */
function byText(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
