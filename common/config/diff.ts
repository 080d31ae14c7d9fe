import { isDeepStrictEqual } from "node:util";

import { isObject } from "./yaml/preprocess.js";
import { toFileForm } from "./file-form.js";
import type { JsonValue, KeyPath } from "./json.js";
import type { ReplicatedConfig } from "./model.js";
import { formatPath } from "./problems/problem.js";
import { describeWithoutSecrets } from "./secrets/masks.js";

/**
 * One difference, with secrets masked. The path and the values use the keys and units of the YAML file:
 * `clusters.web.nodes."10.0.0.1:80".weight`.
 */
export type ConfigChange =
  | { readonly kind: "add"; readonly path: string; readonly before: null; readonly after: JsonValue }
  | { readonly kind: "remove"; readonly path: string; readonly before: JsonValue; readonly after: null }
  | { readonly kind: "change"; readonly path: string; readonly before: JsonValue; readonly after: JsonValue };

/**
 * Lists the differences between two configurations, sorted by section and key. Nodes are matched by address, and checks
 * and triggers by id, so reordering a list is not a change.
 */
export function diffConfig(before: ReplicatedConfig, after: ReplicatedConfig): ConfigChange[] {
  return compare(sideOf(before), sideOf(after), []);
}

/**
 * One side of a comparison. `complete` decides the kind and the path, which scripts rely on: setting or unsetting an option
 * is a change, not an addition or a removal. `shown` omits the options that are not set.
 */
type Side = { readonly complete: JsonValue | undefined; readonly shown: JsonValue | undefined };

function sideOf(config: ReplicatedConfig): Side {
  return { complete: toFileForm(config, { showsUnset: true }), shown: toFileForm(config) };
}

function compare(before: Side, after: Side, path: KeyPath): ConfigChange[] {
  if (isObject(before.complete) && isObject(after.complete)) {
    const keys = new Set([...Object.keys(before.complete), ...Object.keys(after.complete)]);
    // The default order compares code units, so it does not depend on the locale.
    const sorted = [...keys].sort();
    return sorted.flatMap((key) => compare(childSide(before, key), childSide(after, key), [...path, key]));
  }
  if (isDeepStrictEqual(before.shown, after.shown)) return [];
  const name = formatPath(path);
  const show = (side: Side): JsonValue => describeWithoutSecrets(side.shown ?? side.complete ?? null, path);
  const [oldValue, newValue] = [show(before), show(after)];
  if (before.complete === undefined) return [{ kind: "add", path: name, before: null, after: newValue }];
  if (after.complete === undefined) return [{ kind: "remove", path: name, before: oldValue, after: null }];
  const shown = isDeepStrictEqual(oldValue, newValue) ? "(changed, not shown)" : newValue;
  return [{ kind: "change", path: name, before: oldValue, after: shown }];
}

function childSide({ complete, shown }: Side, key: string): Side {
  return { complete: ownValue(complete, key), shown: ownValue(shown, key) };
}

function ownValue(value: JsonValue | undefined, key: string): JsonValue | undefined {
  return isObject(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}
