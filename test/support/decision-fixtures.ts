/** Small configurations, records and reports for tests of the decision model. */
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ReplicatedConfig } from "../../common/config/model.js";
import type { ClusterConfig, PolicyConfig } from "../../common/config/schema/cluster.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import type { FailoverRecord } from "../../coordinator/state/failover/model.js";
import type { NodeRecord, PanicRecord, StateView } from "../../coordinator/state/model.js";

export const POLICY: PolicyConfig = {
  quorum: "majority",
  isDampingEnabled: true,
  removalBudget: 0.34,
  panicThreshold: 0.5,
};

export function aCheck(changes: Partial<CheckConfig> = {}): CheckConfig {
  return {
    id: "http",
    type: "http",
    options: {},
    everyMs: 1_000,
    timeoutMs: 1_000,
    fall: 3,
    rise: 2,
    ...changes,
  };
}

export function aCluster(changes: Partial<ClusterConfig> = {}): ClusterConfig {
  return {
    name: "web",
    type: "http",
    nodes: [],
    checks: [aCheck()],
    triggers: [],
    passWithoutChecks: false,
    minActiveNodes: 0,
    minSpareNodes: 0,
    purgeUnavailableMs: null,
    policy: POLICY,
    ...changes,
  };
}

export function aNode(index: number, cluster = "web"): NodeRef {
  return { cluster, addr: `10.0.${index >> 8}.${index & 255}:80` };
}

export function aRecord(node: NodeRef, changes: Partial<NodeRecord> = {}): NodeRecord {
  return {
    ...node,
    attributes: {},
    source: "file",
    declaredBy: null,
    epoch: 1,
    state: "healthy",
    heldState: "healthy",
    cause: "",
    isConclusive: false,
    sinceMs: 0,
    cutIndex: 0,
    overlay: null,
    rotation: { place: "in", rule: "state", sinceMs: 0 },
    role: null,
    standby: "",
    zone: "",
    damping: { penalty: 0, atMs: 0 },
    ...changes,
  };
}

/** A state that a test can modify directly. */
export type TestState = Pick<StateView, "config" | "featureLevel" | "agents" | "incidents"> & {
  readonly nodes: Map<NodeKey, NodeRecord>;
  readonly panics: Map<string, PanicRecord>;
  readonly failovers: Map<string, FailoverRecord>;
};

export function aState(clusters: readonly ClusterConfig[], records: readonly NodeRecord[]): TestState {
  const value: ReplicatedConfig = {
    clusters: Object.fromEntries(clusters.map((cluster) => [cluster.name, cluster])),
    balancers: {},
  };
  return {
    config: { revision: 1, source: "file", fileHash: "", yaml: "", value },
    nodes: new Map(records.map((record) => [nodeKey(record), record])),
    panics: new Map(),
    failovers: new Map(),
    incidents: new Map(),
    agents: new Map(),
    featureLevel: { level: FEATURE_LEVEL, version: "" },
  };
}

export const PASSED: Observation = { outcome: "passed", latencyMs: 1 };
export const TIMED_OUT: Observation = {
  outcome: "failed",
  reason: "timedOut",
  detail: "no reply within 1000 ms",
  latencyMs: 1_000,
};
export const REFUSED: Observation = {
  outcome: "failed",
  reason: "refused",
  detail: "connect ECONNREFUSED",
  latencyMs: 1,
};
export const BAD_STATUS: Observation = {
  outcome: "failed",
  reason: "badStatus",
  detail: "status 500, expected 200-299",
  latencyMs: 1,
};
export const IMPAIRED: Observation = {
  outcome: "degraded",
  reason: "loading",
  detail: "LOADING",
  latencyMs: 1,
};
export const INCONCLUSIVE: Observation = {
  outcome: "inconclusive",
  reason: "auth",
  detail: "NOAUTH",
  latencyMs: 1,
};

export function aReport(
  node: NodeRef,
  observation: Observation,
  takenAtMs: number,
  changes: Partial<ObservationReport> = {},
): ObservationReport {
  return {
    node,
    check: "http",
    observation,
    consecutive: 1,
    refusals: 0,
    hasProcessExited: false,
    isDoubt: false,
    takenAtMs,
    ...changes,
  };
}
