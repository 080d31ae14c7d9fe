import type { EventType } from "../../common/events/catalogue.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Command } from "../state/commands.js";
import { definitionOf } from "../state/commands.js";
import type { ApplyResult } from "../state/machine.js";
import type { CommandResult, StateView } from "../state/model.js";
import type { LogPosition } from "../log/replicated-log.js";

export type AppliedEntry = ApplyResult;

/** The caller of a change, for the audit log, and the request ID (empty if there is none). */
export type Requester = { readonly by: string; readonly requestId: string };

/** This coordinator's copy of the replicated state machine (not a Redis replica). All commands go through it. */
export interface Replica {
  /** A live view: it changes with every applied entry. */
  readonly state: StateView;
  /**
   * Commits and applies a command, and resolves with its result and log position. `by` names the command's author. A
   * repeated `requestId` changes nothing and returns the original result.
   * @throws ClusterduckError NOT_LEADER, STOPPING or DISK_FAILED, as `ReplicatedLog.propose`.
   */
  propose(
    command: Command,
    by: string,
    requestId?: string,
  ): Promise<{ result: CommandResult; position: LogPosition }>;
  /** Calls `callback` after every applied entry, in order. Returns a function that unsubscribes. */
  onApplied(callback: (applied: AppliedEntry) => void): () => void;
  /**
   * Calls `callback` when a snapshot from another member has replaced the state, so anything may have changed. Returns
   * a function that unsubscribes.
   */
  onReplaced(callback: () => void): () => void;
  /** Resolves once everything acknowledged before this call is applied here. */
  readBarrier(): Promise<void>;
}

/** A replica with the methods that only its owner uses. */
export type OpenReplica = Replica & {
  /** Takes a snapshot now, even if none is due. */
  readonly saveSnapshot: () => Promise<void>;
  /** Stops applying entries. The caller must close the log separately. */
  readonly close: () => Promise<void>;
};

/** @throws ClusterduckError with the code and message of a rejected command. */
export function assertAccepted(result: CommandResult): void {
  if (!result.isAccepted) throw new ClusterduckError(result.code, result.message);
}

const RENDER_EVENTS: ReadonlySet<EventType> = new Set([
  "state",
  "nodes",
  "active",
  "overlay",
  "panic",
  "failover",
]);

/** Clusters whose rendering an applied entry may have changed. */
export function clustersToRender(applied: AppliedEntry): ReadonlySet<string> | "all" {
  const { command, events } = applied;
  const touched = command === null ? [] : definitionOf(command).touches(command);
  if (touched === "all") return "all";
  const clusters = new Set(touched);
  // Check the events too, because an override can expire at any entry.
  for (const event of events) {
    if (event.type === "config") return "all";
    if (RENDER_EVENTS.has(event.type)) clusters.add(event.cluster);
  }
  return clusters;
}
