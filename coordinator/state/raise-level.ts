import { nodeKey } from "../../common/model/node.js";
import { beginHistory } from "./config/config-history.js";
import { ACCEPTED, refused } from "./context.js";
import type { Context } from "./context.js";
import { SINCE, allows, levelOf, present } from "./features.js";
import type { CommandResult } from "./model.js";
import { firstRotation } from "./nodes/rotation.js";
import { listed } from "./state.js";

type RaiseFeatureLevelCommand = {
  readonly type: "raiseFeatureLevel";
  /** A level that all members support. */
  readonly level: number;
  /** The version of the coordinator that proposes the command. */
  readonly version: string;
};

/** Never lowers it. What a member has told counts, so that whoever proposes it may look at older records than these. */
export function raiseFeatureLevel(
  context: Context,
  { level, version }: RaiseFeatureLevelCommand,
): CommandResult {
  const { state } = context;
  if (level <= state.featureLevel.level) return ACCEPTED;
  const behind = present(state.members).filter((member) => levelOf(member) < level);
  if (behind.length > 0) {
    const names = listed(behind.map(({ id }) => id).sort());
    return refused("CONFLICT", `Cannot raise the feature level to ${level}: upgrade ${names} first`);
  }
  if (!allows(state, "rotation") && level >= SINCE.rotation) beginRotations(context);
  if (!allows(state, "formation") && level >= SINCE.formation) beginFormation(context);
  if (!allows(state, "configHistory") && level >= SINCE.configHistory) beginHistory(context);
  state.featureLevel = { level, version };
  return ACCEPTED;
}

/** Until now each member may have had its own, for older programs had none: from here on they are the same. */
function beginRotations(context: Context): void {
  for (const node of [...context.state.nodes.values()]) {
    const rotation = firstRotation(node, context.atMs);
    context.replaceNode({ ...node, role: null, standby: "", zone: "", rotation });
  }
}

/** Who replicates by now, or was made a primary, is no stranger. */
function beginFormation({ state }: Context): void {
  const led = new Set(
    [...state.failovers.values()].map(({ cluster, to: addr }) => nodeKey({ cluster, addr })),
  );
  for (const [key, node] of state.nodes)
    if (node.role === "replica" || led.has(key)) state.nodes.set(key, { ...node, hasJoined: true });
}
