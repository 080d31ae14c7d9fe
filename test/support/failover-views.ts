/** Builds the input of the failover planner. The defaults describe a healthy primary "a:1" with replicas in sync. */
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { BY_AUTO_FAILOVER } from "../../common/model/redis/failover.js";
import type { AgentView, ClusterView, ServerView } from "../../modules/redis/failover/view.js";
import type { ReplicationEvidence } from "../../coordinator/state/failover/model.js";
import type { ServerStatus } from "../../common/redis/status.js";
import { nodeRecord } from "./fake-replica.js";

export const NOW_MS = 1_000_000;

export function aStatus(changes: Partial<ServerStatus> = {}): ServerStatus {
  return {
    runId: "run",
    uptimeMs: 60_000,
    role: "replica",
    source: changes.role === undefined ? "a:1" : "",
    isLinkUp: false,
    isSyncing: false,
    linkDownMs: changes.role === "primary" ? null : 0,
    replicationId: "id",
    offset: 1_000,
    previous: null,
    hasBacklog: true,
    connectedReplicas: 0,
    activeReplicas: 0,
    replicaSilencesMs: [],
    onlineReplicas: [],
    failsafeQueries: null,
    errorReplies: null,
    commandCount: 0,
    isShuttingDown: false,
    keys: 100,
    removedKeys: 0,
    isLoading: false,
    hasAof: false,
    aofBytes: 0,
    isAofPending: false,
    hasFailedToPersist: false,
    hasFailedWrites: false,
    failedWrites: 0,
    backlogStart: null,
    priority: 100,
    goodReplicas: null,
    isWritableReplica: false,
    ...changes,
  };
}

export function anAgent(changes: Partial<AgentView> = {}): AgentView {
  const liveness = { activity: "responsive", silentMs: 0, isProcessVisible: true } as const;
  return {
    state: "leading",
    isResumable: false,
    liveness,
    zone: "",
    reportedMs: NOW_MS,
    endedMs: null,
    leaseUntilMs: 0,
    ...changes,
  };
}

/** @param status Null for a server that has not responded for ten seconds. */
export function aServer(
  addr: string,
  status: Partial<ServerStatus> | null,
  changes: Partial<ServerView> = {},
): ServerView {
  const respondedMs = status === null ? NOW_MS - 10_000 : NOW_MS;
  return {
    addr,
    node: nodeRecord("cache", addr, { hasJoined: true }),
    status: status === null ? null : aStatus(status),
    failure: status === null ? { kind: "silent", message: "no response" } : null,
    isRejectingWrites: false,
    respondedMs,
    probedMs: respondedMs,
    writableMs: null,
    detachedSinceMs: null,
    queriedMs: 0,
    unlinkedSinceMs: null,
    lastRunId: status?.runId ?? "",
    agent: null,
    advancedMs: -Infinity,
    isForeign: false,
    watchedMs: NOW_MS,
    isOutOfService: false,
    attempts: {
      failures: 0,
      retryAtMs: 0,
      switchoverAtMs: 0,
      problem: null,
      savedDataset: "",
      allowedOverwrite: "",
      isBackingUp: false,
      authenticatedMs: NOW_MS,
      roleChanges: null,
    },
    ...changes,
  };
}

export function someEvidence(changes: Partial<ReplicationEvidence> = {}): ReplicationEvidence {
  const inSync = { runId: "run", behindSinceMs: null, exclusion: null };
  return {
    runId: "run",
    term: 1,
    history: [{ id: "id", endOffset: null }],
    keys: 100,
    replicas: { "b:1": inSync, "c:1": inSync },
    lastSeen: { atMs: 0, offset: 1_000, settledOffset: 900 },
    ...changes,
  };
}

export function aView(servers: readonly ServerView[], changes: Partial<ClusterView> = {}): ClusterView {
  const end = { atMs: 0, index: 2, isDone: true, note: "", pauseMs: null, run: "run" };
  return {
    name: "cache",
    mode: "auto",
    policy: CONFIG_DEFAULTS.failover,
    hasFailsafe: true,
    allowsInterim: true,
    nowMs: NOW_MS,
    wallMs: NOW_MS,
    servers,
    primary: servers.find(({ addr }) => addr === "a:1"),
    record: { id: "1", cluster: "cache", from: null, to: "a:1", by: BY_AUTO_FAILOVER, beganAtMs: 0, end },
    mayBeRestored: false,
    formerPrimary: null,
    inProgress: undefined,
    evidence: someEvidence(),
    cooldownUntilMs: 0,
    withheldSinceMs: null,
    request: null,
    strangers: [],
    ...changes,
  };
}

/** The changes to a view whose primary has committed lease terms. By default both replicas are promotable. */
export function withTerms(changes = {}): Partial<ClusterView> {
  const watched = { "b:1": "run", "c:1": "run" };
  const terms = {
    id: "terms",
    revision: 1,
    leaseMs: 5_000,
    leaseMaxMs: 5_000,
    watched,
    promotable: ["b:1", "c:1"],
  };
  return { record: { ...aView([]).record, replication: someEvidence({ terms: { ...terms, ...changes } }) } };
}
