import type { Requester } from "../state/requests.js";
import type { LogTail } from "../../common/logging/log-tail.js";
import type { FileTrouble } from "../../common/config/file-trouble.js";
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ControlService, ProblemSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Schedule } from "../../checks/schedule.js";
import type { Clock } from "../../common/async/clock.js";
import type { FileConfig } from "../../common/config/model.js";
import type { ControlMethod } from "../../common/grpc/control-methods.js";
import type { ServiceHandlers } from "../../common/grpc/service.js";
import type { Ballot, BallotEvidence } from "../../common/model/decision.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Facts } from "../../common/model/observation.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { BalancerSyncStatus } from "../deliver/sync-status.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import type { Declarations } from "../fleet/declarations.js";
import type { Fleet } from "../fleet/fleet.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { MemberHealth } from "../members/tier-health.js";
import type { NoLeaderReport } from "../members/tier-watch.js";
import type { Replica } from "../replica/replica.js";
import type { Readiness } from "../readiness/readiness.js";
import type { JoinTokenRecord } from "../state/model.js";
import type { AlertResender } from "../triggers/alert-resender.js";
import type { Sessions } from "./access/sessions.js";

/** The handlers of the named control methods; by default, of all of them. */
export type ControlHandlers<Names extends ControlMethod = ControlMethod> = Pick<
  ServiceHandlers<typeof ControlService>,
  Names
>;

/** What the control service reads and writes; the composition root gathers it. */
export type ControlContext = {
  readonly coordinatorId: string;
  readonly version: string;
  /** The gRPC address that other programs reach this coordinator at. */
  readonly address: string;
  readonly startedAtMs: number;
  readonly clock: Clock;
  readonly log: Pick<ReplicatedLog, "leadership" | "members" | "status">;
  readonly replica: Replica;
  readonly fleet: Fleet;
  /** What agents declare beyond what is committed. */
  readonly declarations: Pick<Declarations, "waitingOf">;
  readonly schedule: Pick<Schedule, "runOnce" | "selfDoubt">;
  readonly knowledge: NodeKnowledge;
  readonly failovers: Pick<FailoverManager, "promote" | "preview" | "resync" | "assess" | "problemsOf">;
  readonly readiness: Pick<Readiness, "check" | "problemsOf">;
  /** Left out: this context has no resender. */
  readonly alerts?: Pick<AlertResender, "failures">;
  readonly balancers: BalancerLedger;
  /** Null or left out: without TLS. */
  readonly tls?: TlsSource | null;
  /** Reads a configuration as the daemon would. @throws ClusterduckError CONFIG_INVALID with every problem. */
  readonly parseConfig: (yaml: string) => Promise<FileConfig>;
  /** The modules for checks that this coordinator's own file names: paths. */
  readonly extensions: Readonly<Record<string, string>>;
  /** Configuration files that their coordinators could not take, by coordinator. */
  readonly fileTroubles: () => ReadonlyMap<string, FileTrouble>;
  /** A snapshot file of what is committed, in pieces that fit into messages. */
  readonly takeSnapshot: () => AsyncIterable<Uint8Array>;
  readonly tier: TierControl;
  readonly sessions: Pick<Sessions, "createCode">;
  /** Of this coordinator's own log. */
  readonly logTail: LogTail;
  /** Where this coordinator serves the page. */
  readonly page: () => { readonly httpAddress: string; readonly isHttps: boolean };
};

/** The coordinators themselves: who answers, and what operators change about them. */
export interface TierControl {
  /** Those that the log has as members, sorted by id. */
  members(): readonly MemberHealth[];
  /** Those that are missing, in words; empty: none that this coordinator knows of. */
  missingSummary(): string;
  noLeaderReport(): NoLeaderReport;
  /** As `TierWatch.knownAtMs`. */
  knownAtMs(): number | null;
  /** The same request is answered with the same token. @throws ClusterduckError NOT_LEADER, CONFLICT for an id that is or was a member's. */
  createJoinToken(joiner: Joiner, validMs: number, asker: Requester): Promise<MadeToken>;
  /** The token that a request has made, for whoever asks again. @throws ClusterduckError NOT_FOUND when it is gone since. */
  tokenOf(requestId: string): MadeToken;
  /** By its id, or the whole token. Resolves to the id. @throws ClusterduckError NOT_LEADER, NOT_FOUND, CONFLICT when it was used. */
  revokeJoinToken(idOrToken: string, asker: Requester): Promise<string>;
  /** @throws ClusterduckError NOT_LEADER, NOT_FOUND, CONFLICT with the reason in words. */
  remove(id: string, asker: Requester): Promise<void>;
  /** @throws as `remove`. */
  promote(id: string): Promise<void>;
  /** Empty: to whoever lacks least. @throws as `remove`. */
  transferLeadership(to: string): Promise<void>;
}

/** Whom a join token is to let in. */
export type Joiner =
  | { readonly coordinatorId: string }
  | { readonly agents: NonNullable<JoinTokenRecord["agents"]> };

export type MadeToken = {
  readonly id: string;
  readonly token: string;
  readonly addresses: readonly string[];
  readonly expiresAtMs: number;
};

/** What this coordinator knows of nodes beyond what is committed. */
export interface NodeKnowledge {
  /** The verdict now; null before any observation. */
  ballotOf(node: NodeRef): Ballot | null;
  /** What keeps the committed state from following the verdict; empty when they agree. */
  holdOf(node: NodeRef): string;
  /** Every observer's last word on every check of the node. */
  evidenceOf(node: NodeRef): readonly BallotEvidence[];
  factsOf(node: NodeRef): Facts;
  warningsOf(node: NodeRef): readonly string[];
}

/** What is rendered, and what has become of it at every proxy. */
export interface BalancerLedger {
  balancers(): readonly BalancerSyncStatus[];
  /** Has all its proxies take a balancer's configuration anew; false: there is none yet. */
  reload(name: string): boolean;
}

/** What a person should know; errors are for whoever is on call. */
export type Problem = MessageInitShape<typeof ProblemSchema> & { severity: "error" | "warning" };
