/** Keeps former configurations, and describes what a new one changes. */
import type { ReplicatedConfig } from "../../../common/config/model.js";
import { keepLast, MAX_FORMER_CONFIGS, MAX_FORMER_CONFIGS_SIZE } from "../bounds.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { configAtLevel } from "../migrations/migrate.js";
import type { ConfigRecord } from "./model.js";
import { quoteList, stableJson } from "../state.js";

/** Moves the current configuration into the history, and returns the `origin` for its successor. */
export function archiveConfig(
  { state, atMs, by }: ApplyContext,
  { config, reason = "" }: { readonly config: ReplicatedConfig; readonly reason?: string },
): Pick<ConfigRecord, "origin"> {
  if (!allows(state, "configHistory")) return {};
  const { fileHash: _hash, projectedFile: _file, value, ...former } = state.config;
  if (former.revision > 0) {
    state.formerConfigs.push(former);
    keepLast(state.formerConfigs, MAX_FORMER_CONFIGS, MAX_FORMER_CONFIGS_SIZE);
  }
  const before = configAtLevel(value, state.featureLevel.level);
  const after = configAtLevel(config, state.featureLevel.level);
  const balancers = describeDifference(differenceOf(before.balancers, after.balancers));
  const summary = [
    ...describeDifference(differenceOf(before.clusters, after.clusters)),
    ...balancers.map((text) => text.replace(" ", " balancer ")),
  ];
  return { origin: { atMs, by, reason, what: summary.join("; ") } };
}

type Named = Readonly<Record<string, unknown>>;
type Difference = Readonly<Record<"added" | "removed" | "changed", readonly string[]>>;

/** One phrase for each kind of change that occurred, such as `added "a", "b"`. */
export function describeDifference(difference: Difference): readonly string[] {
  return Object.entries(difference).flatMap(([verb, names]) =>
    names.length === 0 ? [] : [`${verb} ${quoteList(names)}`],
  );
}

export function differenceOf(before: Named, after: Named): Difference {
  const names = (named: Named): readonly string[] => Object.keys(named).sort();
  return {
    added: names(after).filter((name) => !Object.hasOwn(before, name)),
    removed: names(before).filter((name) => !Object.hasOwn(after, name)),
    changed: names(after).filter(
      (name) => Object.hasOwn(before, name) && stableJson(before[name]) !== stableJson(after[name]),
    ),
  };
}
