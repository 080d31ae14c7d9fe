import { Counter, Gauge, Histogram, Registry, collectDefaultMetrics } from "prom-client";

import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { isHeld } from "../../state/nodes/rotation.js";
import { isActive } from "../../state/state.js";
import type { AppliedEntry } from "../../replica/replica.js";
import { quorumStatusOf } from "../../members/tier-health.js";
import type { ControlContext } from "../context.js";
import { addFailoverMetrics } from "./failover-metrics.js";
import { addKubernetesMetrics } from "./kubernetes-metrics.js";
import { addMeasurementMetrics } from "./measurement-metrics.js";

const PREFIX = "clusterduck_";
const NODE_STATES = ["healthy", "degraded", "down", "unknown"] as const;

export type Metrics = {
  readonly registry: Registry;
  readonly recordReload: (isSuccess: boolean) => void;
};

/** Prometheus metrics. Gauges are read from the state at each scrape; counters follow applied log entries. */
export function createMetrics(context: ControlContext): Metrics {
  const registry = new Registry();
  addProcessMetrics(registry, context);
  addStateGauges(registry, context);
  addTierGauges(registry, context);
  addDeliveryGauges(registry, context);
  addEntryCounters(registry, context);
  addFailoverMetrics(registry, context);
  addKubernetesMetrics(registry, context);
  addMeasurementMetrics(registry, context);
  addCertificateGauge(registry, context);
  const reload = addGauge(
    registry,
    "config_last_reload_successful",
    "1 if the last reload of the configuration file succeeded",
  );
  reload.set(1);
  return { registry, recordReload: (isSuccess) => reload.set(isSuccess ? 1 : 0) };
}

const NEVER_MS = 1_000_000_000;

/** Adds the Node.js metrics. Event loop lag comes from the scheduler: prom-client would poll 100 times a second. */
function addProcessMetrics(registry: Registry, { schedule }: ControlContext): void {
  collectDefaultMetrics({ register: registry, prefix: PREFIX, eventLoopMonitoringPrecision: NEVER_MS });
  for (const name of ["min", "max", "mean", "stddev", "p50", "p90", "p99"])
    registry.removeSingleMetric(`${PREFIX}nodejs_eventloop_lag_${name}_seconds`);
  // These gauges are sums of other metrics, and the suffix `_total` is reserved for counters.
  for (const name of ["handles", "requests", "resources"])
    registry.removeSingleMetric(`${PREFIX}nodejs_active_${name}_total`);
  addGauge(
    registry,
    "nodejs_eventloop_lag_p99_seconds",
    "99th percentile of event loop lag over the last 10 seconds",
    [],
    (self) => self.set(schedule.selfDoubt().loopDelayP99Ms / 1_000),
  );
}

function addStateGauges(registry: Registry, { replica }: ControlContext): void {
  addGauge(registry, "nodes", "Number of nodes by state", ["cluster", "state"], (self) => {
    self.reset();
    for (const cluster of Object.keys(replica.state.config.value.clusters)) {
      for (const state of NODE_STATES) self.set({ cluster, state }, 0);
    }
    for (const { cluster, state } of replica.state.nodes.values()) self.inc({ cluster, state });
  });
  addGauge(registry, "nodes_active", "Number of nodes in rotation", ["cluster"], (self) => {
    self.reset();
    for (const cluster of Object.keys(replica.state.config.value.clusters)) self.set({ cluster }, 0);
    for (const node of replica.state.nodes.values()) if (isActive(node)) self.inc({ cluster: node.cluster });
  });
  const heldHelp = "Nodes kept in or out of rotation by a safeguard: budget, pace, panic or damping";
  addGauge(registry, "rotation_held", heldHelp, ["cluster", "rule"], (self) => {
    self.reset();
    for (const { cluster, rotation } of replica.state.nodes.values())
      if (isHeld(rotation)) self.inc({ cluster, rule: rotation.rule });
  });
  addGauge(
    registry,
    "node_state",
    "1 for the current state of a node",
    ["cluster", "node", "state"],
    (self) => {
      self.reset();
      for (const { cluster, addr, state } of replica.state.nodes.values())
        self.set({ cluster, node: addr, state }, 1);
    },
  );
  addGauge(
    registry,
    "maintenance_active",
    "Nodes with an override: drain, maintenance, disabled or spare",
    ["cluster", "overlay"],
    (self) => {
      self.reset();
      for (const { cluster, overlay } of replica.state.nodes.values()) {
        if (overlay !== null) self.inc({ cluster, overlay: overlay.kind });
      }
    },
  );
  addGauge(registry, "panic", "1 for clusters in panic mode", ["cluster"], (self) => {
    self.reset();
    for (const cluster of replica.state.panics.keys()) self.set({ cluster }, 1);
  });
}

function addTierGauges(registry: Registry, context: ControlContext): void {
  const { log, replica, fleet, clock } = context;
  addGauge(registry, "build_info", "Always 1; the label is the coordinator's version", ["version"]).set(
    { version: context.version },
    1,
  );
  addGauge(registry, "raft_has_leader", "1 if this coordinator knows a leader", [], (self) =>
    self.set(log.leadership().leaderId === null ? 0 : 1),
  );
  addGauge(registry, "raft_is_leader", "1 if this coordinator is the leader", [], (self) =>
    self.set(log.leadership().isLeader ? 1 : 0),
  );
  addGauge(registry, "raft_term", "Current Raft term", [], (self) => self.set(log.leadership().term));
  addGauge(registry, "raft_members", "Number of coordinators by role", ["role"], (self) => {
    self.reset();
    for (const { role } of context.tier.members()) self.inc({ role });
  });
  addGauge(registry, "raft_members_answering", "Voting coordinators known to be responding", [], (self) =>
    self.set(quorumStatusOf(context.tier.members()).answering),
  );
  addGauge(registry, "raft_members_needed", "Voting coordinators needed for a quorum", [], (self) =>
    self.set(quorumStatusOf(context.tier.members()).needed),
  );
  addGauge(
    registry,
    "raft_peer_last_contact_seconds",
    "Seconds since the last message from another coordinator; followers report only the leader",
    ["peer"],
    (self) => {
      self.reset();
      for (const { id, isSelf, silentMs } of context.tier.members())
        if (!isSelf && silentMs !== null) self.set({ peer: id }, silentMs / 1000);
    },
  );
  addGauge(
    registry,
    "raft_member_trouble",
    "1 for a coordinator that cannot write its log: disk-full, disk-slow, etcd-away or cannot-commit; the leader reports all coordinators",
    ["coordinator", "kind"],
    (self) => {
      self.reset();
      for (const { id, trouble } of context.tier.members())
        if (trouble !== undefined) self.set({ coordinator: id, kind: trouble.kind }, 1);
    },
  );
  addGauge(
    registry,
    "raft_member_disk_low",
    "1 for a coordinator whose data directory is on a nearly full file system; the leader reports all coordinators",
    ["coordinator"],
    (self) => {
      self.reset();
      for (const { id, warning } of context.tier.members())
        if (warning?.kind === "disk-low") self.set({ coordinator: id }, 1);
    },
  );
  addGauge(registry, "raft_commit_index", "Highest committed log index", [], (self) =>
    self.set(log.status().commitIndex),
  );
  addGauge(registry, "raft_applied_index", "Highest applied log index", [], (self) =>
    self.set(replica.state.index),
  );
  addGauge(registry, "raft_log_bytes", "Size of the log on disk in bytes", [], (self) =>
    self.set(log.status().bytes),
  );
  addGauge(
    registry,
    "agent_heartbeat_age_seconds",
    "Seconds since an agent's last heartbeat",
    ["agent"],
    (self) => {
      self.reset();
      // A lost agent has no session after an hour or a restart, and its alert must keep firing.
      for (const { id, state, sinceMs } of replica.state.agents.values())
        if (state === "lost") self.set({ agent: id }, Math.max(0, clock.wallMs() - sinceMs) / 1000);
      for (const { id, lastHeartbeatMs } of fleet.sessions()) {
        self.set({ agent: id }, (clock.monotonicMs() - lastHeartbeatMs) / 1000);
      }
    },
  );
  addGauge(
    registry,
    "self_doubt",
    "Observer overload: 0 normal, 1 to 3 check timeouts extended, 4 check timeouts ignored",
    ["observer"],
    (self) => {
      self.reset();
      for (const { id, selfDoubt } of fleet.sessions()) self.set({ observer: id }, selfDoubt.level);
      self.set({ observer: `coordinator:${context.coordinatorId}` }, context.schedule.selfDoubt().level);
    },
  );
  addGauge(
    registry,
    "consul_refused_writes",
    "Writes that an agent's read-only Consul API has refused since the agent started",
    ["agent"],
    (self) => {
      self.reset();
      for (const { id, refusedWrites = null } of fleet.sessions())
        if (refusedWrites !== null) self.set({ agent: id }, refusedWrites.count);
    },
  );
}

function addDeliveryGauges(registry: Registry, { balancers }: ControlContext): void {
  const setPerProxy = (
    self: Gauge,
    value: (proxy: ReturnType<typeof balancers.balancers>[number]["proxies"][number]) => number,
  ): void => {
    self.reset();
    for (const { name, proxies } of balancers.balancers()) {
      for (const proxy of proxies) self.set({ balancer: name, proxy: proxy.target }, value(proxy));
    }
  };
  const labels = ["balancer", "proxy"];
  addGauge(
    registry,
    "proxy_converged",
    "1 if a proxy is in sync with its rendered configuration",
    labels,
    (self) => setPerProxy(self, (proxy) => (proxy.state === "converged" ? 1 : 0)),
  );
  addGauge(registry, "drift", "1 if a proxy's running configuration has drifted", labels, (self) =>
    setPerProxy(self, (proxy) => (proxy.state === "drifted" ? 1 : 0)),
  );
  addGauge(
    registry,
    "reload_seconds",
    "Duration of a proxy's last configuration update in seconds",
    labels,
    (self) => setPerProxy(self, (proxy) => proxy.durationMs / 1000),
  );
}

function addCertificateGauge(registry: Registry, { tls }: ControlContext): void {
  if (tls === null || tls === undefined) return;
  const help = "Unix time at which a certificate expires";
  addGauge(registry, "cert_not_after_timestamp_seconds", help, ["certificate"], (self) => {
    const { own, authorities } = tls.material;
    self.set({ certificate: "own" }, own.notAfterMs / 1000);
    self.set(
      { certificate: "authority" },
      Math.min(...authorities.map(({ notAfterMs }) => notAfterMs)) / 1000,
    );
  });
  const renews = "1 while the coordinator renews the certificate itself, and no renewal fails";
  addGauge(registry, "cert_auto_renewal", renews, ["certificate"], (self) =>
    self.set({ certificate: "own" }, tls.material.renewal?.problem === null ? 1 : 0),
  );
}

function addEntryCounters(registry: Registry, { replica }: ControlContext): void {
  const registers = [registry];
  const transitions = new Counter({
    name: `${PREFIX}transitions_total`,
    help: "Node state changes",
    labelNames: ["cluster", "from", "to"],
    registers,
  });
  const runs = new Counter({
    name: `${PREFIX}trigger_runs_total`,
    help: "Finished trigger attempts",
    labelNames: ["cluster", "trigger", "outcome"],
    registers,
  });
  const decisionSize = new Histogram({
    name: `${PREFIX}cut_transitions`,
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

function addGauge(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[] = [],
  collect?: (self: Gauge) => void,
): Gauge {
  return new Gauge({
    name: `${PREFIX}${name}`,
    help,
    labelNames: [...labelNames],
    registers: [registry],
    ...(collect === undefined
      ? {}
      : {
          collect(this: Gauge) {
            collect(this);
          },
        }),
  });
}
