import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { diffConfig } from "../../../../common/config/diff.js";
import type { ConfigChange } from "../../../../common/config/diff.js";
import type { JsonValue } from "../../../../common/config/json.js";
import { ConfigError } from "../../../../common/config/problems/problem.js";
import { ClusterduckError } from "../../../../common/errors.js";
import type { FormerConfig } from "../../../state/config/model.js";
import type { StateView } from "../../../state/model.js";
import type { ControlContext, ControlHandlers } from "../../context.js";

/** The control methods that list and compare configuration revisions. */
export function configHistoryMethods(
  context: ControlContext,
): ControlHandlers<"listConfigs" | "compareConfigs"> {
  const { replica } = context;
  // Configurations are parsed one at a time. Comparisons queue here first, so that many cannot starve an apply.
  let queueTail: Promise<unknown> = Promise.resolve();
  return {
    listConfigs: async () => ({ revisions: configRevisions(replica.state).map(revisionView) }),

    compareConfigs: async (request, { signal }) => {
      const { state } = replica;
      const to = requireConfig(state, request.to);
      const from = request.from === undefined ? configBefore(state, to) : requireConfig(state, request.from);
      const parsed = queueTail.then(() => {
        if (signal.aborted)
          throw new ClusterduckError("TIMED_OUT", "The comparison was cancelled by the client");
        return Promise.all([loadRevision(context, from), loadRevision(context, to)]);
      });
      queueTail = parsed.then(() => undefined).catch(() => undefined);
      const [before, after] = await parsed;
      const changes = diffConfig(before, after).map(configChangeView);
      return { from: BigInt(from.revision), to: BigInt(to.revision), changes };
    },
  };
}

/** The current and the retained earlier configurations, newest first. */
export function configRevisions({ config, formerConfigs }: StateView): readonly FormerConfig[] {
  return config.revision === 0 ? [] : [config, ...formerConfigs.toReversed()];
}

/** Finds a revision; undefined means the current one. @throws ClusterduckError NOT_FOUND */
export function requireConfig(state: StateView, revision: bigint | undefined): FormerConfig {
  if (revision === undefined) return state.config;
  const revisions = configRevisions(state);
  const found = revisions.find((each) => BigInt(each.revision) === revision);
  if (found !== undefined) return found;
  const historyText =
    revisions.length < 2
      ? revisions.length === 0
        ? "the history is empty"
        : `the history has only revision ${revisions[0]?.revision}`
      : `the history has ${revisions.length} revisions, from ${revisions.at(-1)?.revision} to ${revisions[0]?.revision}`;
  throw new ClusterduckError("NOT_FOUND", `No configuration revision ${revision}: ${historyText}`, {
    hint: "duckctl config history",
  });
}

/** @throws ClusterduckError NOT_FOUND */
function configBefore(state: StateView, { revision }: FormerConfig): FormerConfig {
  const before = configRevisions(state).find((each) => each.revision < revision);
  if (before !== undefined) return before;
  throw new ClusterduckError(
    "NOT_FOUND",
    `Cannot compare revision ${revision}: the history has no earlier revision`,
    {
      hint: "duckctl config history",
    },
  );
}

/** Parses a revision, unless it is the current one. @throws ClusterduckError CONFIG_INVALID */
async function loadRevision(context: ControlContext, { revision, yaml }: FormerConfig) {
  const { config } = context.replica.state;
  if (revision === config.revision) return config.value;
  return (await parseNamedConfig(context, yaml, `revision ${revision}`)).replicated;
}

/** @throws ClusterduckError CONFIG_INVALID, with `fileName` as the place of its problems. */
export function parseNamedConfig({ parseConfig }: ControlContext, yaml: string, fileName: string) {
  return parseConfig(yaml).catch((thrown: unknown) => {
    throw thrown instanceof ConfigError ? thrown.withFileName(fileName) : thrown;
  });
}

function revisionView({ revision, source, origin }: FormerConfig) {
  if (origin === undefined) return { revision: BigInt(revision), by: "" };
  const { atMs, by, reason, what } = origin;
  return {
    revision: BigInt(revision),
    at: timestampFromMs(atMs),
    by: authorOf(by, source),
    why: reason,
    what,
  };
}

function authorOf(by: string, source: FormerConfig["source"]): string {
  const [, name = by] = /^\w+:(.*)$/.exec(by) ?? [];
  return source === "file" ? `file of coordinator "${name}"` : name;
}

export function configChangeView({ kind, path, before, after }: ConfigChange) {
  return { kind, path, before: describeValue(before), after: describeValue(after) };
}

function describeValue(value: JsonValue | null): string {
  if (value === null) return "";
  return typeof value === "string" ? value : JSON.stringify(value);
}
