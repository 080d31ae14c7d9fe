import type { ReplicatedConfig } from "../../../common/config/model.js";
import { keepLast, MAX_FORMER_CONFIGS, MAX_FORMER_CONFIGS_SIZE } from "../bounds.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { configAtLevel } from "../migrate.js";
import type { ConfigRecord } from "../model.js";
import { quoteList, stableJson } from "../state.js";

/** Puts the present configuration among the former ones; returns what is to be remembered of the one that follows it. */
export function keepFormer(
  { state, atMs, by }: ApplyContext,
  { config, reason = "" }: { readonly config: ReplicatedConfig; readonly reason?: string },
): Pick<ConfigRecord, "origin"> {
  if (!allows(state, "configHistory")) return {};
  const { fileHash: _hash, value, ...former } = state.config;
  if (former.revision > 0) {
    state.formerConfigs.push(former);
    keepLast(state.formerConfigs, MAX_FORMER_CONFIGS, MAX_FORMER_CONFIGS_SIZE);
  }
  const before = configAtLevel(value, state.featureLevel.level);
  const after = configAtLevel(config, state.featureLevel.level);
  const balancers = wordsOf(differenceOf(before.balancers, after.balancers));
  const what = [
    ...wordsOf(differenceOf(before.clusters, after.clusters)),
    ...balancers.map((words) => words.replace(" ", " balancer ")),
  ];
  return { origin: { atMs, by, reason, what: what.join("; ") } };
}

/** A tier takes its first configuration before its coordinators have told what they know: its event says whose it was. */
export function beginHistory({ state }: ApplyContext): void {
  const { config, events } = state;
  const event = events.findLast(
    ({ type, data }) => type === "config" && data["revision"] === config.revision,
  );
  if (event === undefined) return;
  const { atMs, data } = event;
  const by = typeof data["by"] === "string" ? data["by"] : "";
  state.config = { ...config, origin: { atMs, by, reason: "", what: "" } };
}

type Named = Readonly<Record<string, unknown>>;
type Difference = Readonly<Record<"added" | "removed" | "changed", readonly string[]>>;

export function wordsOf(difference: Difference): readonly string[] {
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
