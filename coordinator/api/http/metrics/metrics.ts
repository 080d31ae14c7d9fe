import { Counter, Histogram, Registry, collectDefaultMetrics } from "prom-client";

import type { ClusterConfig } from "../../../../common/config/schema/cluster.js";
import type { ProxySyncStatus } from "../../../deliver/sync-status.js";
import { isHeld } from "../../../state/nodes/rotation.js";
import { isActive } from "../../../state/state.js";
import type { AppliedEntry } from "../../../replica/replica.js";
import { quorumStatusOf } from "../../../members/health/tier-health.js";
import type { ControlContext } from "../../context.js";
import { gaugesIn, METRIC_PREFIX } from "../../../../common/gauges.js";
import { addMeasurementMetrics } from "./measurement-metrics.js";

const NODE_STATES = ["healthy", "degraded", "down", "unknown"] as const;

export type Metrics = {
  readonly registry: Registry;
};

/** Prometheus metrics. Gauges are read from the state at each scrape; counters follow applied log entries. */
export function createMetrics(context: ControlContext): Metrics {
  const registry = new Registry();
  addProcessMetrics(registry, context);
  addStateGauges(registry, context);
  addTierGauges(registry, context);
  addAgentGauges(registry, context);
  addDeliveryGauges(registry, context);
  addEntryCounters(registry, context);
  addMeasurementMetrics(registry, context);
  addCertificateGauge(registry, context);
  const help = "0 while the configuration file is rejected, otherwise 1";
  gaugesIn(registry).single("config_last_reload_successful", help, () => {
    const trouble = context.fileTroubles().get(context.coordinatorId);
    return trouble === undefined || trouble.isPending === true;
  });
  return { registry };
}

const NEVER_MS = 1_000_000_000;

/** Adds the Node.js metrics. Event loop lag comes from the scheduler: prom-client would poll 100 times a second. */
function addProcessMetrics(registry: Registry, { schedule }: ControlContext): void {
  collectDefaultMetrics({
    register: registry,
    prefix: METRIC_PREFIX,
    eventLoopMonitoringPrecision: NEVER_MS,
  });
  for (const name of ["min", "max", "mean", "stddev", "p50", "p90", "p99"])
    registry.removeSingleMetric(`${METRIC_PREFIX}nodejs_eventloop_lag_${name}_seconds`);
  // These gauges are sums of other metrics, and the suffix `_total` is reserved for counters.
  for (const name of ["handles", "requests", "resources"])
    registry.removeSingleMetric(`${METRIC_PREFIX}nodejs_active_${name}_total`);
  gaugesIn(registry).single(
    "nodejs_eventloop_lag_p99_seconds",
    "99th percentile of event loop lag over the last 10 seconds",
    () => schedule.selfDoubt().loopDelayP99Ms / 1_000,
  );
}

function addStateGauges(registry: Registry, { replica }: ControlContext): void {
  const { labelled } = gaugesIn(registry);
  labelled("nodes", "Number of nodes by state, including zeros", ["cluster", "state"], (self) => {
    for (const cluster of Object.keys(replica.state.config.value.clusters)) {
      for (const state of NODE_STATES) self.set({ cluster, state }, 0);
    }
    for (const { cluster, state } of replica.state.nodes.values()) self.inc({ cluster, state });
  });
  labelled("nodes_active", "Number of nodes in rotation", ["cluster"], (self) => {
    for (const cluster of Object.keys(replica.state.config.value.clusters)) self.set({ cluster }, 0);
    for (const node of replica.state.nodes.values()) if (isActive(node)) self.inc({ cluster: node.cluster });
  });
  const heldHelp = "Nodes kept in or out of rotation by a safeguard: budget, pace, panic or damping";
  labelled("rotation_held", heldHelp, ["cluster", "rule"], (self) => {
    for (const { cluster, rotation } of replica.state.nodes.values())
      if (isHeld(rotation)) self.inc({ cluster, rule: rotation.rule });
  });
  labelled("node_state", "1 for the current state of a node", ["cluster", "node", "state"], (self) => {
    for (const { cluster, addr, state } of replica.state.nodes.values())
      self.set({ cluster, node: addr, state }, 1);
  });
  const overrideHelp = "Nodes with an override: drain, maintenance, disabled or spare";
  labelled("maintenance_active", overrideHelp, ["cluster", "overlay"], (self) => {
    for (const { cluster, overlay } of replica.state.nodes.values())
      if (overlay !== null) self.inc({ cluster, overlay: overlay.kind });
  });
  labelled("panic", "1 for a cluster in panic mode, otherwise absent", ["cluster"], (self) => {
    for (const cluster of replica.state.panics.keys()) self.set({ cluster }, 1);
  });
}

function addTierGauges(registry: Registry, { log, replica, tier, version }: ControlContext): void {
  const { labelled, single } = gaugesIn(registry);
  const quorum = () => quorumStatusOf(tier.members());
  labelled("build_info", "Always 1; the label is the coordinator's version", ["version"], (self) =>
    self.set({ version }, 1),
  );
  single("raft_has_leader", "1 if this coordinator knows a leader", () => log.leadership().leaderId !== null);
  single("raft_is_leader", "1 if this coordinator is the leader", () => log.leadership().isLeader);
  single("raft_term", "Current Raft term", () => log.leadership().term);
  labelled("raft_members", "Number of coordinators by role", ["role"], (self) => {
    for (const { role } of tier.members()) self.inc({ role });
  });
  single("raft_members_answering", "Voting coordinators known to be responding", () => quorum().answering);
  single("raft_members_needed", "Voting coordinators needed for a quorum", () => quorum().needed);
  const contactHelp =
    "Seconds since the last message from another coordinator; followers report only the leader";
  labelled("raft_peer_last_contact_seconds", contactHelp, ["peer"], (self) => {
    for (const { id, isSelf, silentMs } of tier.members())
      if (!isSelf && silentMs !== null) self.set({ peer: id }, silentMs / 1000);
  });
  const troubleHelp =
    "1 for a coordinator that cannot write its log: disk-full, disk-slow, etcd-away or cannot-commit; the leader reports all coordinators";
  labelled("raft_member_trouble", troubleHelp, ["coordinator", "kind"], (self) => {
    for (const { id, trouble } of tier.members())
      if (trouble !== undefined) self.set({ coordinator: id, kind: trouble.kind }, 1);
  });
  const diskHelp =
    "1 for a coordinator whose data directory is on a nearly full file system; the leader reports all coordinators";
  labelled("raft_member_disk_low", diskHelp, ["coordinator"], (self) => {
    for (const { id, warning } of tier.members())
      if (warning?.kind === "disk-low") self.set({ coordinator: id }, 1);
  });
  single("raft_commit_index", "Highest committed log index", () => log.status().commitIndex);
  single("raft_applied_index", "Highest applied log index", () => replica.state.index);
  single("raft_log_bytes", "Size of the log on disk in bytes", () => log.status().bytes);
}

function addAgentGauges(registry: Registry, context: ControlContext): void {
  const { replica, fleet, clock } = context;
  const { labelled } = gaugesIn(registry);
  labelled("agent_heartbeat_age_seconds", "Seconds since an agent's last heartbeat", ["agent"], (self) => {
    // A lost agent has no session after an hour or a restart, and its alert must keep firing.
    for (const { id, state, sinceMs } of replica.state.agents.values())
      if (state === "lost") self.set({ agent: id }, Math.max(0, clock.wallMs() - sinceMs) / 1000);
    for (const { id, lastHeartbeatMs } of fleet.sessions())
      self.set({ agent: id }, (clock.monotonicMs() - lastHeartbeatMs) / 1000);
  });
  const overloadHelp =
    "Observer overload: 0 normal, 1 to 3 check timeouts extended, 4 check timeouts ignored";
  labelled("self_doubt", overloadHelp, ["observer"], (self) => {
    for (const { id, selfDoubt } of fleet.sessions()) self.set({ observer: id }, selfDoubt.level);
    self.set({ observer: `coordinator:${context.coordinatorId}` }, context.schedule.selfDoubt().level);
  });
}

function addDeliveryGauges(registry: Registry, { balancers }: ControlContext): void {
  const perProxy = (name: string, help: string, read: (proxy: ProxySyncStatus) => number | boolean): void =>
    gaugesIn(registry).labelled(name, help, ["balancer", "proxy"], (self) => {
      for (const { name: balancer, proxies } of balancers.balancers())
        for (const proxy of proxies) self.set({ balancer, proxy: proxy.target }, Number(read(proxy)));
    });
  perProxy(
    "proxy_converged",
    "1 if a proxy is in sync with its rendered configuration",
    ({ state }) => state === "converged",
  );
  perProxy("drift", "1 if a proxy's running configuration has drifted", ({ state }) => state === "drifted");
  perProxy(
    "reload_seconds",
    "Duration of a proxy's last configuration update in seconds",
    ({ durationMs }) => durationMs / 1000,
  );
}

function addCertificateGauge(registry: Registry, { tls }: ControlContext): void {
  if (tls === null || tls === undefined) return;
  const { labelled } = gaugesIn(registry);
  const help = "Unix time at which the own or the authority certificate expires";
  labelled("cert_not_after_timestamp_seconds", help, ["certificate"], (self) => {
    const { own, authorities } = tls.material;
    self.set({ certificate: "own" }, own.notAfterMs / 1000);
    self.set({ certificate: "authority" }, Math.min(...authorities.map((each) => each.notAfterMs)) / 1000);
  });
  const renews = "1 while the coordinator renews the certificate itself, and no renewal fails";
  labelled("cert_auto_renewal", renews, ["certificate"], (self) =>
    self.set({ certificate: "own" }, tls.material.renewal?.problem === null ? 1 : 0),
  );
}

function addEntryCounters(registry: Registry, { replica }: ControlContext): void {
  const registers = [registry];
  const transitions = new Counter({
    name: `${METRIC_PREFIX}transitions_total`,
    help: "Node state changes",
    labelNames: ["cluster", "from", "to"],
    registers,
  });
  const runs = new Counter({
    name: `${METRIC_PREFIX}trigger_runs_total`,
    help: "Trigger attempts that succeeded or failed",
    labelNames: ["cluster", "trigger", "outcome"],
    registers,
  });
  const decisionSize = new Histogram({
    name: `${METRIC_PREFIX}cut_transitions`,
    help: "Node state changes per decision",
    buckets: [1, 2, 5, 10, 50, 100, 500],
    registers,
  });
  replica.onApplied(({ command, result }: AppliedEntry) => {
    if (command === null || !result.isAccepted) return;
    if (command.type === "applyConfig") {
      const { clusters } = replica.state.config.value;
      for (const counter of [transitions, runs]) void removeStaleSeries(counter, clusters);
    }
    if (command.type === "cut") {
      decisionSize.observe(command.transitions.length);
      for (const { node, from, to } of command.transitions)
        transitions.inc({ cluster: node.cluster, from, to });
    }
    if (command.type === "finishRun") {
      const run = replica.state.runs.get(command.runId);
      const outcome = command.isSuccess ? "succeeded" : "failed";
      if (run !== undefined && isConfigured(run, replica.state.config.value.clusters))
        runs.inc({ cluster: run.cluster, trigger: run.trigger, outcome });
    }
  });
}

type Clusters = Readonly<Record<string, ClusterConfig>>;

/** Drops the series of removed clusters and triggers, which would otherwise be exported forever. */
async function removeStaleSeries(counter: Counter<"cluster" | "trigger">, clusters: Clusters): Promise<void> {
  for (const { labels } of (await counter.get()).values) {
    const [cluster, trigger] = [labels.cluster, labels.trigger].map((label) => label?.toString());
    if (!isConfigured({ cluster, trigger }, clusters)) counter.remove(labels);
  }
}

function isConfigured(
  { cluster = "", trigger }: { readonly cluster?: string | undefined; readonly trigger?: string | undefined },
  clusters: Clusters,
): boolean {
  const config = Object.hasOwn(clusters, cluster) ? clusters[cluster] : undefined;
  return config !== undefined && (trigger === undefined || config.triggers.some(({ id }) => id === trigger));
}
