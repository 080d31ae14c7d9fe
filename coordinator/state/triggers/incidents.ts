/**
 * What happens to clusters at about the same time is one incident: whoever is told hears once that it began, once when
 * it got much worse, and once that it is over. Pure, and alike on every member: time is the stamp of the entry.
 */
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { IncidentTimes, TriggerConfig } from "../../../common/config/model.js";
import type { AffectedCluster, IncidentReport, IncidentPhase } from "../../../common/model/incident.js";
import { incidentText } from "../../../common/display/incident-text.js";
import { MAX_INCIDENTS, MAX_INCIDENT_NOTIFICATIONS } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { CommandResult, IncidentRecord, NodeRecord, StateView } from "../model.js";
import { clusterConfig, heldStateOf, clusterNodes, nodeCounts, stableJson } from "../state.js";
import { createIncidentRuns } from "./triggers.js";

/** What happens to other clusters within this time belongs to the same incident, where the same people are told. */
const JOIN_MS = 60_000;
const JOIN_MAX = 50;
/** Where some are left, that more are lost can wait until it is known how many. Milliseconds. */
const WORSE_WAIT_MS = 60_000;
/** Nobody is told more often than this that it got worse. Milliseconds. */
const WORSE_AGAIN_MS = 300_000;
const EXAMPLES = 3;
/** Characters: a node's answer may stand in it. */
const MAX_CAUSE = 300;

type IncidentState = Pick<StateView, "config" | "incidents">;
/** How a cluster stands. */
type LookAt = (cluster: string) => AffectedCluster;

/** Follows what an entry has changed, and what time alone has brought. */
export function followIncidents(context: ApplyContext): void {
  const { state, atMs } = context;
  if (!allows(state, "incidents")) return;
  const touched = new Set(context.changes().map(([name]) => name));
  const changed = openIncidents(state).filter(
    (incident) =>
      incident.clusters.some(({ name }) => touched.has(name)) || nextStepMs(state, incident) <= atMs,
  );
  if (touched.size === 0 && changed.length === 0) return;
  const lookAt: LookAt = (name) =>
    casualtyOf(state, name, clusterConfig(state, name) === undefined ? [] : clusterNodes(state, name));
  for (const incident of changed) {
    advance(context, incident, lookAt);
    for (const { name } of incident.clusters) touched.delete(name);
  }
  for (const name of touched) if (isHurt(lookAt(name))) begin(context, name, lookAt);
}

/** Clusters about whose incidents something has to be said, or that have been well for long enough. */
export function clustersOfDueIncidents(state: IncidentState, nowMs: number): readonly string[] {
  return openIncidents(state).flatMap((incident) =>
    nextStepMs(state, incident) <= nowMs ? [incident.clusters[0].name] : [],
  );
}

/** The entry's author acknowledges the incident. */
type AcknowledgeIncidentCommand = {
  readonly type: "acknowledgeIncident";
  readonly id: string;
  /** Unix milliseconds. Null: until the incident is resolved. */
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
  // Who looks after it knows how it is.
  const now = incident.clusters.map(({ name }) => casualtyOf(state, name, clusterNodes(state, name)));
  tell(context, { ...incident, acknowledged: { by, atMs, untilMs } }, "acknowledged", now);
  return ACCEPTED;
}

/** The clusters of an incident that are affected now. Its record holds each one at its worst instead. */
export function affectedClusters(state: StateView, { clusters }: IncidentRecord): readonly AffectedCluster[] {
  return clusters.map(({ name }) => casualtyOf(state, name, clusterNodes(state, name))).filter(isHurt);
}

/** What a message about the incident would contain now. */
export function currentNews(state: StateView, incident: IncidentRecord): IncidentReport {
  return incident.closedAtMs === null
    ? newsOf(state, incident, "opened", affectedClusters(state, incident))
    : newsOf(state, incident, "over", incident.clusters);
}

function openIncidents({ incidents }: Pick<StateView, "incidents">): readonly IncidentRecord[] {
  return [...incidents.values()].filter(({ closedAtMs }) => closedAtMs === null);
}

function begin(context: ApplyContext, name: string, lookAt: LookAt): void {
  const { state, atMs, index } = context;
  const audience = audienceOf(state, name);
  const other = openIncidents(state).find(
    ({ openedAtMs, clusters }) =>
      atMs - openedAtMs <= JOIN_MS &&
      clusters.length < JOIN_MAX &&
      audienceOf(state, clusters[0].name) === audience,
  );
  if (other !== undefined) {
    const [first, ...others] = other.clusters;
    advance(context, { ...other, clusters: [first, ...others, lookAt(name)] }, lookAt, other.clusters);
    return;
  }
  // Several may begin in one entry, but those have another audience.
  const id = state.incidents.has(String(index)) ? `${index}-${name}` : String(index);
  const incident: IncidentRecord = {
    id,
    openedAtMs: atMs,
    clusters: [lookAt(name)],
    wellSinceMs: null,
    closedAtMs: null,
    told: {},
    worse: null,
    news: [],
    acknowledged: null,
  };
  advance(context, incident, lookAt);
  const over = [...state.incidents.values()].filter(({ closedAtMs }) => closedAtMs !== null);
  for (const oldest of over.slice(0, Math.max(0, over.length - MAX_INCIDENTS)))
    state.incidents.delete(oldest.id);
}

/** Brings an incident up to date with its clusters and with the time, and tells whoever has to know. */
function advance(
  context: ApplyContext,
  before: IncidentRecord,
  lookAt: LookAt,
  earlier: readonly AffectedCluster[] = before.clusters,
): void {
  const { state, atMs } = context;
  const now = before.clusters.map(({ name }) => lookAt(name));
  const isWell = !now.some(isHurt);
  const toldOf = ({ name }: AffectedCluster): number => before.told[name] ?? 0;
  const worse = now
    .filter((each) => gravityOf(each) > toldOf(each) || hasUnreportedFailures(before, each))
    .map(gravityOf);
  const [first = before.clusters[0], ...others] = before.clusters.map((worst, at) => worseOf(worst, now[at]));
  // Every planned change of a primary leaves replicas unwell for a moment: a death soon after that did not begin then.
  const hadPassed = before.news.length === 0 && before.wellSinceMs !== null && now.some(hasDead);
  const isFirstDeath = allows(state, "incidentDeaths") && hadPassed && !before.clusters.some(hasDead);
  // A replica is down during its first sync. Only once, or nodes that take turns to fail would never be reported.
  const isRestart =
    allows(state, "incidentRestarts") &&
    hadPassed &&
    before.isRestarted !== true &&
    !sharesNode(earlier, now);
  const isAnew = isFirstDeath || isRestart;
  const incident: IncidentRecord = {
    ...before,
    ...(isRestart && !isFirstDeath ? { isRestarted: true } : {}),
    openedAtMs: isAnew ? atMs : before.openedAtMs,
    clusters: isAnew ? [now[0] ?? first, ...now.slice(1)] : [first, ...others],
    wellSinceMs: isWell ? (before.wellSinceMs ?? atMs) : null,
    worse:
      worse.length === 0
        ? null
        : { sinceMs: before.worse?.sinceMs ?? atMs, isNobodyLeft: worse.includes(NOBODY_LEFT) },
    // Some may recover and be lost again, while others last. Where all come and go, that is told already.
    told: isWell
      ? before.told
      : Object.fromEntries(now.map((each) => [each.name, Math.min(toldOf(each), gravityOf(each))])),
    ...(before.reported === undefined || isWell ? {} : { reported: afterRecovery(before, now) }),
  };
  state.incidents.set(incident.id, incident);
  if (incident.wellSinceMs !== null) {
    if (nextStepMs(state, incident) <= atMs) close(context, incident, incident.wellSinceMs);
    return;
  }
  const { opened, worse: gotWorse } = dueSteps(state, incident);
  const told =
    opened <= atMs
      ? tell(context, incident, "opened", now)
      : gotWorse <= atMs
        ? tell(context, incident, "worse", now)
        : incident;
  if (dueSteps(state, told).unacknowledged <= atMs) tell(context, told, "unacknowledged", now);
}

/** Each new failure counts while a message can name them all. Beyond that only a doubling does, to limit the messages. */
function hasUnreportedFailures(incident: IncidentRecord, { name, lost, examples }: AffectedCluster): boolean {
  const last = lastReported(incident, name);
  if (last === undefined) return false;
  if (lost > EXAMPLES) return lost >= 2 * last.lost;
  return last.lost <= EXAMPLES && examples.some(({ addr }) => !last.addrs.includes(addr));
}

type Reported = NonNullable<IncidentRecord["reported"]>;

/** Lowers the baseline as a large outage recovers. Otherwise its size would hide new failures until the incident ends. */
function afterRecovery(incident: IncidentRecord, now: readonly AffectedCluster[]): Reported {
  const recovering = now.filter(
    ({ name, lost }) => (lastReported(incident, name)?.lost ?? 0) > Math.max(lost, EXAMPLES),
  );
  return { ...incident.reported, ...reportedOf(recovering) };
}

function lastReported({ reported = {} }: IncidentRecord, cluster: string): Reported[string] | undefined {
  return Object.hasOwn(reported, cluster) ? reported[cluster] : undefined;
}

function reportedOf(clusters: readonly AffectedCluster[]): Reported {
  return Object.fromEntries(
    clusters.map(({ name, lost, examples }) => [name, { lost, addrs: examples.map(({ addr }) => addr) }]),
  );
}

function close(context: ApplyContext, incident: IncidentRecord, wellSinceMs: number): void {
  const { state, atMs } = context;
  // What was over before anybody had to know was none.
  if (incident.news.length === 0 && wellSinceMs < incident.openedAtMs + timesOf(state, incident).waitMs)
    state.incidents.delete(incident.id);
  else tell(context, { ...incident, closedAtMs: atMs }, "over");
}

/** Nodes that are not well, and that nobody counts any more. */
function setAside(state: Pick<StateView, "nodes">, { clusters }: IncidentRecord): number {
  const names = new Set(clusters.map(({ name }) => name));
  return [...state.nodes.values()].filter(
    (node) => names.has(node.cluster) && node.overlay !== null && isLost(node),
  ).length;
}

/** When time alone brings something about an incident, Unix milliseconds; Infinity: never. */
function nextStepMs(state: IncidentState, incident: IncidentRecord): number {
  if (incident.wellSinceMs !== null) return incident.wellSinceMs + timesOf(state, incident).settleMs;
  const { opened, worse, unacknowledged } = dueSteps(state, incident);
  return Math.min(opened, worse, unacknowledged);
}

type DueSteps = { readonly opened: number; readonly worse: number; readonly unacknowledged: number };

/** Of an incident that is not well: when somebody has to be told, and of what. */
function dueSteps(state: IncidentState, incident: IncidentRecord): DueSteps {
  const { openedAtMs, worse, news } = incident;
  const { waitMs } = timesOf(state, incident);
  if (news.length === 0) return { opened: openedAtMs + waitMs, worse: Infinity, unacknowledged: Infinity };
  const toldWorseMs = news.findLast(({ phase }) => phase === "worse")?.atMs ?? -Infinity;
  const waits = triggersOf(state, incident).map((trigger) => escalationMs(incident, trigger));
  return {
    opened: Infinity,
    worse:
      worse === null
        ? Infinity
        : Math.max(
            worse.sinceMs + (worse.isNobodyLeft ? waitMs : WORSE_WAIT_MS),
            toldWorseMs + WORSE_AGAIN_MS,
          ),
    unacknowledged: Math.min(Infinity, ...waits),
  };
}

/** When a trigger has waited long enough for somebody who looks after it; Infinity: it does not wait. */
function escalationMs(incident: IncidentRecord, { id, escalateAfterMs }: TriggerConfig): number {
  if (escalateAfterMs === undefined) return Infinity;
  const { acknowledged, news, openedAtMs } = incident;
  const isTold = news.some(
    ({ phase, atMs, triggers }) =>
      phase === "unacknowledged" && atMs >= (acknowledged?.atMs ?? 0) && triggers.includes(id),
  );
  if (isTold) return Infinity;
  const heldUntilMs = acknowledged === null ? 0 : (acknowledged.untilMs ?? Infinity);
  return Math.max(openedAtMs + escalateAfterMs, heldUntilMs);
}

/** @param now How its clusters stand; left out: as each stood at its worst. */
function tell(
  context: ApplyContext,
  before: IncidentRecord,
  phase: IncidentPhase,
  now: readonly AffectedCluster[] = before.clusters,
): IncidentRecord {
  const { state, atMs } = context;
  const isFirst = before.news.length === 0 && allows(state, "resentAlerts");
  const incident = isFirst ? { ...before, firstReportedMs: atMs } : before;
  const { id } = incident;
  const news = newsOf(state, incident, phase, now);
  const triggers = triggersOf(state, incident).filter((trigger) => hears(trigger, phase, incident, atMs));
  const isStanding = phase === "opened" || phase === "worse" || phase === "acknowledged";
  const told: IncidentRecord = {
    ...incident,
    ...(isStanding
      ? { worse: null, told: Object.fromEntries(now.map((each) => [each.name, gravityOf(each)])) }
      : {}),
    ...(isStanding && allows(state, "incidentUpdates") ? { reported: reportedOf(now) } : {}),
    news: [...roomFor(incident.news), { phase, atMs, triggers: triggers.map((trigger) => trigger.id) }],
  };
  state.incidents.set(id, told);
  const cluster = homeOf(state, incident);
  // To each cluster its own: not everybody may hear of the others.
  for (const each of news.clusters) {
    const message = incidentText({ ...news, clusters: [each] }, atMs).text;
    context.emit({ type: "incident", cluster: each.name, message, data: { id, phase } });
  }
  createIncidentRuns(context, { cluster, triggers, news });
  return told;
}

function newsOf(
  state: StateView,
  incident: IncidentRecord,
  phase: IncidentPhase,
  now: readonly AffectedCluster[],
): IncidentReport {
  const { id, openedAtMs: sinceMs, wellSinceMs: untilMs, acknowledged, firstReportedMs } = incident;
  const [first = incident.clusters[0], ...others] = now.filter(isHurt);
  const aside = phase === "over" && allows(state, "incidentNames") ? setAside(state, incident) : 0;
  return {
    id,
    phase,
    sinceMs,
    untilMs,
    clusters: [first, ...others],
    acknowledged,
    ...(allows(state, "incidentNames") ? { began: incident.clusters[0].name } : {}),
    ...(aside > 0 ? { aside } : {}),
    ...(firstReportedMs === undefined ? {} : { firstReportedMs }),
  };
}

/** Who was told of the beginning has to be told of the end: that stays. */
function roomFor(news: IncidentRecord["news"]): IncidentRecord["news"] {
  if (news.length < MAX_INCIDENT_NOTIFICATIONS) return news;
  const least = news.findIndex(({ phase }) => phase === "worse" || phase === "acknowledged");
  return news.toSpliced(least, 1);
}

function hears(
  trigger: TriggerConfig,
  phase: IncidentPhase,
  incident: IncidentRecord,
  atMs: number,
): boolean {
  if (phase === "unacknowledged") return escalationMs(incident, trigger) <= atMs;
  const isTold = incident.news.some(({ triggers }) => triggers.includes(trigger.id));
  const isStart = phase === "opened" || phase === "worse";
  return isTold || (isStart && trigger.escalateAfterMs === undefined);
}

/** The cluster that it began with, as long as there is one, has the triggers of all. */
export function homeOf({ config }: Pick<StateView, "config">, { clusters }: IncidentRecord): string {
  const home = clusters.find(({ name }) => clusterConfig({ config }, name) !== undefined) ?? clusters[0];
  return home.name;
}

function triggersOf(state: Pick<StateView, "config">, incident: IncidentRecord): readonly TriggerConfig[] {
  return incidentTriggers(state, homeOf(state, incident));
}

export function incidentTriggers(
  state: Pick<StateView, "config">,
  cluster: string,
): readonly TriggerConfig[] {
  return clusterConfig(state, cluster)?.triggers.filter(({ on }) => on.includes("incident")) ?? [];
}

function timesOf(state: Pick<StateView, "config">, incident: IncidentRecord): IncidentTimes {
  return clusterConfig(state, homeOf(state, incident))?.incidents ?? CONFIG_DEFAULTS.incidents;
}

/** Equal where the same people are told in the same way. */
function audienceOf(state: Pick<StateView, "config">, cluster: string): string {
  const times = clusterConfig(state, cluster)?.incidents ?? null;
  return stableJson([times, incidentTriggers(state, cluster)]);
}

function casualtyOf(
  state: Pick<StateView, "featureLevel">,
  name: string,
  all: readonly NodeRecord[],
): AffectedCluster {
  const nodes = all.filter(({ overlay }) => overlay === null);
  const lost = nodes.filter(isLost);
  const takesWrites = (node: NodeRecord): boolean =>
    node.role === "primary" && (node.overlay !== null || heldStateOf(node) === "healthy");
  return {
    name,
    nodes: nodes.length,
    lost: lost.length,
    ...(allows(state, "healthyCounts") ? { healthy: nodeCounts(all).healthy } : {}),
    examples: lost.slice(0, EXAMPLES).map((node) => ({
      addr: node.addr,
      state: heldStateOf(node),
      cause: node.cause.slice(0, MAX_CAUSE),
    })),
    lacksPrimary: nodes.some(({ role }) => role !== null) && !all.some(takesWrites),
  };
}

/** One that has come back too often to be trusted is not back yet. */
function isLost(node: NodeRecord): boolean {
  const held = heldStateOf(node);
  return held === "down" || held === "degraded" || node.rotation.rule === "damping";
}

function isHurt({ lost, lacksPrimary }: AffectedCluster): boolean {
  return lost > 0 || lacksPrimary;
}

function hasDead({ examples }: AffectedCluster): boolean {
  return examples.some(({ state }) => state === "down");
}

function sharesNode(left: readonly AffectedCluster[], right: readonly AffectedCluster[]): boolean {
  const keysOf = (clusters: readonly AffectedCluster[]): readonly string[] =>
    clusters.flatMap(({ name, examples }) => examples.map(({ addr }) => `${name}/${addr}`));
  const known = new Set(keysOf(left));
  return keysOf(right).some((key) => known.has(key));
}

const NOBODY_LEFT = 3;

/** 0: well. 1: fewer than half are lost. 2: more. 3: nobody is left, or nobody who takes writes. */
function gravityOf(casualty: AffectedCluster): number {
  const { nodes, lost, lacksPrimary } = casualty;
  if (!isHurt(casualty)) return 0;
  if (lost === nodes || lacksPrimary) return NOBODY_LEFT;
  return lost * 2 < nodes ? 1 : 2;
}

function worseOf(worst: AffectedCluster, now: AffectedCluster | undefined): AffectedCluster {
  if (now === undefined || now.lost < worst.lost) return worst;
  if (now.lost > worst.lost) return now;
  // The other nodes may have been unchecked when the incident began.
  return now.healthy === undefined || now.nodes !== worst.nodes ? worst : { ...worst, healthy: now.healthy };
}
