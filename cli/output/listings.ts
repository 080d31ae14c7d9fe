/** The table columns for each kind of resource. */
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";

import { shortGeneration } from "../../common/display/balancer-text.js";
import { formatCause } from "../../common/display/cause-text.js";
import { formatAge, formatDuration, formatOutage } from "../../common/text/duration.js";
import { ABSTAIN_LEVEL } from "../../common/model/assignment.js";
import { formatRole } from "../../common/display/role-text.js";
import { BY_OBSERVATION } from "../../common/model/redis/failover.js";
import { formatBytes } from "../../common/text/format-bytes.js";
import { formatTimeLeft } from "../../common/tls/problems.js";
import { enumWord } from "../../common/wire/enums.js";
import {
  AgentSchema,
  BalancerSchema,
  CheckStatusSchema,
  ClusterSummarySchema,
  FailoverSchema,
  IncidentSchema,
  NodeSchema,
  RunSchema,
  TriggerSchema,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Agent, Balancer, Node } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { NodeStateSchema, OutcomeSchema } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { NodeState, Outcome } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { CliIo } from "../io.js";
import { isLossMeasurable } from "./describe-failover.js";
import { paint, paintState } from "./paint.js";
import type { Listing } from "./print.js";

export function stateName(state: NodeState): string {
  return enumWord(NodeStateSchema, state);
}

/** A node's rotation as part of a sentence. */
export function rotationLabel(rotation: string): string {
  return { in: "in rotation", out: "out of rotation" }[rotation] ?? rotation;
}

export function outcomeName(outcome: Outcome): string {
  return enumWord(OutcomeSchema, outcome);
}

export function age(time: Timestamp | undefined, io: CliIo): string {
  return time === undefined ? "-" : formatAge(io.nowMs() - timestampMs(time));
}

export function formatValue(value: unknown): string {
  return typeof value === "string" ? value : JSON.stringify(value);
}

export const CLUSTER_LIST: Listing<typeof ClusterSummarySchema> = {
  schema: ClusterSummarySchema,
  none: "The configuration has no clusters",
  name: (cluster) => cluster.name,
  columns: (io) => ({
    NAME: (cluster) => cluster.name,
    TYPE: (cluster) => cluster.type,
    NODES: (cluster) => String(cluster.nodes),
    "IN-ROTATION": (cluster) => String(cluster.active),
    HEALTHY: (cluster) => String(cluster.healthy),
    DEGRADED: (cluster) => String(cluster.degraded),
    DOWN: (cluster) => String(cluster.down),
    UNKNOWN: (cluster) => String(cluster.unknown),
    NOTE: (cluster) => (cluster.isInPanic ? paint("PANIC", "red", io) : ""),
    CHECKS: { wide: (cluster) => String(cluster.checks) },
    TRIGGERS: { wide: (cluster) => String(cluster.triggers) },
    BALANCERS: { wide: (cluster) => cluster.balancers.join(",") },
  }),
};

/** The rotation, plus the rule if an override or safeguard decided it: "out (maintenance)", "in (budget)". */
function rotationCell({ rotation, rotationRule }: Node, io: CliIo): string {
  const isByHealth = ["state", "certain", "new", ""].includes(rotationRule);
  return isByHealth ? rotation : paint(`${rotation} (${rotationRule})`, "yellow", io);
}

export const NODE_LIST: Listing<typeof NodeSchema> = {
  schema: NodeSchema,
  none: "No nodes",
  name: (node) => `${node.cluster}/${node.addr}`,
  columns: (io) => ({
    CLUSTER: (node) => node.cluster,
    ADDR: (node) => node.addr,
    STATE: (node) => paintState(stateName(node.state), io),
    ROTATION: (node) => rotationCell(node, io),
    ROLE: (node) => formatRole(node) || "-",
    SINCE: (node) => age(node.since, io),
    LATENCY: (node) => (node.latencyMs === 0 ? "-" : `${node.latencyMs.toFixed(1)}ms`),
    CAUSE: (node) => (stateName(node.state) === "healthy" && node.rotationReason) || formatCause(node.cause),
    DECISION: { wide: (node) => (node.cutIndex === 0n ? "-" : String(node.cutIndex)) },
    AGENT: { wide: (node) => node.agent || "-" },
    SOURCE: { wide: (node) => node.source },
    ATTRIBUTES: {
      wide: (node) =>
        Object.entries(node.attributes ?? {})
          .map(([name, value]) => `${name}=${formatValue(value)}`)
          .join(","),
    },
  }),
};

export const CHECK_LIST: Listing<typeof CheckStatusSchema> = {
  schema: CheckStatusSchema,
  none: "No health checks",
  name: (check) => `${check.cluster}/${check.addr}/${check.check}`,
  columns: (io) => ({
    CLUSTER: (check) => check.cluster,
    ADDR: (check) => check.addr,
    CHECK: (check) => check.check,
    OBSERVED: (check) =>
      check.observers.length === 0
        ? "-"
        : check.observers
            .map(
              (each) =>
                `${paintState(outcomeName(each.outcome), io)} ${each.consecutive}x by ${each.observer}`,
            )
            .join(", "),
    LATENCY: (check) => {
      const passed = check.observers
        .filter((each) => each.latencyMs > 0 && ["passed", "degraded"].includes(outcomeName(each.outcome)))
        .map((each) => each.latencyMs);
      return passed.length === 0 ? "-" : `${Math.min(...passed).toFixed(1)}ms`;
    },
    DETAIL: (check) => check.observers.find((each) => each.detail !== "")?.detail ?? "",
    TYPE: { wide: (check) => check.type },
    EVERY: { wide: (check) => formatDuration(check.everyMs) },
    TIMEOUT: { wide: (check) => formatDuration(check.timeoutMs) },
    "FALL/RISE": { wide: (check) => `${check.fall}/${check.rise}` },
  }),
};

export const TRIGGER_LIST: Listing<typeof TriggerSchema> = {
  schema: TriggerSchema,
  none: "No triggers",
  name: (trigger) => `${trigger.cluster}/${trigger.id}`,
  columns: (io) => ({
    CLUSTER: (trigger) => trigger.cluster,
    TRIGGER: (trigger) => trigger.id,
    ON: (trigger) => trigger.on.join(","),
    RUNS: (trigger) => String(trigger.runs),
    "LAST-RUN": (trigger) => (trigger.lastOutcome === "" ? "-" : paintState(trigger.lastOutcome, io)),
    AGE: (trigger) => age(trigger.lastAt, io),
    ACTIONS: { wide: (trigger) => trigger.actions.join("; ") },
  }),
};

export const FAILOVER_LIST: Listing<typeof FailoverSchema> = {
  schema: FailoverSchema,
  none: "No failovers are recorded",
  name: (failover) => failover.id,
  columns: (io) => ({
    ID: (failover) => failover.id,
    CLUSTER: (failover) => failover.cluster,
    FROM: (failover) => failover.from || "-",
    TO: (failover) => failover.to || "-",
    OUTCOME: (failover) => paintState(failover.outcome, io),
    KIND: ({ kind, by, isPrediction }) =>
      by === BY_OBSERVATION && !isPrediction ? `${kind} (observed)` : kind || "-",
    OUTAGE: ({ pauseMs }) => (pauseMs === undefined ? "-" : formatOutage(pauseMs)),
    "DATA-LOST": (failover) => {
      if (failover.lostBytes !== undefined) return formatBytes(Number(failover.lostBytes));
      return isLossMeasurable(failover) ? "unknown" : "-";
    },
    AGE: (failover) => age(failover.isPrediction ? failover.began : (failover.ended ?? failover.began), io),
    REASON: ({ reason, note }) => [...new Set([reason, note])].filter(Boolean).join("; "),
    BY: { wide: (failover) => failover.by },
  }),
};

export const INCIDENT_LIST: Listing<typeof IncidentSchema> = {
  schema: IncidentSchema,
  none: "No incidents",
  name: (incident) => incident.id,
  columns: (io) => ({
    ID: (incident) => incident.id,
    STATE: (incident) => paintState(incident.state, io),
    AGE: (incident) => age(incident.began, io),
    "ACKNOWLEDGED-BY": (incident) => incident.acknowledgedBy || "-",
    SUMMARY: (incident) => incident.text,
  }),
};

export const RUN_LIST: Listing<typeof RunSchema> = {
  schema: RunSchema,
  none: "No trigger runs",
  name: (run) => run.id,
  columns: (io) => ({
    RUN: (run) => run.id,
    CLUSTER: (run) => run.cluster,
    TRIGGER: (run) => run.trigger,
    EVENT: (run) => run.event,
    HOST: (run) => run.host || "-",
    OUTCOME: (run) => paintState(run.outcome, io),
    EXIT: (run) => (run.exitCode === undefined ? run.signal || "-" : String(run.exitCode)),
    AGE: (run) => age(run.finishedAt ?? run.createdAt, io),
    OUTPUT: (run) => (run.error === "" ? (run.outputTail.trim().split("\n").at(-1) ?? "") : run.error),
    ATTEMPTS: { wide: (run) => String(run.attempts) },
  }),
};

export const AGENT_LIST: Listing<typeof AgentSchema> = {
  schema: AgentSchema,
  none: "No agents: the coordinators run all health checks",
  name: (agent) => agent.id,
  columns: (io) => ({
    AGENT: (agent) => agent.id,
    STATE: (agent) => `${paintState(agent.state, io)}${drainSuffix(agent, io)}`,
    SINCE: (agent) => age(agent.since, io),
    HOST: (agent) => agent.host,
    NODES: nodesOfAgent,
    VERSION: (agent) => agent.version,
    "CERT-EXPIRES": ({ certificateEnds }) =>
      certificateEnds === undefined
        ? "-"
        : formatTimeLeft({ notAfterMs: timestampMs(certificateEnds) }, io.nowMs()),
    OVERLOAD: (agent) =>
      agent.selfDoubt === 0 ? "-" : `${agent.selfDoubt} of ${ABSTAIN_LEVEL}: ${agent.selfDoubtCause}`,
    ZONE: { wide: (agent) => agent.zone || "-" },
    PROXIES: { wide: (agent) => agent.proxies.join(",") || "-" },
    ADDRESSES: { wide: (agent) => agent.addresses.join(",") || "-" },
  }),
};

function drainSuffix({ drain }: Agent, io: CliIo): string {
  if (drain === undefined) return "";
  return paint(drain.isEmpty ? ", drained" : ", draining", "yellow", io);
}

function nodesOfAgent({ nodes, waiting, atOldAddress, addresses }: Agent): string {
  const clusters = [...new Set(waiting.map(({ cluster }) => cluster))].join(", ");
  const current = addresses.join(", ") || "no address";
  return [
    String(nodes),
    ...(waiting.length === 0 ? [] : [`${waiting.length} waiting for cluster ${clusters}`]),
    ...(atOldAddress.length === 0 ? [] : [`${atOldAddress.length} at an old address (host has ${current})`]),
  ].join(", ");
}

/** Shows only the first proxy of each row. Pass the rows through `perProxy` to get one row per proxy. */
export const BALANCER_LIST: Listing<typeof BalancerSchema> = {
  schema: BalancerSchema,
  none: "No load balancers",
  name: (balancer) => balancer.name,
  columns: (io) => ({
    BALANCER: (balancer) => balancer.name,
    TYPE: (balancer) => balancer.type,
    CLUSTERS: { wide: (balancer) => balancer.clusters.join(",") },
    PROXY: ({ proxies: [proxy] }) => proxy?.target ?? "-",
    STATE: ({ proxies: [proxy] }) => paintState(proxy?.state ?? "none", io),
    DESIRED: (balancer) => shortGeneration(balancer.wantedGeneration),
    APPLIED: ({ proxies: [proxy] }) => shortGeneration(proxy?.acknowledged ?? ""),
    OBSERVED: { wide: ({ proxies: [proxy] }) => shortGeneration(proxy?.observed ?? "") },
    AGE: ({ proxies: [proxy] }) => (proxy === undefined ? "-" : formatAge(proxy.ageMs)),
    METHOD: {
      wide: ({ proxies: [proxy] }) =>
        proxy === undefined || proxy.method === "" ? "-" : `${proxy.method} ${proxy.durationMs.toFixed(0)}ms`,
    },
    ERROR: ({ proxies: [proxy], warnings }) => proxy?.error || (warnings[0] ?? ""),
  }),
};

const COUNT_FORMAT = new Intl.NumberFormat("en-GB");

export const BALANCER_STATS: Listing<typeof BalancerSchema> = {
  schema: BalancerSchema,
  none: "No load balancers",
  name: (balancer) => balancer.name,
  columns: () => ({
    BALANCER: (balancer) => balancer.name,
    PROXY: ({ proxies: [proxy] }) => proxy?.target ?? "-",
    CONNECTIONS: ({ proxies: [proxy] }) => formatCount(proxy?.health?.connections),
    REQUESTS: ({ proxies: [proxy] }) => formatCount(proxy?.health?.traffic?.requests),
    ERRORS: ({ proxies: [proxy] }) => formatCount(proxy?.health?.traffic?.errors),
    PROBLEM: ({ proxies: [proxy] }) => proxy?.health?.problem || (proxy?.error ?? ""),
  }),
};

function formatCount(count: bigint | undefined): string {
  return count === undefined ? "-" : COUNT_FORMAT.format(count);
}

export function perProxy(balancers: readonly Balancer[]): readonly Balancer[] {
  return balancers.flatMap((balancer) =>
    balancer.proxies.length < 2
      ? [balancer]
      : balancer.proxies.map((proxy) => ({ ...balancer, proxies: [proxy] })),
  );
}
