import { groupBy } from "../../../common/group-by.js";
import { nodeKey } from "../../../common/model/node.js";
import type { OverlayKind } from "../../../common/model/node.js";
import type { EventRecord, NodeRecord, StateView } from "../../state/model.js";
import { countUpTo } from "../events/event-cursor.js";
import { nodesInOrder } from "../rpc/lookup.js";

/** How a node stood over a while, for a line that people see at a glance. Times in ISO 8601. */
export type Lane = {
  readonly cluster: string;
  readonly addr: string;
  /** Before this nothing is known. */
  readonly from: string;
  /** Oldest first; the first one is how it stood at `from`. */
  readonly changes: readonly Standing[];
};

export type Standing = {
  readonly at: string;
  readonly state: string;
  /** Empty: none. */
  readonly overlay: string;
  /** Of the cut that set the state; 0: it is no longer known, or there was none. */
  readonly cutIndex: number;
};

/** From the kept events. `sinceMs`: Unix milliseconds; an empty cluster means all. */
export function lanesOf(
  state: Pick<StateView, "nodes" | "events">,
  { cluster, sinceMs }: { readonly cluster: string; readonly sinceMs: number },
): readonly Lane[] {
  const changes = state.events.filter((event) => event.type === "state" || event.type === "overlay");
  const events = groupBy(changes, nodeKey);
  return nodesInOrder(state, cluster).map((node) => {
    // Before its epoch another node had this address.
    const own = (events.get(nodeKey(node)) ?? []).filter(({ index }) => index >= node.epoch);
    const fromMs = Math.max(sinceMs, knownSinceMs(node, state.events));
    return {
      cluster: node.cluster,
      addr: node.addr,
      from: iso(fromMs),
      changes: standings(node, own, fromMs),
    };
  });
}

function knownSinceMs(node: NodeRecord, events: readonly EventRecord[]): number {
  const added = events[countUpTo(events, { index: node.epoch - 1, ordinal: Infinity })];
  return Math.min(node.sinceMs, added?.atMs ?? node.sinceMs);
}

function standings(node: NodeRecord, events: readonly EventRecord[], fromMs: number): readonly Standing[] {
  const later = events.filter(({ atMs }) => atMs > fromMs);
  const before = events.findLast(({ type, atMs }) => type === "state" && atMs <= fromMs);
  const firstState = later.find(({ type }) => type === "state");
  const firstOverlay = later.find(({ type }) => type === "overlay");
  let now: Standing = {
    at: iso(fromMs),
    state: firstState === undefined ? node.state : String(firstState.data["from"]),
    overlay: firstOverlay === undefined ? (node.overlay?.kind ?? "") : kindOf(firstOverlay.data["before"]),
    cutIndex: before?.index ?? (firstState === undefined ? node.cutIndex : 0),
  };
  const all = [now];
  for (const { type, index, atMs, data } of later) {
    const change =
      type === "state"
        ? { state: String(data["to"]), cutIndex: index }
        : { overlay: kindOf(data["overlay"]) };
    now = { ...now, ...change, at: iso(atMs) };
    all.push(now);
  }
  return all;
}

function kindOf(overlay: unknown): string {
  return (overlay as { readonly kind: OverlayKind } | null)?.kind ?? "";
}

function iso(ms: number): string {
  return new Date(ms).toISOString();
}
