import { ClusterduckError } from "../../common/errors.js";
import { VERSION } from "../../common/version.js";
import { refused } from "./context.js";
import type { Context } from "./context.js";
import type { CommandResult, FeatureLevel, MemberRecord, StateView } from "./model.js";

/**
 * What this program can apply. Raise it by one when the log may hold something that older programs cannot apply, and
 * say below from which level on that is put there. Programs of two levels then form one tier: nobody proposes what is
 * new before all of them know it. Raise the version in package.json with it: level N is version 1.0.0-alpha.N.
 */
export const FEATURE_LEVEL: number = 17;

/** From which level on something may stand in the log. */
export const SINCE = {
  /** A command may have the id of the request that it comes from. */
  requestIds: 1,
  /** Coordinators may tell who leads, and when no majority was there. */
  leaderEvents: 2,
  /** Nodes have a role and a rotation of their own, and time may change the latter. */
  rotation: 2,
  /** Proxies that are gone for long leave the state. */
  forgottenProxies: 3,
  /** Changed settings of balancers are remembered together with those before. */
  rollouts: 3,
  /** Access tokens, and an audit trail. */
  access: 4,
  /** Nodes remember where their names lead. */
  places: 4,
  /** Clusters remember who their primary became. */
  failovers: 5,
  /** Runs that wait are bounded, and what is over leaves the state after a time. */
  boundedRuns: 6,
  /** What runs of a cluster wrote is bounded, and tokens that are over give way to new ones. */
  madeRoom: 7,
  /** What was refused stands among the refusals, repeats in one line, and nobody's lines push out those of others. */
  fairTrail: 8,
  /** Redis servers take writes only while the agents beside them hold a lease: every coordinator has to grant it. */
  leases: 9,
  /** Clusters with `failover: auto` have a primary that was chosen, and know which nodes have joined it. */
  formation: 9,
  /** Changes of a primary are told step by step, with what they cost. */
  failoverSteps: 9,
  /** Agents are known by the Redis servers that they keep from taking writes, also where nobody has heard from them yet. */
  knownGuards: 10,
  /** What happens to clusters at about the same time is one incident, and triggers are told of it. */
  incidents: 10,
  /** Triggers do more than run commands, and run when somebody asks for it. */
  triggerActions: 10,
  /** Coordinators that are missing, certificates that end, proxies that do not answer and access are told of as events. */
  conditions: 10,
  /** Triggers and checks may name modules of the user's own. */
  modules: 10,
  /** Triggers may run on all coordinators, or on agents: each host has runs of its own. */
  runOn: 10,
  /** Agents start and stop servers so that clusters have enough nodes, and spares step in by their order in the file. */
  pools: 11,
  /** Agents join with a token, and the state knows them by certificates of their own making. */
  joinedAgents: 11,
  /** Former configurations are kept, with who applied each, and why. */
  configHistory: 11,
  /** Hosts are emptied before maintenance. */
  hostDrains: 11,
  /** Certificates of agents that end are told of as events. */
  agentCertificates: 12,
  /** Failovers tell which entry ended them: proxies follow a new primary from there on. */
  failoverEnds: 12,
  /** Incidents tell with which cluster they began, by which receivers know them. */
  incidentNames: 12,
  /** Triggers may wait for another primary. */
  primaryTriggers: 12,
  /** The failover that made a cluster's primary stays, however many others have followed elsewhere. */
  keptPrimaries: 13,
  /** An incident begins with a death, not with a lesser trouble that had passed before it. */
  incidentDeaths: 13,
  /** Triggers that wait for another primary find it among the active addresses. */
  primaryAddrs: 13,
  /** Evidence that nobody can ask for any more leaves the state. */
  forgottenEvidence: 14,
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
  /** Comments in nginx files are reworded. They are part of the generation, which all coordinators must agree on. */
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
} as const;

export type Feature = keyof typeof SINCE;

export function allows(state: Pick<StateView, "featureLevel">, feature: Feature): boolean {
  return state.featureLevel.level >= SINCE[feature];
}

/** Ids of the present members whose program is older than a feature. */
export function membersWithout({ members }: Pick<StateView, "members">, feature: Feature): readonly string[] {
  return present(members)
    .filter((member) => levelOf(member) < SINCE[feature])
    .map(({ id }) => id)
    .sort();
}

/** The highest level that all present members have told to know; that of this program where there are none. */
export function commonLevel(members: StateView["members"]): number {
  return Math.min(FEATURE_LEVEL, ...present(members).map(levelOf));
}

/** Null: it knows enough to be a member. */
export function levelRefusal(
  { state }: Context,
  member: Pick<MemberRecord, "id" | "version" | "featureLevel">,
): CommandResult | null {
  const { level } = state.featureLevel;
  if (levelOf(member) >= level) return null;
  const version = requiredVersion(state.featureLevel);
  const message = `Coordinator "${member.id}" runs version ${member.version} (feature level ${levelOf(member)}), but the other coordinators require feature level ${level}: upgrade it to version ${version} or newer`;
  return refused("VERSION_UNSUPPORTED", message);
}

/** @throws ClusterduckError VERSION_UNSUPPORTED for a state that this program could not go on with. */
export function assertKnown(required: FeatureLevel): void {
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

export function present(members: StateView["members"]): readonly MemberRecord[] {
  return [...members.values()].filter(({ removedAtMs }) => removedAtMs === null);
}
