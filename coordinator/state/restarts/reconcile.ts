/** Keeps rolling restarts consistent with entries that change their clusters' nodes or configuration. */
import { groupBy } from "../../../common/group-by.js";
import type { ApplyContext } from "../context.js";
import type { RestartNode, RestartRecord } from "../model.js";
import { clusterConfig, clusterNodes } from "../state.js";
import { holdOutOfRotation, setRestartStatus } from "./records.js";
import { instanceOf, isBeingRestarted, restartedNode } from "./rules.js";

/** Runs before rotations are derived, so a node that returns at another address never gets traffic too early. */
export function reconcileRestarts(context: ApplyContext): void {
  const { state } = context;
  for (const before of state.restarts.values()) {
    if (before.endedAtMs !== null) continue;
    if (clusterConfig(state, before.cluster) === undefined) {
      setRestartStatus(context, before, "cancelled", "the cluster was removed from the configuration");
      continue;
    }
    const change = context.changes().find(([name]) => name === before.cluster)?.[1];
    if (change === undefined) continue;
    const restart = change.added.length + change.changed.length > 0 ? followMoves(context, before) : before;
    for (const entry of restart.nodes.filter(isBeingRestarted)) {
      const node = restartedNode(state, restart, entry);
      if (node?.overlay === null) holdOutOfRotation(context, restart, entry, node);
    }
  }
}

/** Points each entry at the newest node that its agent declares with the same `instance`. */
function followMoves({ state }: ApplyContext, restart: RestartRecord): RestartRecord {
  const keyOf = (agent: string | null, instance: string | undefined, addr = ""): string =>
    JSON.stringify([agent, instance, addr]);
  const listed = new Set(restart.nodes.map(({ agent, instance, addr }) => keyOf(agent, instance, addr)));
  const byInstance = groupBy(
    clusterNodes(state, restart.cluster).filter(
      (node) => !listed.has(keyOf(node.declaredBy, instanceOf(node), node.addr)),
    ),
    (node) => keyOf(node.declaredBy, instanceOf(node)),
  );
  const unlisted = new Map(byInstance);
  const nodes = restart.nodes.map((entry): RestartNode => {
    const key = keyOf(entry.agent, entry.instance);
    const newest = entry.instance === undefined ? undefined : unlisted.get(key)?.at(-1);
    if (newest === undefined || newest.epoch <= (restartedNode(state, restart, entry)?.epoch ?? 0))
      return entry;
    unlisted.delete(key);
    const { formerAddr = entry.addr, ...rest } = entry;
    return { ...rest, addr: newest.addr, ...(formerAddr === newest.addr ? {} : { formerAddr }) };
  });
  const followed = { ...restart, nodes };
  state.restarts.set(restart.id, followed);
  return followed;
}
