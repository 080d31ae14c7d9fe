import { groupBy } from "../../../common/group-by.js";
import { nodeKey } from "../../../common/model/node.js";
import type { OverlayKind } from "../../../common/model/node.js";
import type { EventRecord, NodeRecord, StateView } from "../../state/model.js";
import { countUpTo } from "../events/event-cursor.js";
import { nodesInOrder } from "../rpc/arguments.js";

/** One node's state history, for `GET /api/v1/history`. Times are in ISO 8601. */
export type NodeTimeline = {
  readonly cluster: string;
  readonly addr: string;
  /** The start of the known history. */
  readonly from: string;
  /** Oldest first. The first entry is the state at `from`. */
  readonly changes: readonly NodeTimelineEntry[];
};

export type NodeTimelineEntry = {
  readonly at: string;
  readonly state: string;
  /** The kind of the operator's override. Empty if there is none. */
  readonly overlay: string;
  /** Log index of the decision that set the state, or 0 if there is none or it is unknown. */
  readonly cutIndex: number;
};

/** Builds the timelines from the retained events. An empty `cluster` means all; `sinceMs` is Unix milliseconds. */
export function nodeTimelinesOf(
  state: Pick<StateView, "nodes" | "events">,
  { cluster, sinceMs }: { readonly cluster: string; readonly sinceMs: number },
): readonly NodeTimeline[] {
  const changes = state.events.filter((event) => event.type === "state" || event.type === "overlay");
  const events = groupBy(changes, nodeKey);
  return nodesInOrder(state, cluster).map((node) => {
    // Events from before the epoch belong to an earlier node at the same address.
    const nodeEvents = (events.get(nodeKey(node)) ?? []).filter(({ index }) => index >= node.epoch);
    const fromMs = Math.max(sinceMs, knownSinceMs(node, state.events));
    return {
      cluster: node.cluster,
      addr: node.addr,
      from: iso(fromMs),
      changes: timelineEntries(node, nodeEvents, fromMs),
    };
  });
}

function knownSinceMs(node: NodeRecord, events: readonly EventRecord[]): number {
  const added = events[countUpTo(events, { index: node.epoch - 1, ordinal: Infinity })];
  return Math.min(node.sinceMs, added?.atMs ?? node.sinceMs);
}

function timelineEntries(
  node: NodeRecord,
  events: readonly EventRecord[],
  fromMs: number,
): readonly NodeTimelineEntry[] {
  const later = events.filter(({ atMs }) => atMs > fromMs);
  const before = events.findLast(({ type, atMs }) => type === "state" && atMs <= fromMs);
  const firstState = later.find(({ type }) => type === "state");
  const firstOverlay = later.find(({ type }) => type === "overlay");
  let current: NodeTimelineEntry = {
    at: iso(fromMs),
    state: firstState === undefined ? node.state : String(firstState.data["from"]),
    overlay: firstOverlay === undefined ? (node.overlay?.kind ?? "") : kindOf(firstOverlay.data["before"]),
    cutIndex: before?.index ?? (firstState === undefined ? node.cutIndex : 0),
  };
  const all = [current];
  for (const { type, index, atMs, data } of later) {
    const change =
      type === "state"
        ? { state: String(data["to"]), cutIndex: index }
        : { overlay: kindOf(data["overlay"]) };
    current = { ...current, ...change, at: iso(atMs) };
    all.push(current);
  }
  return all;
}

function kindOf(overlay: unknown): string {
  return (overlay as { readonly kind: OverlayKind } | null)?.kind ?? "";
}

function iso(ms: number): string {
  return new Date(ms).toISOString();
}
