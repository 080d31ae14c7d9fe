import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { Requester, Replica } from "../replica/replica.js";
import type { LogTail } from "../../common/logging/log-tail.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ControlService, ProblemSchema, Switchover } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Schedule } from "../../agent/checks/schedule.js";
import type { Clock } from "../../common/async/clock.js";
import type { FileConfig } from "../../common/config/model.js";
import type { ControlMethod } from "../../common/grpc/control-methods.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import type { Ballot, BallotEvidence } from "../../common/model/decision.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Facts } from "../../common/model/observation.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { Caller } from "../../common/auth/roles.js";
import type { Doubt } from "../decide/doubt.js";
import type { RenderedHistory } from "../deliver/rendered-history.js";
import type { BalancerSyncStatus } from "../deliver/sync-status.js";
import type { Declarations, DeclarationEffects } from "../fleet/declarations.js";
import type { Fleet } from "../fleet/fleet.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { MeasurementStore } from "../measurements/measurement-store.js";
import type { MemberReadiness } from "../members/health/member-readiness.js";
import type { ObservedProblem } from "../members/health/tier-health.js";
import type { TierWatch } from "../members/health/tier-watch.js";
import type { JoinTokenRecord } from "../state/access/model.js";
import type { NodeRecord, StateView } from "../state/model.js";
import type { AlertResender } from "../triggers/alert-resender.js";
import type { KnownSecrets } from "./access/known-secrets.js";
import type { Sessions } from "./access/sessions.js";

/** The handlers of the named control methods; by default, of all of them. */
export type ControlHandlers<Names extends ControlMethod = ControlMethod> = Pick<
  ServiceHandlers<typeof ControlService>,
  Names
>;

/** The dependencies of the control service. coordinator/main assembles them. */
export type ControlContext = {
  readonly coordinatorId: string;
  readonly version: string;
  /** The gRPC address that other programs reach this coordinator at. */
  readonly address: string;
  readonly startedAtMs: number;
  readonly clock: Clock;
  readonly log: Pick<ReplicatedLog, "leadership" | "members" | "status">;
  /** This coordinator's copy of the replicated state, not a Redis replica. */
  readonly replica: Replica;
  readonly fleet: Fleet;
  /** Nodes that agents have declared but that cannot be added yet, and the problems of their sources. */
  readonly declarations: Pick<Declarations, "waitingOf" | "sourceProblemsOf" | "effectsOf">;
  readonly schedule: Pick<Schedule, "runOnce" | "selfDoubt">;
  readonly knowledge: NodeKnowledge;
  readonly measurements: Pick<
    MeasurementStore,
    "seriesOf" | "lagBytesOf" | "recentChecksOf" | "latencyTotalsOf"
  >;
  readonly modules: ApiModules;
  /** Failures to resend alerts to Alertmanager. Absent if no resender is running. */
  readonly alerts?: Pick<AlertResender, "failures" | "resend">;
  readonly balancers: BalancerLedger;
  readonly renderedHistory: Pick<RenderedHistory, "generationsOf">;
  /** This coordinator's certificates. Null or absent if TLS is not configured. */
  readonly tls?: TlsSource | null;
  /** Parses a configuration as the daemon does. @throws ClusterduckError CONFIG_INVALID, listing every problem. */
  readonly parseConfig: (yaml: string) => Promise<FileConfig>;
  /** Paths of the check extension modules that this coordinator's own configuration file lists. */
  readonly extensions: Readonly<Record<string, string>>;
  /** Problems with the coordinators' own configuration files, by coordinator ID. */
  readonly fileTroubles: () => ReadonlyMap<string, FileTrouble>;
  /** Streams a snapshot file of the committed state, in chunks that fit into gRPC messages. */
  readonly takeSnapshot: () => AsyncIterable<Uint8Array>;
  /** The health of the coordinators, as this one sees it. */
  readonly tier: Pick<TierWatch, "members" | "missingSummary" | "noLeaderReport" | "knownAtMs">;
  /** Only a Raft member has it. */
  readonly memberReadiness?: Pick<MemberReadiness, "problem"> | null;
  readonly tierControl: TierControl;
  /** Since when no leader has confirmed the state, or null if the state is current. Absent if that is not tracked. */
  readonly unconfirmedSinceMs?: () => number | null;
  readonly secrets: Pick<KnownSecrets, "mask" | "hides" | "variableValues">;
  readonly sessions: Pick<Sessions, "createCode">;
  /** The most recent lines of this coordinator's process log. */
  readonly logTail: LogTail;
  /** Where this coordinator serves Sentinel clients. Empty if it does not. */
  readonly sentinelAddress: () => string;
  /** Where this coordinator serves the web UI. */
  readonly webUi: () => { readonly httpAddress: string; readonly isHttps: boolean };
};

export type ApiModules = {
  readonly running: readonly ApiHooks[];
  /** Starts the modules that a state needs. Null if they are running. */
  startForState(state: StateView): Promise<unknown> | null;
};

/** What a running module adds to the core's methods. A `context` has only the clusters that the caller may see. */
export type ApiHooks = {
  readonly problems?: (context: ControlContext) => readonly Problem[];
  /** The problems that only this coordinator can see. */
  readonly observedProblems?: () => readonly ObservedProblem[];
  /** Listed with the cluster's other problems. `nodes` are those without an override. */
  readonly clusterProblems?: (
    subject: {
      readonly cluster: ClusterConfig;
      readonly nodes: readonly NodeRecord[];
      readonly hasOutage: boolean;
    },
    context: ControlContext,
  ) => readonly Problem[];
  /** Lines for `duckctl explain CLUSTER`. */
  readonly explainCluster?: (cluster: string, context: ControlContext) => readonly string[];
  /** Lines for the plan of a configuration change. */
  readonly configEffects?: (preview: ConfigPreview) => readonly string[];
  /** Whether the module routes reads to the cluster's replicas. */
  readonly routesReads?: (cluster: string) => boolean;
  /** Moves primaries away from a node or an agent. @throws ClusterduckError to refuse its removal. */
  readonly beforeRemoval?: (request: RemovalRequest) => Promise<Omit<Switchover, "$typeName">[]>;
};

export type ConfigPreview = DeclarationEffects & {
  readonly before: StateView;
  /** The state right after the commit, before the agents' declarations are applied again. */
  readonly after: StateView;
  readonly balancers: readonly BalancerSyncStatus[];
};

/** A module's `GET` route that is no control method. Its only parameter is `cluster`. */
export type ModuleRoute = {
  /** Relative to `/api/v1`. */
  readonly path: string;
  /** The method whose permissions and rate limits apply. */
  readonly authorizeAs: ControlMethod;
  /** Resolves to the JSON body. `cluster` is empty if the request names none. */
  readonly respond: (cluster: string, caller: Caller, context: ControlContext) => Promise<string>;
};

export type RemovalRequest = {
  readonly target: NodeRef | { readonly agentId: string };
  readonly isForced: boolean;
  /** Switchovers are only planned. If there are any, nothing is removed. */
  readonly needsConfirmation: boolean;
  readonly by: string;
};

/** Changes the membership of the coordinators for operators. */
export interface TierControl {
  /** Idempotent per request ID. @throws ClusterduckError NOT_LEADER; CONFLICT if a member ever had the ID. */
  createJoinToken(subject: JoinTokenSubject, validMs: number, requester: Requester): Promise<IssuedJoinToken>;
  /** For a retry: the token that the request created. @throws ClusterduckError NOT_FOUND if it was deleted. */
  tokenOf(requestId: string): IssuedJoinToken;
  /** Resolves to the token's ID. @throws ClusterduckError NOT_LEADER, NOT_FOUND; CONFLICT if the token was used. */
  revokeJoinToken(idOrToken: string, requester: Requester): Promise<string>;
  /** Removes a coordinator. @throws ClusterduckError NOT_LEADER, NOT_FOUND, CONFLICT */
  remove(id: string, requester: Requester): Promise<void>;
  /** Promotes a learner to a voter. Throws the same errors as `remove`. */
  promote(id: string): Promise<void>;
  /** If `to` is empty, picks the most up-to-date follower. Throws the same errors as `remove`. */
  transferLeadership(to: string): Promise<void>;
}

/** What a join token admits: one coordinator, or agents. */
export type JoinTokenSubject =
  | { readonly coordinatorId: string }
  | { readonly agents: NonNullable<JoinTokenRecord["agents"]> };

export type IssuedJoinToken = {
  readonly id: string;
  readonly token: string;
  readonly addresses: readonly string[];
  readonly expiresAtMs: number;
};

/** This coordinator's local view of nodes, which is not part of the committed state. */
export interface NodeKnowledge {
  /** This coordinator's current verdict. Null before the first observation. */
  ballotOf(node: NodeRef): Ballot | null;
  /** Explains why the committed state differs from the verdict. Empty if they agree. */
  holdReasonOf(node: NodeRef): string;
  /** Why a healthy node's state cannot be trusted, after an election, a start or a stall. Null if it can. */
  doubtOf(node: NodeRecord): Doubt | null;
  /** The latest observation of each observer for each of the node's checks. */
  evidenceOf(node: NodeRef): readonly BallotEvidence[];
  /** Like `evidenceOf`, without the observers that have disconnected or stopped checking. */
  currentEvidenceOf(node: NodeRef): readonly BallotEvidence[];
  /** Why a node is down or degraded according to the latest votes. Null if the node does not exist. */
  presentCauseOf(node: NodeRef): string | null;
  factsOf(node: NodeRef): Facts;
  warningsOf(node: NodeRef): readonly string[];
}

/** The rendered load balancer configurations, and their delivery status at every proxy. */
export interface BalancerLedger {
  balancers(): readonly BalancerSyncStatus[];
  /** Reapplies a load balancer's configuration at all its proxies. Returns false if none is rendered yet. */
  reload(name: string): boolean;
}

/** A problem in the status report. An error needs the attention of the on-call engineer. */
export type Problem = MessageInitShape<typeof ProblemSchema> & { severity: "error" | "warning" };
