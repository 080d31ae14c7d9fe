/** The table columns for each kind of resource. */
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";

import { shortGeneration } from "../../common/display/balancer-text.js";
import { formatCause } from "../../common/display/cause-text.js";
import { formatAge, formatDuration, formatOutage } from "../../common/text/duration.js";
import { ABSTAIN_LEVEL } from "../../common/model/assignment.js";
import { formatRole } from "../../common/display/role-text.js";
import { BY_OBSERVATION } from "../../common/model/failover.js";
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
  columns: (io) => [
    { header: "NAME", value: (cluster) => cluster.name },
    { header: "TYPE", value: (cluster) => cluster.type },
    { header: "NODES", value: (cluster) => String(cluster.nodes) },
    { header: "IN-ROTATION", value: (cluster) => String(cluster.active) },
    { header: "HEALTHY", value: (cluster) => String(cluster.healthy) },
    { header: "DEGRADED", value: (cluster) => String(cluster.degraded) },
    { header: "DOWN", value: (cluster) => String(cluster.down) },
    { header: "UNKNOWN", value: (cluster) => String(cluster.unknown) },
    { header: "NOTE", value: (cluster) => (cluster.isInPanic ? paint("PANIC", "red", io) : "") },
    { header: "CHECKS", value: (cluster) => String(cluster.checks), isWide: true },
    { header: "TRIGGERS", value: (cluster) => String(cluster.triggers), isWide: true },
    { header: "BALANCERS", value: (cluster) => cluster.balancers.join(","), isWide: true },
  ],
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
  columns: (io) => [
    { header: "CLUSTER", value: (node) => node.cluster },
    { header: "ADDR", value: (node) => node.addr },
    { header: "STATE", value: (node) => paintState(stateName(node.state), io) },
    { header: "ROTATION", value: (node) => rotationCell(node, io) },
    { header: "ROLE", value: (node) => formatRole(node) || "-" },
    { header: "SINCE", value: (node) => age(node.since, io) },
    { header: "LATENCY", value: (node) => (node.latencyMs === 0 ? "-" : `${node.latencyMs.toFixed(1)}ms`) },
    {
      header: "CAUSE",
      value: (node) =>
        (stateName(node.state) === "healthy" && node.rotationReason) || formatCause(node.cause),
    },
    {
      header: "DECISION",
      value: (node) => (node.cutIndex === 0n ? "-" : String(node.cutIndex)),
      isWide: true,
    },
    { header: "AGENT", value: (node) => node.agent || "-", isWide: true },
    { header: "SOURCE", value: (node) => node.source, isWide: true },
    {
      header: "ATTRIBUTES",
      value: (node) =>
        Object.entries(node.attributes ?? {})
          .map(([name, value]) => `${name}=${formatValue(value)}`)
          .join(","),
      isWide: true,
    },
  ],
};

export const CHECK_LIST: Listing<typeof CheckStatusSchema> = {
  schema: CheckStatusSchema,
  none: "No health checks",
  name: (check) => `${check.cluster}/${check.addr}/${check.check}`,
  columns: (io) => [
    { header: "CLUSTER", value: (check) => check.cluster },
    { header: "ADDR", value: (check) => check.addr },
    { header: "CHECK", value: (check) => check.check },
    {
      header: "OBSERVED",
      value: (check) =>
        check.observers.length === 0
          ? "-"
          : check.observers
              .map(
                (each) =>
                  `${paintState(outcomeName(each.outcome), io)} ${each.consecutive}x by ${each.observer}`,
              )
              .join(", "),
    },
    {
      header: "LATENCY",
      value: (check) => {
        const passed = check.observers
          .filter((each) => each.latencyMs > 0 && ["passed", "degraded"].includes(outcomeName(each.outcome)))
          .map((each) => each.latencyMs);
        return passed.length === 0 ? "-" : `${Math.min(...passed).toFixed(1)}ms`;
      },
    },
    { header: "DETAIL", value: (check) => check.observers.find((each) => each.detail !== "")?.detail ?? "" },
    { header: "TYPE", value: (check) => check.type, isWide: true },
    { header: "EVERY", value: (check) => formatDuration(check.everyMs), isWide: true },
    { header: "TIMEOUT", value: (check) => formatDuration(check.timeoutMs), isWide: true },
    { header: "FALL/RISE", value: (check) => `${check.fall}/${check.rise}`, isWide: true },
  ],
};

export const TRIGGER_LIST: Listing<typeof TriggerSchema> = {
  schema: TriggerSchema,
  none: "No triggers",
  name: (trigger) => `${trigger.cluster}/${trigger.id}`,
  columns: (io) => [
    { header: "CLUSTER", value: (trigger) => trigger.cluster },
    { header: "TRIGGER", value: (trigger) => trigger.id },
    { header: "ON", value: (trigger) => trigger.on.join(",") },
    { header: "RUNS", value: (trigger) => String(trigger.runs) },
    {
      header: "LAST-RUN",
      value: (trigger) => (trigger.lastOutcome === "" ? "-" : paintState(trigger.lastOutcome, io)),
    },
    { header: "AGE", value: (trigger) => age(trigger.lastAt, io) },
    { header: "ACTIONS", value: (trigger) => trigger.actions.join("; "), isWide: true },
  ],
};

export const FAILOVER_LIST: Listing<typeof FailoverSchema> = {
  schema: FailoverSchema,
  none: "No failovers are recorded",
  name: (failover) => failover.id,
  columns: (io) => [
    { header: "ID", value: (failover) => failover.id },
    { header: "CLUSTER", value: (failover) => failover.cluster },
    { header: "FROM", value: (failover) => failover.from || "-" },
    { header: "TO", value: (failover) => failover.to || "-" },
    { header: "OUTCOME", value: (failover) => paintState(failover.outcome, io) },
    {
      header: "KIND",
      value: ({ kind, by, isPrediction }) =>
        by === BY_OBSERVATION && !isPrediction ? `${kind} (observed)` : kind || "-",
    },
    { header: "OUTAGE", value: ({ pauseMs }) => (pauseMs === undefined ? "-" : formatOutage(pauseMs)) },
    {
      header: "DATA-LOST",
      value: ({ lostBytes }) => (lostBytes === undefined ? "-" : formatBytes(Number(lostBytes))),
    },
    {
      header: "AGE",
      value: (failover) =>
        age(failover.isPrediction ? failover.began : (failover.ended ?? failover.began), io),
    },
    {
      header: "REASON",
      value: ({ reason, note }) => [...new Set([reason, note])].filter(Boolean).join("; "),
    },
    { header: "BY", value: (failover) => failover.by, isWide: true },
  ],
};

export const INCIDENT_LIST: Listing<typeof IncidentSchema> = {
  schema: IncidentSchema,
  none: "No incidents",
  name: (incident) => incident.id,
  columns: (io) => [
    { header: "ID", value: (incident) => incident.id },
    { header: "STATE", value: (incident) => paintState(incident.state, io) },
    { header: "AGE", value: (incident) => age(incident.began, io) },
    { header: "ACKNOWLEDGED-BY", value: (incident) => incident.acknowledgedBy || "-" },
    { header: "SUMMARY", value: (incident) => incident.text },
  ],
};

export const RUN_LIST: Listing<typeof RunSchema> = {
  schema: RunSchema,
  none: "No trigger runs",
  name: (run) => run.id,
  columns: (io) => [
    { header: "RUN", value: (run) => run.id },
    { header: "CLUSTER", value: (run) => run.cluster },
    { header: "TRIGGER", value: (run) => run.trigger },
    { header: "EVENT", value: (run) => run.event },
    { header: "HOST", value: (run) => run.host || "-" },
    { header: "OUTCOME", value: (run) => paintState(run.outcome, io) },
    {
      header: "EXIT",
      value: (run) => (run.exitCode === undefined ? run.signal || "-" : String(run.exitCode)),
    },
    { header: "AGE", value: (run) => age(run.finishedAt ?? run.createdAt, io) },
    {
      header: "OUTPUT",
      value: (run) => (run.error === "" ? (run.outputTail.trim().split("\n").at(-1) ?? "") : run.error),
    },
    { header: "ATTEMPTS", value: (run) => String(run.attempts), isWide: true },
  ],
};

export const AGENT_LIST: Listing<typeof AgentSchema> = {
  schema: AgentSchema,
  none: "No agents: the coordinators run all health checks",
  name: (agent) => agent.id,
  columns: (io) => [
    { header: "AGENT", value: (agent) => agent.id },
    { header: "STATE", value: (agent) => `${paintState(agent.state, io)}${drainSuffix(agent, io)}` },
    { header: "SINCE", value: (agent) => age(agent.since, io) },
    { header: "HOST", value: (agent) => agent.host },
    { header: "NODES", value: nodesOfAgent },
    { header: "VERSION", value: (agent) => agent.version },
    {
      header: "CERT-EXPIRES",
      value: ({ certificateEnds }) =>
        certificateEnds === undefined
          ? "-"
          : formatTimeLeft({ notAfterMs: timestampMs(certificateEnds) }, io.nowMs()),
    },
    {
      header: "OVERLOAD",
      value: (agent) =>
        agent.selfDoubt === 0 ? "-" : `${agent.selfDoubt} of ${ABSTAIN_LEVEL}: ${agent.selfDoubtCause}`,
    },
    { header: "ZONE", value: (agent) => agent.zone || "-", isWide: true },
    { header: "PROXIES", value: (agent) => agent.proxies.join(",") || "-", isWide: true },
    { header: "ADDRESSES", value: (agent) => agent.addresses.join(",") || "-", isWide: true },
  ],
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
  columns: (io) => [
    { header: "BALANCER", value: (balancer) => balancer.name },
    { header: "TYPE", value: (balancer) => balancer.type },
    { header: "CLUSTERS", value: (balancer) => balancer.clusters.join(","), isWide: true },
    { header: "PROXY", value: ({ proxies: [proxy] }) => proxy?.target ?? "-" },
    { header: "STATE", value: ({ proxies: [proxy] }) => paintState(proxy?.state ?? "none", io) },
    { header: "DESIRED", value: (balancer) => shortGeneration(balancer.wantedGeneration) },
    { header: "APPLIED", value: ({ proxies: [proxy] }) => shortGeneration(proxy?.acknowledged ?? "") },
    {
      header: "OBSERVED",
      value: ({ proxies: [proxy] }) => shortGeneration(proxy?.observed ?? ""),
      isWide: true,
    },
    { header: "AGE", value: ({ proxies: [proxy] }) => (proxy === undefined ? "-" : formatAge(proxy.ageMs)) },
    {
      header: "METHOD",
      value: ({ proxies: [proxy] }) =>
        proxy === undefined || proxy.method === "" ? "-" : `${proxy.method} ${proxy.durationMs.toFixed(0)}ms`,
      isWide: true,
    },
    { header: "ERROR", value: ({ proxies: [proxy], warnings }) => proxy?.error || (warnings[0] ?? "") },
  ],
};

const COUNT_FORMAT = new Intl.NumberFormat("en-GB");

export const BALANCER_STATS: Listing<typeof BalancerSchema> = {
  schema: BalancerSchema,
  none: "No load balancers",
  name: (balancer) => balancer.name,
  columns: () => [
    { header: "BALANCER", value: (balancer) => balancer.name },
    { header: "PROXY", value: ({ proxies: [proxy] }) => proxy?.target ?? "-" },
    { header: "CONNECTIONS", value: ({ proxies: [proxy] }) => formatCount(proxy?.health?.connections) },
    { header: "REQUESTS", value: ({ proxies: [proxy] }) => formatCount(proxy?.health?.traffic?.requests) },
    { header: "ERRORS", value: ({ proxies: [proxy] }) => formatCount(proxy?.health?.traffic?.errors) },
    { header: "PROBLEM", value: ({ proxies: [proxy] }) => proxy?.health?.problem || (proxy?.error ?? "") },
  ],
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
