import type { LogEntry, LogPosition, ByteChunks } from "../log/replicated-log.js";
import { audit } from "./access/audit.js";
import { trackAvailability } from "./availability/track.js";
import { decodeCommand, encodeCommand } from "./codec.js";
import { definitionOf } from "./commands.js";
import type { Command } from "./commands.js";
import { ACCEPTED, ApplyContext } from "./context.js";
import { pruneDecisions } from "./nodes/decisions.js";
import { allows, assertLevelSupported } from "./features.js";
import { placementsOf, reconcileHostRuns } from "./triggers/host-runs.js";
import type { CommandResult, EventRecord, StateView } from "./model.js";
import { NodeRecords } from "./nodes/node-records.js";
import { resultOfDuplicate, rememberRequest } from "./requests.js";
import { resolveEndedAlerts } from "./triggers/resolve-alerts.js";
import { RunRecords } from "./triggers/run-records.js";
import { reconcileRestarts } from "./restarts/reconcile.js";
import { pruneRunsOfRemovedClusters } from "./triggers/runs.js";
import { applyDerivedChanges } from "./derived-changes.js";
import { copyOf, encodeState, StateDecoder } from "./snapshot.js";
import { emptyState } from "./state.js";
import type { State } from "./state.js";
import { FailoverRecords } from "./failover/failover-records.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** The effect of applying one log entry. It is identical on every coordinator. */
export type ApplyResult = {
  readonly position: LogPosition;
  /** Null for the log's internal entries, and for a duplicate request, which changes nothing. */
  readonly command: Command | null;
  readonly result: CommandResult;
  readonly events: readonly EventRecord[];
};

/**
 * The replicated state machine. It is deterministic: the same entries produce a byte-identical state on every
 * coordinator and after every restart. Its only clock is the entry's timestamp, which it never lets run backwards.
 */
export class StateMachine {
  readonly #state: State = emptyState();

  /** A live view: it changes with every applied entry. */
  get view(): StateView {
    return this.#state;
  }

  /**
   * Replaces the state with a snapshot, once the snapshot is fully read. `view` remains the same object.
   * @throws ClusterduckError VERSION_UNSUPPORTED or LOG_CORRUPT, or any error from reading `snapshot`.
   */
  async load(snapshot: ByteChunks): Promise<void> {
    const decoder = new StateDecoder();
    for await (const chunk of snapshot) decoder.write(chunk);
    Object.assign(this.#state, decoder.end());
  }

  /** @throws ClusterduckError VERSION_UNSUPPORTED. The coordinator must then stop, or its state would diverge. */
  apply(entry: LogEntry): ApplyResult {
    const { index, term } = entry;
    const state = this.#state;
    if (index !== state.index + 1) throw new Error(`Entry ${index} cannot follow entry ${state.index}`);
    const position = { index, term };
    if (entry.payload.length === 0) {
      Object.assign(state, position);
      return { position, command: null, result: ACCEPTED, events: [] };
    }
    const { command, by, atMs: stampMs, requestId } = decodeCommand(entry.payload, index);
    if (command.type === "raiseFeatureLevel") assertLevelSupported(command);
    const atMs = Math.max(stampMs, state.atMs);
    const pruneEveryMs = allows(state, "promptPruning") ? MINUTE_MS : HOUR_MS;
    const isPruningDue = Math.floor(atMs / pruneEveryMs) !== Math.floor(state.atMs / pruneEveryMs);
    Object.assign(state, position, { atMs });
    const earlierResult = requestId === undefined ? null : resultOfDuplicate(state, requestId, command.type);
    if (earlierResult !== null) return { position, command: null, result: earlierResult, events: [] };
    const context = new ApplyContext(state, { index, term, atMs, by });
    const { apply, audit: describe, updates } = definitionOf(command);
    const configured = state.config.value.clusters;
    // Thousands of agents may connect together, so only this agent's trigger hosts are compared.
    const agentId = command.type === "agentFound" ? command.agent.id : undefined;
    const placements = updates.includes("runHosts") ? placementsOf(state, agentId) : null;
    const result = apply(context, command);
    // Pruning needs no timer, because the state grows only when entries are applied.
    if (isPruningDue) {
      pruneRunsOfRemovedClusters(context);
      pruneDecisions(context);
    }
    if (describe !== null) audit(context, () => describe(command, state), result);
    const newClusters = Object.keys(state.config.value.clusters).filter(
      (name) => !Object.hasOwn(configured, name),
    );
    reconcileRestarts(context);
    applyDerivedChanges(context, new Set(newClusters));
    trackAvailability(context, command);
    if (placements !== null) reconcileHostRuns(context, placements, agentId);
    resolveEndedAlerts(context);
    if (requestId !== undefined) rememberRequest(context, requestId, { command, result });
    return { position, command, result, events: context.events };
  }
}

/** A snapshot of the state as of this call, even if entries are applied meanwhile. It can be read repeatedly. */
export function captureSnapshot(state: StateView): Iterable<Uint8Array> {
  const copy = copyOf(state);
  return { [Symbol.iterator]: () => encodeState(copy) };
}

/** A dry run: returns the state that a command would produce, and leaves `state` unchanged. */
export function previewCommand(state: StateView, command: Command): StateView {
  const machine = new StateMachine();
  const indexed = {
    nodes: NodeRecords.from(state.nodes),
    runs: new RunRecords(state.runs),
    failovers: FailoverRecords.from(state.failovers),
  };
  Object.assign(machine.view, copyOf(state), indexed);
  const { index, term, atMs } = state;
  machine.apply({ index: index + 1, term, payload: encodeCommand({ atMs, by: "preview", command }) });
  return machine.view;
}
