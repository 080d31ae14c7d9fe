import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { diffConfig } from "../../../common/config/diff.js";
import type { ConfigChange } from "../../../common/config/diff.js";
import type { JsonValue, ReplicatedConfig } from "../../../common/config/model.js";
import { ConfigError } from "../../../common/config/problem.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { FormerConfig, StateView } from "../../state/model.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { upToDate } from "../rpc/read-barrier.js";

export function configHistoryMethods(
  context: ControlContext,
): ControlHandlers<"listConfigs" | "compareConfigs"> {
  const { replica } = context;
  // Texts are read one after the other: comparisons wait here, so that a viewer's thousands keep no admin from applying.
  let compared: Promise<unknown> = Promise.resolve();
  return {
    listConfigs: async (request) => {
      await upToDate(replica, request);
      return { revisions: keptConfigs(replica.state).map(revisionView) };
    },

    compareConfigs: async (request, { signal }) => {
      await upToDate(replica, request);
      const { state } = replica;
      const to = requireConfig(state, request.to);
      const from = request.from === undefined ? configBefore(state, to) : requireConfig(state, request.from);
      const read = compared.then(() => {
        if (signal.aborted)
          throw new ClusterduckError("TIMED_OUT", "The comparison was cancelled by the client");
        return Promise.all([valueOf(context, from), valueOf(context, to)]);
      });
      compared = read.then(() => undefined).catch(() => undefined);
      const [before, after] = await read;
      const changes = diffConfig(before, after).map(changeView);
      return { from: BigInt(from.revision), to: BigInt(to.revision), changes };
    },
  };
}

/** Newest first. */
export function keptConfigs({
  config,
  formerConfigs,
}: Pick<StateView, "config" | "formerConfigs">): readonly FormerConfig[] {
  return config.revision === 0 ? [] : [config, ...formerConfigs.toReversed()];
}

/** Of a revision; undefined: the one that runs. @throws ClusterduckError NOT_FOUND that says which are kept. */
export function requireConfig(state: StateView, revision: bigint | undefined): FormerConfig {
  if (revision === undefined) return state.config;
  const kept = keptConfigs(state);
  const found = kept.find((each) => BigInt(each.revision) === revision);
  if (found !== undefined) return found;
  const which =
    kept.length < 2
      ? kept.length === 0
        ? "the history is empty"
        : `the history has only revision ${kept[0]?.revision}`
      : `the history has ${kept.length} revisions, from ${kept.at(-1)?.revision} to ${kept[0]?.revision}`;
  throw new ClusterduckError("NOT_FOUND", `No configuration revision ${revision}: ${which}`, {
    hint: "duckctl config history",
  });
}

/** @throws ClusterduckError NOT_FOUND */
function configBefore(state: StateView, { revision }: FormerConfig): FormerConfig {
  const before = keptConfigs(state).find((each) => each.revision < revision);
  if (before !== undefined) return before;
  throw new ClusterduckError(
    "NOT_FOUND",
    `Cannot compare revision ${revision}: the history has no earlier revision`,
    {
      hint: "duckctl config history",
    },
  );
}

/** @throws ClusterduckError CONFIG_INVALID for a text that this coordinator cannot read any more. */
async function valueOf(
  { replica, parseConfig }: ControlContext,
  { revision, yaml }: FormerConfig,
): Promise<ReplicatedConfig> {
  const { config } = replica.state;
  if (revision === config.revision) return config.value;
  const { replicated } = await parseConfig(yaml).catch((thrown: unknown) => {
    throw thrown instanceof ConfigError ? thrown.withFileName(`revision ${revision}`) : thrown;
  });
  return replicated;
}

function revisionView({ revision, source, origin }: FormerConfig) {
  if (origin === undefined) return { revision: BigInt(revision), by: "" };
  const { atMs, by, reason, what } = origin;
  return { revision: BigInt(revision), at: timestampFromMs(atMs), by: whoOf(by, source), why: reason, what };
}

function whoOf(by: string, source: FormerConfig["source"]): string {
  const [, name = by] = /^\w+:(.*)$/.exec(by) ?? [];
  return source === "file" ? `file of coordinator "${name}"` : name;
}

export function changeView({ kind, path, before, after }: ConfigChange) {
  return { kind, path, before: describeValue(before), after: describeValue(after) };
}

/** Empty for what is not there; text as it is, the rest as JSON. */
function describeValue(value: JsonValue | null): string {
  if (value === null) return "";
  return typeof value === "string" ? value : JSON.stringify(value);
}
