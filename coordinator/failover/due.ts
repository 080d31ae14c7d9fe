/**
 * When a cluster's primary is to be replaced though nobody has asked. One that is merely silent may take writes somewhere, and
 * two primaries lose more than a wait does: so only one that certainly died, or that an agent keeps from it. Pure.
 */
import type { NodeRecord, StateView } from "../state/model.js";
import { chosenPrimary, newestFailover } from "../state/failovers.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state/state.js";

/** Between two of these in one cluster; twice as long after each further one of an hour. Milliseconds. */
const PAUSE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Who is put into the record when nobody has asked. */
export const UNATTENDED = "failover: auto";

/** Since when, or from when on, Unix milliseconds; null: it is not. */
export function replacementDueMs(
  state: Pick<StateView, "config" | "nodes" | "failovers">,
  cluster: string,
  isGuarded: (node: NodeRecord) => boolean,
): number | null {
  if (clusterConfig(state, cluster)?.failover !== "auto") return null;
  // One that was dead before anybody looked has told no role.
  const chosen = chosenPrimary(state, cluster);
  const primaries = clusterNodes(state, cluster).filter(
    ({ role, addr }) => role === "primary" || addr === chosen,
  );
  const isInNeed = (node: NodeRecord): boolean =>
    // It was chosen, and is back as a replica: nobody leads.
    node.role === "replica" ||
    (node.state === "down"
      ? node.isConclusive || isGuarded(node)
      : // It may be unable to save its data, and then it takes no writes. Whoever asks it knows.
        node.state === "degraded");
  // An operator's word on a node stands above what we would do.
  if (primaries.length === 0 || !primaries.every((node) => isInNeed(node) && node.overlay === null))
    return null;
  const diedMs = Math.max(...primaries.map(({ sinceMs }) => sinceMs));
  const earlier: number[] = [];
  let before: string | null = null;
  for (const { cluster: of, by, to, end } of state.failovers.values()) {
    if (of !== cluster || end?.isDone !== true) continue;
    // One that leads again after it was kept from taking writes has replaced nobody.
    if (by === UNATTENDED && to !== before && diedMs - end.atMs < HOUR_MS) earlier.push(end.atMs);
    before = to;
  }
  const last = earlier.at(-1);
  return last === undefined ? diedMs : Math.max(diedMs, last + PAUSE_MS * 2 ** (earlier.length - 1));
}

/**
 * Whether the checks have found a node down while it led, so that nobody waits for its answer. One that followed nobody is down,
 * too, and stays so for a moment after its promotion: it answers, and may have taken writes.
 */
export function isFailedPrimary(state: Pick<StateView, "failovers">, node: NodeRecord): boolean {
  if (node.role !== "primary" || heldStateOf(node) !== "down") return false;
  const chosen = newestFailover(state, node.cluster);
  return chosen?.addr !== node.addr || chosen.atMs < node.sinceMs;
}
