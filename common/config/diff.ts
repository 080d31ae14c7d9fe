import { isDeepStrictEqual } from "node:util";

import { isObject } from "./arrange.js";
import { toCompleteForm, toFileForm } from "./file-form.js";
import type { JsonValue, ReplicatedConfig } from "./model.js";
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
  compare(sideOf(before), sideOf(after), [], changes);
  return changes;
}

/**
 * One side of a comparison. `complete` decides the kind and the path, which scripts rely on: setting or unsetting an option
 * is a change, not an addition or a removal. `shown` omits the options that are not set.
 */
type Side = { readonly complete: JsonValue | undefined; readonly shown: JsonValue | undefined };

function sideOf(config: ReplicatedConfig): Side {
  return { complete: toCompleteForm(config), shown: toFileForm(config) };
}

function compare(before: Side, after: Side, path: readonly PathSegment[], changes: ConfigChange[]): void {
  if (isObject(before.complete) && isObject(after.complete)) {
    const keys = new Set([...Object.keys(before.complete), ...Object.keys(after.complete)]);
    for (const key of [...keys].sort(byText))
      compare(below(before, key), below(after, key), [...path, key], changes);
    return;
  }
  if (isDeepStrictEqual(before.shown, after.shown)) return;
  const place = formatPath(path);
  const show = (side: Side): JsonValue => describeWithoutSecrets(side.shown ?? side.complete ?? null, path);
  const [was, is] = [show(before), show(after)];
  if (before.complete === undefined) changes.push({ kind: "add", path: place, before: null, after: is });
  else if (after.complete === undefined)
    changes.push({ kind: "remove", path: place, before: was, after: null });
  else {
    const shown = isDeepStrictEqual(was, is) ? "(changed, not shown)" : is;
    changes.push({ kind: "change", path: place, before: was, after: shown });
  }
}

function below({ complete, shown }: Side, key: string): Side {
  return { complete: own(complete, key), shown: own(shown, key) };
}

function own(value: JsonValue | undefined, key: string): JsonValue | undefined {
  return isObject(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}

/** By code unit, so that it is the same everywhere. */
function byText(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
