import { ClusterduckError } from "../../common/errors.js";
import { VERSION } from "../../common/version.js";
import type { CommandResult, FeatureLevel, StateView } from "./model.js";
import type { MemberRecord } from "./tier/model.js";

/**
 * The highest feature level that this build supports. It rises at most once per release, when the log or state gains
 * something that older builds cannot apply. A feature in `SINCE` is used only once all coordinators support it, which
 * makes rolling upgrades safe. Also raise the version in package.json: level N is version 1.0.0-alpha.N.
 */
export const FEATURE_LEVEL: number = 23;

/** The feature level at which each feature is enabled. */
export const SINCE = {
  /** A command may carry the ID of the client's request. */
  requestIds: 1,
  /** Coordinators report leader elections and losses of quorum. */
  leaderEvents: 2,
  /** Nodes store a role and a rotation, and the rotation can change when a delay expires. */
  rotation: 2,
  /** Proxies that have been disconnected for a long time are removed from the state. */
  prunedProxies: 3,
  /** A load balancer's previous settings are kept for a rollback. */
  rollouts: 3,
  /** Access tokens and the audit log. */
  access: 4,
  /** Nodes store the IP address that their host name resolves to. */
  resolvedIps: 4,
  /** The state records changes of each cluster's primary. */
  failovers: 5,
  /** Pending runs are limited in number, and finished runs are pruned. */
  boundedRuns: 6,
  /** The total size of a cluster's finished runs is limited, and unusable tokens are evicted for new ones. */
  runAndTokenEviction: 7,
  /** Rejected commands go to `refusals`, repeats are merged, and one caller cannot evict another's records. */
  fairAuditLog: 8,
  /** Redis servers accept writes only while their local agent holds a lease. All coordinators must support it. */
  leases: 9,
  /** Clusters with `failover: auto` have a committed primary, and record which nodes have joined replication. */
  bootstrap: 9,
  /** Failovers record their steps and their data loss. */
  failoverSteps: 9,
  /** The state records which Redis servers each agent can fence, so it is known before the agent connects. */
  storedFencing: 10,
  /** Failures at about the same time are grouped into incidents, which fire triggers. */
  incidents: 10,
  /** Triggers have action types other than shell commands, and can be run manually. */
  triggerActions: 10,
  /** There are events for unavailable coordinators, expiring certificates, late proxies and access tokens. */
  conditions: 10,
  /** Triggers and health checks may use extension modules. */
  modules: 10,
  /** Triggers may run on all coordinators or on agents, with separate runs for each host. */
  runOn: 10,
  /** Agents start and stop pool servers, and spares are activated in configuration order. */
  pools: 11,
  /** Agents can join with a token, and are then identified by self-signed certificates. */
  joinedAgents: 11,
  /** Former configurations are kept, with their author and reason. */
  configHistory: 11,
  /** A whole host can be drained for maintenance. */
  hostDrains: 11,
  /** There are events for expiring agent certificates. */
  agentCertificates: 12,
  /** A failover records the index of the entry that ended it. Proxies route to the new primary from then on. */
  failoverEnds: 12,
  /** Incident notifications name the first affected cluster, by which receivers identify the incident. */
  incidentNames: 12,
  /** Triggers can fire on a change of the primary. */
  primaryTriggers: 12,
  /** The record that names a cluster's current primary is never evicted from the failover history. */
  keptPrimaryRecord: 13,
  /** An incident starts when a node goes down, not at an earlier degradation that had already recovered. */
  incidentStartAtDown: 13,
  /** The event of a `primary` trigger lists the new primary among the active addresses. */
  primaryAddrs: 13,
  /** Decisions that `duckctl explain` cannot show are pruned. */
  prunedDecisions: 14,
  /** The record of a Redis primary holds replication evidence, the reason for the change, and dataset backups. */
  replicationEvidence: 15,
  /** The primary of a cluster with automatic failover returns to rotation without flap damping. */
  undampedPrimary: 15,
  /** Failover events carry the standard summary, and `notify` triggers report failovers. */
  failoverReports: 15,
  /** Incidents count healthy nodes as the status does. */
  healthyCounts: 15,
  /** The configuration may have a `notifications` section. Older coordinators would show its URLs, and drop it in a merge. */
  sharedNotifications: 16,
  /** An open incident sends an update when a node fails that its last message did not cover. */
  incidentUpdates: 16,
  /** Comments in nginx files are reworded. All coordinators must agree on the files' hash (the generation). */
  rewordedComments: 16,
  /** An unreported incident that had recovered begins again when other nodes fail. */
  incidentRestarts: 16,
  /** HAProxy, nginx and Envoy get settings that make them treat traffic alike. These are part of the generation. */
  alignedProxies: 17,
  /** The audit log records who acknowledged an incident. */
  auditedAcknowledgements: 17,
  /** The audit log distinguishes a rollback from its undo. */
  auditedUndo: 17,
  /** Mail receivers have TLS and EHLO settings, and a run records which recipients need no retry. */
  mailRelays: 17,
  /** Pools and load balancers may set start, reload, validation and health timeouts, which older coordinators ignore. */
  processTimeouts: 17,
  /** The leader resends alerts to Alertmanager, and incidents record when they were first reported, for an alert label. */
  resentAlerts: 17,
  /** `url` and `alertmanager` receivers may have headers and TLS settings. Older coordinators would ignore them. */
  receiverHeaders: 17,
  /** Expiring certificates of nodes are conditions and notify. Redis and gRPC checks have `certificate_expiry_days`. */
  nodeCertificates: 17,
  /** The state holds the availability history of nodes and clusters, and the gaps in it. */
  availability: 18,
  /** Clusters can be restarted node by node. */
  restarts: 18,
  /** Frontends have `routes` and `certificates`. */
  frontendRoutes: 18,
  /** Checks have `roles`, `port` and `port_attribute`, and a decision can clear a node's role. */
  checkedRoles: 18,
  /** Clusters and nodes may have a list of tags. */
  tags: 18,
  /** A primary's record holds its lease duration and its promotable replicas, and a policy has `presume_dead_after`. */
  leaseTerms: 19,
  /** Datasets are backed up on the Redis host, and a backup's record identifies its dataset. */
  agentBackups: 19,
  /** Fences of a primary are events, notify, and count as downtime. */
  fenceReports: 19,
  /** Routing tolerates a short silence of a Redis primary, and requires the process that a node's agent reports. */
  verifiedRouting: 19,
  /** A rolling restart finishes a node only if it is still healthy when that step commits. */
  verifiedRestartFinish: 19,
  /** `failover: observe` records predictions, and a primary's record expires once another tool has managed the roles. */
  observedFailover: 20,
  /** The proxies agree on ALPN, quiet streams, methods, rewrites and includes. These settings are part of the generation. */
  alignedProtocols: 20,
  /** Routes have `strip_prefix`. */
  stripPrefix: 20,
  /** The condition of a coordinator's certificate may say why its renewal fails. */
  renewalProblems: 20,
  /** A node records that its container is stopped, which keeps it down whatever responds at its address. */
  stoppedContainers: 20,
  /** A host drain stores its drain timeout. */
  drainTimeouts: 20,
  /** A host drain does not count on nodes whose attributes keep traffic from them. */
  weightedDrains: 20,
  /** Paths of certificates may contain any character, and are quoted in the proxies' files. */
  quotedPaths: 20,
  /** Templates see tags and roles, which affects the generation. */
  templateTags: 20,
  /** Configurations and declared nodes record which of their values come from secret variables. */
  secretVariables: 20,
  /** Lost agents are conditions and notify, and receivers have `lost_agents`. */
  lostAgentReports: 20,
  /** The configuration records which versions of a ConfigMap were applied. */
  projectedFiles: 21,
  /** A removed coordinator may rejoin under its ID, with a new Raft ID. */
  rejoinedMembers: 21,
  /** Agents can join with the shared token of `agent_token_file`, and their certificates record that. */
  sharedAgentToken: 21,
  /** A failover policy has `connect_by`, `bootstrap_expect` and `wait_for_primary`. */
  podFailover: 21,
  /** Problems with Kubernetes objects are conditions. */
  kubernetesProblems: 21,
  /** A failover may choose an interim primary. Agents get a first lease, and may rely on any counter of failsafe queries. */
  safetyCore: 22,
  /** `agentFound` has `ifJoined`. */
  conditionalAgents: 22,
  /** A Redis node records why it lacks the data, which keeps it out of rotation and away from readers. */
  readObjections: 22,
  /** A failover policy has `wait_replicas` and `wait_aof`. Records say who can confirm writes, and what a failover proved. */
  confirmedWrites: 22,
  /** Envoy retries large request bodies, up to `retry_buffer`. This is part of the generation. */
  retriedUploads: 22,
  /** Generated proxy settings yield to the user's lines in a wider section. This is part of the generation. */
  inheritedLines: 22,
  /** The condition of an expiring certificate follows the cause of its failing renewal. */
  currentRenewalProblems: 22,
  /** Checks have `proxy_protocol` and `mysql_user`. */
  checkHandshakes: 22,
  /** A joined agent whose certificate has expired may join again with a token for its name. */
  expiredAgentRejoin: 22,
  /** A failover policy has `external_primary`. */
  externalPrimary: 22,
  /** Measured downtime also counts before the first known status of a cluster. */
  earlyDowntime: 22,
  /** One ranking of a cluster's nodes chooses its rotation, and replaced nodes stay until a new one can serve. */
  rankedRotation: 23,
  /** Proxies skip servers that fail for them, and incidents report that. Their checks are part of the generation. */
  proxyChecks: 23,
  /** A node records that its real requests fail, and a policy can take it out of rotation for that. */
  requestEvidence: 23,
  /** A trigger run with an unknown outcome is followed by one for the present state, and every sent alert is resolved. */
  convergentTriggers: 23,
  /** A failover policy has `accept_data_loss`, an interim primary gets traffic despite its override, records follow a rename, and evidence has a term. */
  unattendedFailover: 23,
  /** The state is pruned every minute instead of every hour. */
  promptPruning: 23,
} as const;

export type Feature = keyof typeof SINCE;

export function allows(state: Pick<StateView, "featureLevel">, feature: Feature): boolean {
  return state.featureLevel.level >= SINCE[feature];
}

/** The IDs of the current members whose version does not support a feature. */
export function membersWithout({ members }: Pick<StateView, "members">, feature: Feature): readonly string[] {
  return currentMembers(members)
    .filter((member) => levelOf(member) < SINCE[feature])
    .map(({ id }) => id)
    .sort();
}

/** The highest level that this build and all current members support. */
export function commonLevel(members: StateView["members"]): number {
  return Math.min(FEATURE_LEVEL, ...currentMembers(members).map(levelOf));
}

/** Rejects a coordinator that does not support the current feature level. Null if it does. */
export function levelRefusal(
  { state }: { readonly state: Pick<StateView, "featureLevel"> },
  member: Pick<MemberRecord, "id" | "version" | "featureLevel">,
): CommandResult | null {
  const { level } = state.featureLevel;
  if (levelOf(member) >= level) return null;
  const version = requiredVersion(state.featureLevel);
  const message = `Coordinator "${member.id}" runs version ${member.version} (feature level ${levelOf(member)}), but the other coordinators require feature level ${level}: upgrade it to version ${version} or newer`;
  return { isAccepted: false, code: "VERSION_UNSUPPORTED", message };
}

/** @throws ClusterduckError VERSION_UNSUPPORTED if this build does not support the level. */
export function assertLevelSupported(required: FeatureLevel): void {
  const { level } = required;
  if (level <= FEATURE_LEVEL) return;
  const version = requiredVersion(required);
  throw new ClusterduckError(
    "VERSION_UNSUPPORTED",
    `Cannot run version ${VERSION} (feature level ${FEATURE_LEVEL}): the coordinators' data requires feature level ${level}, from version ${version}`,
    { hint: `Upgrade this coordinator to version ${version} or newer` },
  );
}

/** Every build of levels 1 to 14 has this version, so it does not tell an operator which one to install. */
const AMBIGUOUS_VERSION = "1.0.0-alpha.1";
const FIRST_LEVEL_WITH_OWN_VERSION = 15;

/** A version that supports the level: normally the version of the coordinator that raised it. */
function requiredVersion({ level, version }: FeatureLevel): string {
  if (version !== AMBIGUOUS_VERSION) return version;
  return `1.0.0-alpha.${Math.max(level, FIRST_LEVEL_WITH_OWN_VERSION)}`;
}

export function levelOf({ featureLevel = 0 }: Pick<MemberRecord, "featureLevel">): number {
  return featureLevel;
}

export function currentMembers(members: StateView["members"]): readonly MemberRecord[] {
  return [...members.values()].filter(({ removedAtMs }) => removedAtMs === null);
}
