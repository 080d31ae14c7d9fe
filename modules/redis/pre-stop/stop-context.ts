import type { ScheduledNode } from "../../../common/model/assignment.js";
import type { Clock } from "../../../common/async/clock.js";
import type { SwitchoverRequests } from "./switchover-requests.js";

/** What a planned stop needs from the running agent. */
export type StopContext = {
  readonly nodes: readonly ScheduledNode[];
  /** One entry per coordinator. Null while it is not connected. */
  readonly coordinators: () => readonly (Pick<SwitchoverRequests, "isSupported" | "request"> | null)[];
  /** Whether a connected coordinator knows a leader. */
  readonly hasLeader: () => boolean;
  /** The number of coordinators, or 0 if it is unknown. The agent's addresses may include removed ones. */
  readonly memberCount: () => number;
  readonly clock: Clock;
  /** Aborts when the caller disconnects. */
  readonly signal: AbortSignal;
};
