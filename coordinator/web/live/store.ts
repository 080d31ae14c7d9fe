import { batch, computed, signal } from "@preact/signals";
import type { Signal } from "@preact/signals";

import { includesRole } from "../../../common/auth/roles.js";
import type { Role } from "../../../common/auth/roles.js";
import { groupBy } from "../../../common/group-by.js";
import type { NodeRef } from "../../../common/model/node.js";
import { nodeKey } from "../../../common/model/node.js";
import type { ClusterJson, Event, NodeJson, UiSession, StatusJson } from "./model.js";

/* The web UI's state. Each node has its own signal, so that a change to one node re-renders only its row. */

export const status = signal<StatusJson | null>(null);
export const clusterNames = computed<ReadonlySet<string>>(
  () => new Set(status.value?.clusters.map(({ name }) => name)),
);
export const session = signal<UiSession>({ name: "", role: "guest", clusters: null });
export const nodes = signal<ReadonlyMap<string, Signal<NodeJson>>>(new Map());
/** True if the coordinator requires sign-in before it shows anything. */
export const needsSignIn = signal(false);
/** The latest log index that the store reflects. */
export const appliedIndex = signal(0);
/** Log index of the latest trigger run, delivery or failover event. Views of a decision's effects watch it. */
export const effectsIndex = signal(0);
/** All proxy states as one string, so that views can refetch when any of them changes. */
export const proxyStates = computed(() =>
  (status.value?.balancers ?? [])
    .flatMap(({ name, proxies }) => proxies.map(({ target, state }) => `${name} ${target} ${state}`))
    .join(),
);
/** The coordinator's clock in Unix milliseconds. It stops while the connection is lost. */
export const liveClockMs = signal(Date.now());
/** The coordinator's clock, extrapolated. It keeps running while the connection is lost. */
export const clockMs = signal(Date.now());
/** Why the last load failed, or empty. */
export const loadProblem = signal("");
/** Why the sign-in link failed, or empty. */
export const signInProblem = signal("");
/** Time of the last heartbeat by the browser's clock, or 0 before the first. */
export const heartbeatMs = signal(0);

/** Without a heartbeat for this long, the page is offline. The coordinator sends one every second. */
const SILENCE_MS = 3_000;
export const isOnline = computed(
  () => heartbeatMs.value > 0 && browserClockMs.value - heartbeatMs.value < SILENCE_MS,
);
const browserClockMs = signal(Date.now());
export const connection = computed(() =>
  isOnline.value ? "live" : heartbeatMs.value === 0 ? "connecting" : "lost",
);

/**
 * Since when there has been no leader, by the coordinator's clock. Node and proxy data is that old. Null if there is a
 * leader, and for the first seconds of an election.
 */
export const noLeaderSinceMs = computed(() => {
  if (status.value === null || status.value.leaderId !== "" || status.value.asOf === null) return null;
  const sinceMs = Date.parse(status.value.asOf);
  return liveClockMs.value - sinceMs < SILENCE_MS ? null : sinceMs;
});
/** The time up to which the data is current, by the coordinator's clock. Ages stop here. */
export const nowMs = computed(() => noLeaderSinceMs.value ?? liveClockMs.value);
/** How far the coordinator's clock is ahead of the browser's. */
let skewMs = 0;

/** A node never changes its cluster, so this is computed again only when nodes are added or removed. */
const nodesByCluster = computed(() => groupBy([...nodes.value.values()], (node) => node.peek().cluster));

export function clusterOf(name: string): ClusterJson | undefined {
  return status.value?.clusters.find((cluster) => cluster.name === name);
}

export function nodesOf(cluster: string): readonly Signal<NodeJson>[] {
  return nodesByCluster.value.get(cluster) ?? [];
}

export function advanceClock(): void {
  batch(() => {
    browserClockMs.value = Date.now();
    clockMs.value = browserClockMs.value + skewMs;
    if (isOnline.value || heartbeatMs.value === 0) liveClockMs.value = clockMs.value;
  });
}

export function recordHeartbeat(atIso: string): void {
  skewMs = Date.parse(atIso) - Date.now();
  heartbeatMs.value = Date.now();
  advanceClock();
}

export type StoreUpdate = {
  readonly index: number;
  readonly at: string;
  readonly events: readonly Event[];
  readonly nodes: readonly NodeJson[];
  readonly removed: readonly NodeRef[];
};

export function resetStore(loaded: {
  readonly status: StatusJson;
  readonly nodes: readonly NodeJson[];
}): void {
  batch(() => {
    status.value = loaded.status;
    appliedIndex.value = loaded.status.appliedIndex;
    nodes.value = new Map(loaded.nodes.map((node) => [nodeKey(node), signal(node)]));
  });
}

export function applyUpdate({ index: logIndex, events, nodes: changed, removed }: StoreUpdate): void {
  // Already applied: resent after a reconnect, or included in the initial load.
  if (logIndex <= appliedIndex.value) return;
  batch(() => {
    appliedIndex.value = logIndex;
    if (events.some(({ type }) => /^(run\.|delivery\.|failover$)/.test(type))) effectsIndex.value = logIndex;
    const gone = new Set(removed.map(nodeKey));
    if (gone.size > 0) nodes.value = new Map([...nodes.value].filter(([key]) => !gone.has(key)));
    const added = changed.filter((node) => !nodes.value.has(nodeKey(node)));
    for (const node of changed) {
      const known = nodes.value.get(nodeKey(node));
      if (known !== undefined) known.value = node;
    }
    if (added.length > 0)
      nodes.value = new Map([...nodes.value, ...added.map((node) => [nodeKey(node), signal(node)] as const)]);
  });
}

/**
 * Whether the user has a role for a cluster, or for the whole installation if no cluster is given. This only decides
 * which controls to show. The coordinator enforces the permission.
 */
export function hasRole(needed: Role, cluster?: string): boolean {
  const { role, clusters } = session.value;
  return (
    includesRole(role, needed) && (clusters === null || (cluster !== undefined && clusters.includes(cluster)))
  );
}
