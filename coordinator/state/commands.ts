import type { ReplicatedConfig } from "../../common/config/model.js";
import type { Transition } from "../../common/model/cut.js";
import type { NodeAttributes, NodeRef, Overlay } from "../../common/model/node.js";
import type { RecipientResult } from "../../common/model/recipient.js";
import type {
  AccessTokenRecord,
  AgentCertificate,
  AgentRecord,
  AuditRecord,
  ConditionRecord,
  DatasetBackup,
  DeliveryRecord,
  FailoverEnd,
  FailoverStep,
  JoinTokenRecord,
  MemberRecord,
  ReplicationEvidence,
} from "./model.js";

/** What can be put into the log. A new kind needs a new `type`; fields are only ever added. */
export type Command =
  | { readonly type: "initialise"; readonly clusterId: string }
  | {
      readonly type: "applyConfig";
      readonly config: ReplicatedConfig;
      readonly yaml: string;
      readonly source: "file" | "api";
      /** Hash of the file's text with source "file", else empty. */
      readonly fileHash: string;
      /** Refuse unless the revision is this one. */
      readonly ifRevision: number | null;
      /** Left out: nobody has said. */
      readonly reason?: string;
    }
  | {
      readonly type: "addNode";
      readonly node: NodeRef;
      readonly attributes: NodeAttributes;
      /** Succeed when it is there already with the same attributes. */
      readonly isIdempotent: boolean;
    }
  | { readonly type: "removeNode"; readonly node: NodeRef; readonly reason: string }
  /** All nodes that one agent declares: those it no longer declares leave. */
  | {
      readonly type: "declareNodes";
      readonly agentId: string;
      readonly nodes: readonly (NodeRef & { readonly attributes: NodeAttributes })[];
    }
  | {
      readonly type: "setOverlay";
      readonly node: NodeRef;
      readonly overlay: Overlay | null;
      /** Refuse unless the node's overlay ends at this time: for whoever ends what has run out. */
      readonly ifUntilMs?: number;
    }
  | {
      readonly type: "cut";
      readonly transitions: readonly Transition[];
      /** The term whose votes led to it: in another one it is refused. */
      readonly term?: number;
    }
  /** Time has passed that kept nodes of these clusters in rotation, or out of it, or that their incidents waited for. */
  | { readonly type: "rotate"; readonly clusters: readonly string[] }
  | { readonly type: "agentFound"; readonly agent: Omit<AgentRecord, "state" | "sinceMs" | "drain"> }
  | {
      readonly type: "agentLost";
      readonly agentId: string;
      readonly bootId: string;
      readonly cause: string;
      /** It does not run any more, rather than being cut off. */
      readonly hasEnded?: true;
    }
  /** A lost agent that will not come back, with the nodes that it declared. */
  | {
      readonly type: "removeAgent";
      readonly agentId: string;
      /** Somebody says so: its name is free, and a certificate of its own making lets nobody in any more. */
      readonly isForGood?: true;
      /** Also when it is connected, if it has such a certificate. */
      readonly isConnectedToo?: true;
    }
  /** An agent is to be known by a certificate that it has made itself. */
  | {
      readonly type: "certifyAgent";
      readonly agentId: string;
      readonly certificate: AgentCertificate;
      /** What speaks for it: the id of a join token, or the fingerprint of the certificate that it has so far. */
      readonly shown: { readonly token: string } | { readonly certificate: string };
    }
  /** Takes the nodes beside an agent out before maintenance. */
  | {
      readonly type: "drainAgent";
      readonly agentId: string;
      readonly nodes: readonly NodeRef[];
      readonly reason: string;
      /** Unix milliseconds; null: until somebody ends it. */
      readonly untilMs: number | null;
      /** Also the last nodes of clusters. */
      readonly isForced: boolean;
    }
  /** One of them that led has handed over, or is kept from it: `problem`, in words. */
  | {
      readonly type: "noteHandOver";
      readonly agentId: string;
      readonly node: NodeRef;
      readonly problem: string;
    }
  | {
      readonly type: "undrainAgent";
      readonly agentId: string;
      /** Refuse unless it was to last until then: for whoever ends what has run out. */
      readonly ifUntilMs?: number;
    }
  /** Somebody wants it to run, though nothing has happened. */
  | { readonly type: "runTrigger"; readonly cluster: string; readonly trigger: string }
  | {
      readonly type: "startRun";
      readonly runId: string;
      /** Its commands have ended after this long, milliseconds, whatever becomes of who started them. */
      readonly limitMs?: number;
    }
  | {
      readonly type: "finishRun";
      readonly runId: string;
      /** Refuse when another attempt is under way by now. */
      readonly attempt?: number;
      readonly exitCode: number | null;
      readonly signal: string | null;
      readonly outputTail: string;
      readonly error: string;
      readonly isSuccess: boolean;
      /** Try again at this time (Unix milliseconds); null: this was the last attempt. */
      readonly retryAtMs: number | null;
      /** For the next attempt. Absent: unchanged. */
      readonly recipients?: readonly RecipientResult[];
    }
  | { readonly type: "recordDelivery"; readonly delivery: Omit<DeliveryRecord, "atMs"> }
  | {
      readonly type: "moveRollout";
      readonly balancer: string;
      /** Refuse when it is about other settings by now. */
      readonly revision: number;
      readonly step: RolloutStep;
    }
  /** One at a time in a cluster. */
  | {
      readonly type: "beginFailover";
      readonly cluster: string;
      readonly from: string | null;
      readonly to: string;
      readonly reason?: string;
    }
  | ({ readonly type: "endFailover"; readonly id: string; readonly replication?: ReplicationEvidence } & Omit<
      FailoverEnd,
      "atMs"
    >)
  /** Adds to what is known of one: its steps, or what it cost. */
  | {
      readonly type: "noteFailover";
      readonly id: string;
      readonly steps: readonly FailoverStep[];
      readonly lostBytes?: number;
      readonly backup?: DatasetBackup;
      readonly replication?: ReplicationEvidence;
    }
  /** Its maker, who asked, looks after it. `untilMs`: Unix milliseconds; null: until it is over. */
  | { readonly type: "acknowledgeIncident"; readonly id: string; readonly untilMs: number | null }
  /** An agent starts a server, so that a cluster has enough nodes. Its id is the entry's index. */
  | {
      readonly type: "startServer";
      readonly cluster: string;
      readonly command: string;
      readonly agentId: string;
      readonly isSpare: boolean;
      readonly reason: string;
      /** Refuse unless these are all that the cluster has, by their ids. */
      readonly besides: readonly string[];
    }
  /** It answers, for the first time or again. */
  | { readonly type: "noteServer"; readonly id: string; readonly addr: string }
  /** It does not serve, though it may run: another one may take its place. */
  | { readonly type: "missServer"; readonly id: string; readonly reason: string }
  | {
      readonly type: "stopServer";
      readonly id: string;
      readonly reason: string;
      /** The next start waits a while. */
      readonly isFailure: boolean;
    }
  /** Its agent runs it no more. An empty error: as it was told. */
  | { readonly type: "endServer"; readonly id: string; readonly error: string }
  /** A coordinator joins the tier, or tells something new about itself. */
  | {
      readonly type: "setMember";
      readonly member: Omit<MemberRecord, "sinceMs" | "removedAtMs">;
      /** The leader tells of itself: it has the log, so its disk may be another than it was (a snapshot was restored). */
      readonly isLeader?: true;
      /** It joins with this token, which works once. */
      readonly token?: Pick<JoinTokenRecord, "id">;
    }
  /** It is no member any more, and its id is not used again. */
  | { readonly type: "removeMember"; readonly memberId: string }
  /** The first one counts. */
  | { readonly type: "setJoinSecret"; readonly secret: string }
  /** Its maker is who asked. */
  | {
      readonly type: "addJoinToken";
      readonly token: Pick<JoinTokenRecord, "id" | "coordinatorId" | "expiresAtMs" | "agents">;
    }
  /** It works no more, if it still did. */
  | { readonly type: "revokeJoinToken"; readonly tokenId: string }
  /** Its maker is who asked. */
  | {
      readonly type: "addAccessToken";
      readonly token: Omit<AccessTokenRecord, "by" | "madeAtMs" | "revokedAtMs">;
    }
  /** Of a token or a session. */
  | { readonly type: "revokeAccess"; readonly id: string }
  | { readonly type: "noteAccess"; readonly notes: readonly Omit<AuditRecord, "index" | "atMs">[] }
  /**
   * Changes nothing, but takes the id of the request that it carries: an attempt of that request which is still under
   * way somewhere comes too late then.
   */
  | { readonly type: "closeRequest" }
  /** All members know this level by now. */
  | {
      readonly type: "raiseFeatureLevel";
      readonly level: number;
      /** Of the program that proposes it. */
      readonly version: string;
    }
  /** The leader of this term tells that it leads. */
  | {
      readonly type: "noteLeader";
      readonly leaderId: string;
      readonly term: number;
      /** Unix milliseconds. */
      readonly sinceMs: number;
      /** What it knows of why the one before leads no more, in words; empty: nothing. */
      readonly reason: string;
    }
  /** A coordinator that was there tells who was not, while nobody could lead. */
  | {
      readonly type: "noteOutage";
      /** In which somebody leads again. */
      readonly term: number;
      /** When it lost its last leader, Unix milliseconds. */
      readonly fromMs: number;
      readonly missing: readonly Absence[];
    }
  /** A coordinator sees that something has begun, or is over. */
  | { readonly type: "noteCondition"; readonly condition: ConditionRecord; readonly isOver: boolean };

/** Where changed settings of a balancer go next. */
export type RolloutStep =
  | { readonly kind: "canary"; readonly proxy: string }
  | { readonly kind: "everywhere" }
  /** They stay, and are watched no more. */
  | { readonly kind: "settled" }
  /** `proxy` null: from everywhere. An empty reason: somebody asked for it. */
  | { readonly kind: "returned"; readonly proxy: string | null; readonly reason: string };

/** Unix milliseconds. `untilMs` null: it is still missing. */
export type Absence = { readonly id: string; readonly fromMs: number; readonly untilMs: number | null };

/** A command with what its proposer stamps on it. */
export type StampedCommand = {
  /** The leader's wall clock, Unix milliseconds. The state machine never lets time run backwards. */
  readonly atMs: number;
  /** Who asked, for the audit trail: "leader", "file", "api:...". */
  readonly by: string;
  readonly command: Command;
  /** Of whoever asked: with an id that was applied already, this changes nothing and is answered as that one was. */
  readonly requestId?: string;
};
