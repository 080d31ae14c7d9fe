/**
 * Groups failures that happen at about the same time into one incident. Triggers are notified when it opens, worsens,
 * is acknowledged, escalates and is resolved. Pure and deterministic: the time is the entry's timestamp.
 */
import { hasRoleCheck } from "../../../common/config/cluster-types.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { IncidentTimes } from "../../../common/config/schema/cluster.js";
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { AffectedCluster, IncidentReport, IncidentPhase } from "../../../common/model/incident.js";
import { incidentText } from "../../../common/display/incident-text.js";
import { MAX_CLOSED_INCIDENTS, MAX_INCIDENT_NOTIFICATIONS } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { soleClaimant } from "../failover/primary.js";
import { allows } from "../features.js";
import type { CommandResult, NodeRecord, StateView } from "../model.js";
import type { IncidentRecord } from "./model.js";
import { proxyFailuresField } from "../proxies/proxy-failures.js";
import { isRestartSwitchingOver } from "../restarts/switchover.js";
import { clusterConfig, heldStateOf, clusterNodes, nodeCounts, stableJson } from "../state.js";
import { createIncidentRuns } from "./create-runs.js";
import { outlierCauseOf } from "../nodes/request-failures.js";

/** A cluster that fails within this time of an incident's start joins it, if both have the same incident triggers. */
const JOIN_MS = 60_000;
const JOIN_MAX = 50;
/** While healthy nodes remain, an update waits this long to collect further failures. */
const UPDATE_DELAY_MS = 60_000;
/** The minimum time between two updates about a worsening incident. */
const UPDATE_INTERVAL_MIN_MS = 300_000;
const MAX_EXAMPLES = 3;
/** In characters. A cause may quote a node's response. */
const MAX_CAUSE_LENGTH = 300;

type IncidentState = Pick<StateView, "config" | "incidents">;

/** Opens, updates and closes incidents for the clusters that an entry touched, and for expired timers. */
export function updateIncidents(context: ApplyContext): void {
  const { state, atMs } = context;
  if (!allows(state, "incidents")) return;
  const touched = new Set(context.changes().map(([name]) => name));
  const changed = openIncidents(state).filter(
    (incident) =>
      incident.clusters.some(({ name }) => touched.has(name)) || nextStepMs(state, incident) <= atMs,
  );
  if (touched.size === 0 && changed.length === 0) return;
  for (const incident of changed) {
    advance(context, incident);
    for (const { name } of incident.clusters) touched.delete(name);
  }
  for (const name of touched)
    if (isAffected(clusterHealth(state, name)) && !isRestartSwitchingOver(state, name))
      openOrJoin(context, name);
}

/** The first cluster of each incident that is due for a notification or for closing. */
export function clustersOfDueIncidents(state: IncidentState, nowMs: number): readonly string[] {
  return openIncidents(state).flatMap((incident) =>
    nextStepMs(state, incident) <= nowMs ? [incident.clusters[0].name] : [],
  );
}

type AcknowledgeIncidentCommand = {
  readonly type: "acknowledgeIncident";
  readonly id: string;
  /** Unix milliseconds. Null means until the incident is resolved. */
  readonly untilMs: number | null;
};

export function acknowledgeIncident(
  context: ApplyContext,
  { id, untilMs }: AcknowledgeIncidentCommand,
): CommandResult {
  const { state, atMs, by } = context;
  const incident = state.incidents.get(id);
  if (incident === undefined) return refused("NOT_FOUND", `Incident ${id} not found`);
  if (incident.closedAtMs !== null) return refused("CONFLICT", `Incident ${id} is already resolved`);
  // The current state becomes the baseline for updates, because the operator has seen it.
  const now = incident.clusters.map(({ name }) => clusterHealth(state, name));
  notify(context, { ...incident, acknowledged: { by, atMs, untilMs } }, "acknowledged", now);
  return ACCEPTED;
}

/** The clusters of an incident that are affected now. Its record holds each one at its worst instead. */
export function affectedClusters(state: StateView, { clusters }: IncidentRecord): readonly AffectedCluster[] {
  return clusters.map(({ name }) => clusterHealth(state, name)).filter(isAffected);
}

/** What a message about the incident would contain now. */
export function currentIncidentReport(state: StateView, incident: IncidentRecord): IncidentReport {
  return incident.closedAtMs === null
    ? reportOf(state, incident, "opened", affectedClusters(state, incident))
    : reportOf(state, incident, "over", incident.clusters);
}

export function openIncidents({ incidents }: Pick<StateView, "incidents">): readonly IncidentRecord[] {
  return [...incidents.values()].filter(({ closedAtMs }) => closedAtMs === null);
}

function openOrJoin(context: ApplyContext, name: string): void {
  const { state, atMs, index } = context;
  const health = clusterHealth(state, name);
  const groupingKey = groupingKeyOf(state, name);
  const other = openIncidents(state).find(
    ({ openedAtMs, clusters }) =>
      atMs - openedAtMs <= JOIN_MS &&
      clusters.length < JOIN_MAX &&
      groupingKeyOf(state, clusters[0].name) === groupingKey,
  );
  if (other !== undefined) {
    const [first, ...others] = other.clusters;
    advance(context, { ...other, clusters: [first, ...others, health] }, other.clusters);
    return;
  }
  // One entry can open several incidents, for clusters with different triggers.
  const id = state.incidents.has(String(index)) ? `${index}-${name}` : String(index);
  const incident: IncidentRecord = {
    id,
    openedAtMs: atMs,
    clusters: [health],
    wellSinceMs: null,
    closedAtMs: null,
    told: {},
    worse: null,
    news: [],
    acknowledged: null,
  };
  advance(context, incident);
  const closed = [...state.incidents.values()].filter(({ closedAtMs }) => closedAtMs !== null);
  for (const oldest of closed.slice(0, -MAX_CLOSED_INCIDENTS)) state.incidents.delete(oldest.id);
}

/** Updates an incident from its clusters' health and the time, and sends the notifications that are due. */
function advance(
  context: ApplyContext,
  before: IncidentRecord,
  earlier: readonly AffectedCluster[] = before.clusters,
): void {
  const { state, atMs } = context;
  const now = before.clusters.map(({ name }) => clusterHealth(state, name));
  const isHealthy = !now.some(isAffected);
  const baselineOf = ({ name }: AffectedCluster): number => before.told[name] ?? 0;
  const worse = now
    .filter((each) => severityOf(each) > baselineOf(each) || hasUnreportedFailures(before, each))
    .map(severityOf);
  const [first = before.clusters[0], ...others] = before.clusters.map((worst, at) => worseOf(worst, now[at]));
  // A switchover briefly degrades the replicas. A node that goes down soon after must not inherit that start time.
  const hadRecovered = before.news.length === 0 && before.wellSinceMs !== null && now.some(hasDownNode);
  const isFirstDown =
    allows(state, "incidentStartAtDown") && hadRecovered && !before.clusters.some(hasDownNode);
  // A replica is down during its first sync. Restart only once, or alternating failures would never be reported.
  const isRestart =
    allows(state, "incidentRestarts") &&
    hadRecovered &&
    before.isRestarted !== true &&
    !sharesNode(earlier, now);
  const resetsStart = isFirstDown || isRestart;
  const incident: IncidentRecord = {
    ...before,
    ...(isRestart && !isFirstDown ? { isRestarted: true } : {}),
    openedAtMs: resetsStart ? atMs : before.openedAtMs,
    clusters: resetsStart ? [now[0] ?? first, ...now.slice(1)] : [first, ...others],
    wellSinceMs: isHealthy ? (before.wellSinceMs ?? atMs) : null,
    worse:
      worse.length === 0
        ? null
        : { sinceMs: before.worse?.sinceMs ?? atMs, isNobodyLeft: worse.includes(FULL_OUTAGE) },
    // A partial recovery lowers the baseline, so a relapse is reported. A full one does not, so flapping is not.
    told: isHealthy
      ? before.told
      : Object.fromEntries(now.map((each) => [each.name, Math.min(baselineOf(each), severityOf(each))])),
    ...(before.reported === undefined || isHealthy ? {} : { reported: afterRecovery(before, now) }),
  };
  state.incidents.set(incident.id, incident);
  if (incident.wellSinceMs !== null) {
    if (nextStepMs(state, incident) <= atMs) close(context, incident);
    return;
  }
  const { opened, worse: gotWorse } = dueSteps(state, incident);
  const notified =
    opened <= atMs
      ? notify(context, incident, "opened", now)
      : gotWorse <= atMs
        ? notify(context, incident, "worse", now)
        : incident;
  if (dueSteps(state, notified).unacknowledged <= atMs) notify(context, notified, "unacknowledged", now);
}

/** Whether new failures need an update: each one while a message can name them all, beyond that only a doubling. */
function hasUnreportedFailures(incident: IncidentRecord, cluster: AffectedCluster): boolean {
  const { name, lost } = cluster;
  const last = lastReported(incident, name);
  if (last === undefined) return false;
  if (lost > MAX_EXAMPLES) return lost >= 2 * last.lost;
  return last.lost <= MAX_EXAMPLES && namedAddrsOf(cluster).some((addr) => !last.addrs.includes(addr));
}

function namedAddrsOf({ examples, proxyFailures = [] }: AffectedCluster): string[] {
  return [...new Set([...examples, ...proxyFailures].map(({ addr }) => addr))];
}

type Reported = NonNullable<IncidentRecord["reported"]>;

/** Lowers the baseline as a large outage recovers. Otherwise its size would hide new failures until the incident ends. */
function afterRecovery(incident: IncidentRecord, now: readonly AffectedCluster[]): Reported {
  const recovering = now.filter(
    ({ name, lost }) => (lastReported(incident, name)?.lost ?? 0) > Math.max(lost, MAX_EXAMPLES),
  );
  return { ...incident.reported, ...reportedOf(recovering) };
}

function lastReported({ reported = {} }: IncidentRecord, cluster: string): Reported[string] | undefined {
  return Object.hasOwn(reported, cluster) ? reported[cluster] : undefined;
}

function reportedOf(clusters: readonly AffectedCluster[]): Reported {
  return Object.fromEntries(
    clusters.map((each) => [each.name, { lost: each.lost, addrs: namedAddrsOf(each) }]),
  );
}

function close(context: ApplyContext, incident: IncidentRecord): void {
  const { state, atMs } = context;
  if (isTransient(state, incident)) state.incidents.delete(incident.id);
  else notify(context, { ...incident, closedAtMs: atMs }, "over");
}

/** Whether an incident has recovered before its first notification was due. It is discarded unless a node fails again. */
export function isTransient(state: Pick<StateView, "config">, incident: IncidentRecord): boolean {
  const { news, wellSinceMs, openedAtMs } = incident;
  return news.length === 0 && (wellSinceMs ?? Infinity) < openedAtMs + timersOf(state, incident).waitMs;
}

/** Counts the unhealthy nodes that the incident ignores because they have an override. */
function countSetAside(state: Pick<StateView, "nodes">, { clusters }: IncidentRecord): number {
  const names = new Set(clusters.map(({ name }) => name));
  return [...state.nodes.values()].filter(
    (node) => names.has(node.cluster) && node.overlay !== null && isFailed(node),
  ).length;
}

/** When the incident's next timer expires, in Unix milliseconds. Infinity if it has none. */
function nextStepMs(state: IncidentState, incident: IncidentRecord): number {
  if (incident.wellSinceMs !== null) return incident.wellSinceMs + timersOf(state, incident).settleMs;
  const { opened, worse, unacknowledged } = dueSteps(state, incident);
  return Math.min(opened, worse, unacknowledged);
}

type DueSteps = { readonly opened: number; readonly worse: number; readonly unacknowledged: number };

/** When each kind of notification is due, for an incident whose clusters are still unhealthy. */
function dueSteps(state: IncidentState, incident: IncidentRecord): DueSteps {
  const { openedAtMs, worse, news: history } = incident;
  const { waitMs } = timersOf(state, incident);
  if (history.length === 0) return { opened: openedAtMs + waitMs, worse: Infinity, unacknowledged: Infinity };
  const lastUpdateMs = history.findLast(({ phase }) => phase === "worse")?.atMs ?? -Infinity;
  const waits = triggersOf(state, incident).map((trigger) => escalationMs(incident, trigger));
  return {
    opened: Infinity,
    worse:
      worse === null
        ? Infinity
        : Math.max(
            worse.sinceMs + (worse.isNobodyLeft ? waitMs : UPDATE_DELAY_MS),
            lastUpdateMs + UPDATE_INTERVAL_MIN_MS,
          ),
    unacknowledged: Math.min(Infinity, ...waits),
  };
}

/** When a trigger escalates for lack of an acknowledgement. Infinity if it does not. */
function escalationMs(incident: IncidentRecord, { id, escalateAfterMs }: TriggerConfig): number {
  if (escalateAfterMs === undefined) return Infinity;
  const { acknowledged, news: history, openedAtMs } = incident;
  const wasNotified = history.some(
    ({ phase, atMs, triggers }) =>
      phase === "unacknowledged" && atMs >= (acknowledged?.atMs ?? 0) && triggers.includes(id),
  );
  if (wasNotified) return Infinity;
  const heldUntilMs = acknowledged === null ? 0 : (acknowledged.untilMs ?? Infinity);
  return Math.max(openedAtMs + escalateAfterMs, heldUntilMs);
}

/** Records a notification, emits its events and creates its runs. `now` defaults to each cluster at its worst. */
function notify(
  context: ApplyContext,
  before: IncidentRecord,
  phase: IncidentPhase,
  now: readonly AffectedCluster[] = before.clusters,
): IncidentRecord {
  const { state, atMs } = context;
  const isFirst = before.news.length === 0 && allows(state, "resentAlerts");
  const incident = isFirst ? { ...before, firstReportedMs: atMs } : before;
  const { id } = incident;
  const report = reportOf(state, incident, phase, now);
  const triggers = triggersOf(state, incident).filter((trigger) => receives(trigger, phase, incident, atMs));
  const resetsBaseline = phase === "opened" || phase === "worse" || phase === "acknowledged";
  const notified: IncidentRecord = {
    ...incident,
    ...(resetsBaseline
      ? { worse: null, told: Object.fromEntries(now.map((each) => [each.name, severityOf(each)])) }
      : {}),
    ...(resetsBaseline && allows(state, "incidentUpdates") ? { reported: reportedOf(now) } : {}),
    news: [...trimHistory(incident.news), { phase, atMs, triggers: triggers.map((trigger) => trigger.id) }],
  };
  state.incidents.set(id, notified);
  // One event per cluster, because a reader may be authorized for only some of them.
  for (const each of report.clusters) {
    const message = incidentText({ ...report, clusters: [each] }, atMs).text;
    context.emit({ type: "incident", cluster: each.name, message, data: { id, phase } });
  }
  createIncidentRuns(context, homeClusterOf(state, incident), triggers, report);
  return notified;
}

function reportOf(
  state: StateView,
  incident: IncidentRecord,
  phase: IncidentPhase,
  now: readonly AffectedCluster[],
): IncidentReport {
  const { id, openedAtMs: sinceMs, wellSinceMs: untilMs, acknowledged, firstReportedMs } = incident;
  const [first = incident.clusters[0], ...others] = now.filter(isAffected);
  const setAside = phase === "over" && allows(state, "incidentNames") ? countSetAside(state, incident) : 0;
  return {
    id,
    phase,
    sinceMs,
    untilMs,
    clusters: [first, ...others],
    acknowledged,
    ...(allows(state, "incidentNames") ? { began: incident.clusters[0].name } : {}),
    ...(setAside > 0 ? { aside: setAside } : {}),
    ...(firstReportedMs === undefined ? {} : { firstReportedMs }),
  };
}

/** Evicts only updates and acknowledgements. The other records determine which triggers get the resolution. */
function trimHistory(history: IncidentRecord["news"]): IncidentRecord["news"] {
  if (history.length < MAX_INCIDENT_NOTIFICATIONS) return history;
  const evictAt = history.findIndex(({ phase }) => phase === "worse" || phase === "acknowledged");
  return history.toSpliced(evictAt, 1);
}

function receives(
  trigger: TriggerConfig,
  phase: IncidentPhase,
  incident: IncidentRecord,
  atMs: number,
): boolean {
  if (phase === "unacknowledged") return escalationMs(incident, trigger) <= atMs;
  const wasNotified = incident.news.some(({ triggers }) => triggers.includes(trigger.id));
  const isStart = phase === "opened" || phase === "worse";
  return wasNotified || (isStart && trigger.escalateAfterMs === undefined);
}

/** The cluster whose triggers and timers apply to the incident: the first one that is still configured. */
export function homeClusterOf({ config }: Pick<StateView, "config">, { clusters }: IncidentRecord): string {
  const home = clusters.find(({ name }) => clusterConfig({ config }, name) !== undefined) ?? clusters[0];
  return home.name;
}

function triggersOf(state: Pick<StateView, "config">, incident: IncidentRecord): readonly TriggerConfig[] {
  return incidentTriggers(state, homeClusterOf(state, incident));
}

export function incidentTriggers(
  state: Pick<StateView, "config">,
  cluster: string,
): readonly TriggerConfig[] {
  return clusterConfig(state, cluster)?.triggers.filter(({ on }) => on.includes("incident")) ?? [];
}

function timersOf(state: Pick<StateView, "config">, incident: IncidentRecord): IncidentTimes {
  return clusterConfig(state, homeClusterOf(state, incident))?.incidents ?? CONFIG_DEFAULTS.incidents;
}

/** A key that is equal for clusters with the same incident triggers and timers. */
function groupingKeyOf(state: Pick<StateView, "config">, cluster: string): string {
  const times = clusterConfig(state, cluster)?.incidents ?? null;
  return stableJson([times, incidentTriggers(state, cluster)]);
}

function clusterHealth(
  state: Pick<StateView, "conditions" | "config" | "featureLevel" | "nodes">,
  name: string,
): AffectedCluster {
  const all = clusterNodes(state, name);
  const nodes = all.filter(({ overlay }) => overlay === null);
  const lost = nodes.filter(isFailed);
  const takesWrites = (node: NodeRecord): boolean =>
    node.role === "primary" && (node.overlay !== null || heldStateOf(node) === "healthy");
  const hasPrimary = hasRoleCheck(clusterConfig(state, name))
    ? soleClaimant(state, name) !== undefined
    : all.some(takesWrites);
  const counted = allows(state, "rankedRotation")
    ? all.filter(({ requestFailures }) => requestFailures === undefined)
    : all.filter(({ rotation }) => rotation.rule !== "damping");
  return {
    name,
    nodes: nodes.length,
    lost: lost.length,
    ...(allows(state, "healthyCounts") ? { healthy: nodeCounts(counted).healthy } : {}),
    examples: lost.slice(0, MAX_EXAMPLES).map((node) => ({
      addr: node.addr,
      state: heldStateOf(node),
      cause: node.cause.slice(0, MAX_CAUSE_LENGTH),
      ...outlierCauseOf(node),
    })),
    lacksPrimary: nodes.some(({ role }) => role !== null) && !hasPrimary,
    ...proxyFailuresField(state, name),
  };
}

/** A node that flap damping holds out of rotation still counts as failed. */
function isFailed(node: NodeRecord): boolean {
  if (node.requestFailures !== undefined) return true;
  const held = heldStateOf(node);
  return held === "down" || held === "degraded" || node.rotation.rule === "damping";
}

export function isAffected({ lost, lacksPrimary, proxyFailures }: AffectedCluster): boolean {
  return lost > 0 || lacksPrimary || proxyFailures !== undefined;
}

function hasDownNode({ examples }: AffectedCluster): boolean {
  return examples.some(({ state }) => state === "down");
}

function sharesNode(left: readonly AffectedCluster[], right: readonly AffectedCluster[]): boolean {
  const keysOf = (clusters: readonly AffectedCluster[]): readonly string[] =>
    clusters.flatMap(({ name, examples }) => examples.map(({ addr }) => `${name}/${addr}`));
  const known = new Set(keysOf(left));
  return keysOf(right).some((key) => known.has(key));
}

const FULL_OUTAGE = 3;

/** 0: healthy. 1: fewer than half of the nodes have failed. 2: half or more. 3: all nodes, or there is no primary. */
function severityOf(health: AffectedCluster): number {
  const { nodes, lost, lacksPrimary } = health;
  if (!isAffected(health)) return 0;
  if (lost === nodes || lacksPrimary) return FULL_OUTAGE;
  return lost * 2 < nodes ? 1 : 2;
}

function worseOf(worst: AffectedCluster, now: AffectedCluster | undefined): AffectedCluster {
  if (now === undefined || now.lost < worst.lost) return worst;
  if (now.lost > worst.lost || (worst.proxyFailures !== undefined && now.lacksPrimary)) return now;
  // The other nodes may have been unchecked when the incident began.
  return now.healthy === undefined || now.nodes !== worst.nodes ? worst : { ...worst, healthy: now.healthy };
}
