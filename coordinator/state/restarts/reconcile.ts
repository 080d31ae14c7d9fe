/** Keeps rolling restarts consistent with entries that change their clusters' nodes or configuration. */
import { groupBy } from "../../../common/group-by.js";
import { nodeKey } from "../../../common/model/node.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { ApplyContext } from "../context.js";
import type { RestartNode, RestartRecord } from "./model.js";
import { setNodeOverlay } from "../nodes/nodes.js";
import { clusterConfig, clusterNodes } from "../state.js";
import { endRestartIfIdle, holdOutOfRotation, setRestartPhase, setRestartStatus } from "./records.js";
import { instanceOf, isBeingRestarted, restartedNode } from "./rules.js";

const STALE_AFTER_MS = 300_000;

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
      // A spare that returns at another address could otherwise be activated before it has recovered.
      const isSpareAgain = entry.spare !== undefined && node?.overlay?.kind === "spare";
      if (node?.overlay === null || isSpareAgain) holdOutOfRotation(context, restart, entry, node);
    }
    for (const addr of change.changed) releaseIfTakenOver(context, restart, addr);
  }
}

/** Container runtimes reuse addresses. Another instance must not inherit the restart's override with the address. */
function releaseIfTakenOver(context: ApplyContext, restart: RestartRecord, addr: string): void {
  const node = context.state.nodes.get(nodeKey({ cluster: restart.cluster, addr }));
  if (node?.overlay?.restart !== restart.id) return;
  const isOwn = restart.nodes.some(
    (entry) =>
      (entry.instance === undefined || entry.instance === instanceOf(node)) &&
      (entry.addr === addr ? isBeingRestarted(entry) : entry.formerAddr === addr),
  );
  if (!isOwn) setNodeOverlay(context, node, null, "");
}

/**
 * Stops the restarts after a long time without a leader. The state may come from an old backup: its restart may have
 * ended long ago, and an agent that has run a later command ignores the order for an earlier one.
 */
export function stopRestartsAfterGap(context: ApplyContext, gapMs: number): void {
  if (gapMs < STALE_AFTER_MS) return;
  const problem = `the coordinators had no leader for ${formatDuration(gapMs)}, or were restored from a backup`;
  for (let restart of context.state.restarts.values()) {
    if (restart.endedAtMs !== null) continue;
    const note = "the result of the command is unknown";
    for (const [at, { phase }] of restart.nodes.entries())
      if (phase === "restarting") restart = setRestartPhase(context, restart, at, { phase: "failed", note });
    if (restart.status === "running" || restart.status === "paused")
      setRestartStatus(context, restart, "stopped", problem);
    else endRestartIfIdle(context, restart);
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
