/** The states, events and effects of `stepFencer`. Times are on the agent's monotonic clock. */
import type { LeaseTerms } from "../../../common/model/redis/lease.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { PeerReply, Permit } from "./permit.js";

export type FenceReason = "restarted" | "replaced" | "expired";

export type FencerPhase =
  /** The server has not responded to this agent yet. It may be a replica, which a fence would detach. */
  | { readonly kind: "unseen" }
  /** `maySync`: it may start a full sync at any moment, so it is checked continuously. */
  | { readonly kind: "replica"; readonly maySync: boolean }
  /** `stall`: the agent was stalled, and has not renewed the permit since. */
  | {
      readonly kind: "primary";
      readonly stall: { readonly endedMs: number; readonly isLong: boolean } | null;
    }
  /** The server has not confirmed the fence. Unless the command is in flight, it has failed and is sent again. */
  | {
      readonly kind: "fencing";
      readonly reason: FenceReason;
      readonly isInFlight: boolean;
      readonly isResumable: boolean;
    }
  | { readonly kind: "fenced"; readonly isResumable: boolean }
  /** The agent has sent the command that lifts its fence, so the server may accept writes. */
  | { readonly kind: "resuming"; readonly isInFlight: boolean };

export type FencerState = {
  readonly addr: string;
  /** The other nodes of the cluster. An empty list disables the failsafe. */
  readonly others: readonly string[];
  readonly phase: FencerPhase;
  readonly permit: Permit;
  /** The leader's last response about the lease. */
  readonly decision:
    | { readonly kind: "none" | "granted" }
    | { readonly kind: "refused"; readonly sinceMs: number };
  /** `FencingMemory.runId`. */
  readonly knownRunId: string;
  readonly status: ServerStatus | null;
  /** When the agent requested `status`. */
  readonly statusMs: number;
  /** A leader may have promoted the server. It is fenced at `untilMs`, unless a check from `sinceMs` on shows otherwise. */
  readonly doubt: { readonly sinceMs: number; readonly untilMs: number } | null;
  /** When the agent last learned of a promotion by someone else: from a leader's grant, or from the server's status. */
  readonly promotedMs: number;
  /** When the agent last lifted its fence. Reset once the replicas have reconnected. */
  readonly resumedMs: number;
};

export type FencerEvent =
  | { readonly kind: "assigned"; readonly others: readonly string[] }
  | { readonly kind: "tick"; readonly lateMs: number }
  | {
      readonly kind: "status";
      readonly status: ServerStatus;
      readonly sentMs: number;
      /** The address that the server replicated from when it was last seen. */
      readonly knownSource: string | undefined;
      /** The process is new to the agent, and has become a primary by a command. */
      readonly wasPromoted?: boolean;
    }
  /** `askedMs` is the time of the request. Null if there was none: a grant then only announces a promotion. */
  | { readonly kind: "granted"; readonly askedMs: number | null; readonly terms: LeaseTerms }
  | { readonly kind: "refused"; readonly askedMs: number | null }
  | ({ readonly kind: "peer" } & PeerReply)
  | { readonly kind: "fenceEnded"; readonly isConfirmed: boolean }
  | { readonly kind: "promoteEnded" };

export type EventOf<Kind extends FencerEvent["kind"]> = Extract<FencerEvent, { kind: Kind }>;

export type FencerStep = {
  readonly state: FencerState;
  /** `check` reads the server's status now, and `report` requests a lease now. The others are commands to Redis. */
  readonly effect?: "fence" | "pause" | "detach" | "promote" | "check" | "report";
};
