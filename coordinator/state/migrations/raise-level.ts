/** The command that raises the feature level, and the one-time conversions of the state that some levels need. */
import { nodeKey } from "../../../common/model/node.js";
import { markExplicitDefaults } from "./explicit-defaults.js";
import type { ExplicitDefaults } from "./explicit-defaults.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { SINCE, allows, levelOf, currentMembers } from "../features.js";
import type { CommandResult } from "../model.js";
import { firstRotation } from "../nodes/rotation.js";
import { quoteList } from "../state.js";

type RaiseFeatureLevelCommand = {
  readonly type: "raiseFeatureLevel";
  readonly level: number;
  /** The version of the coordinator that proposes the command. */
  readonly version: string;
  readonly explicit?: ExplicitDefaults;
};

/** Raises the feature level, never lowers it. Checks the members again, because the proposer's view may be stale. */
export function applyFeatureLevel(
  context: ApplyContext,
  { level, version, explicit }: RaiseFeatureLevelCommand,
): CommandResult {
  const { state } = context;
  if (level <= state.featureLevel.level) return ACCEPTED;
  const outdated = currentMembers(state.members).filter((member) => levelOf(member) < level);
  if (outdated.length > 0) {
    const names = quoteList(outdated.map(({ id }) => id).sort());
    return refused("CONFLICT", `Cannot raise the feature level to ${level}: upgrade ${names} first`);
  }
  if (explicit !== undefined) {
    if (explicit.revision !== state.config.revision)
      return refused(
        "CONFLICT",
        `Cannot raise the feature level to ${level}: the configuration has just changed`,
      );
    markExplicitDefaults(context, explicit);
  }
  if (!allows(state, "rotation") && level >= SINCE.rotation) initRotations(context);
  if (!allows(state, "bootstrap") && level >= SINCE.bootstrap) markJoinedNodes(context);
  if (!allows(state, "configHistory") && level >= SINCE.configHistory) backfillConfigOrigin(context);
  state.featureLevel = { level, version };
  return ACCEPTED;
}

/** Below the `rotation` feature, stored rotations may differ between coordinators, so all reset them alike. */
function initRotations(context: ApplyContext): void {
  for (const node of [...context.state.nodes.values()]) {
    const rotation = firstRotation(node, context.atMs);
    context.replaceNode({ ...node, role: null, standby: "", zone: "", rotation });
  }
}

/** Marks the existing replicas and the nodes that were promoted as having joined replication. */
function markJoinedNodes({ state }: ApplyContext): void {
  const promoted = new Set(
    [...state.failovers.values()].map(({ cluster, to: addr }) => nodeKey({ cluster, addr })),
  );
  for (const [key, node] of state.nodes)
    if (node.role === "replica" || promoted.has(key)) state.nodes.set(key, { ...node, hasJoined: true });
}

/** The first configuration is applied before the feature level is raised, so its origin is recovered from its event. */
function backfillConfigOrigin({ state }: ApplyContext): void {
  const { config, events } = state;
  const event = events.findLast(
    ({ type, data }) => type === "config" && data["revision"] === config.revision,
  );
  if (event === undefined) return;
  const { atMs, data } = event;
  const by = typeof data["by"] === "string" ? data["by"] : "";
  state.config = { ...config, origin: { atMs, by, reason: "", what: "" } };
}
