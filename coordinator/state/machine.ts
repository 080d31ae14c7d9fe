import type { LogEntry, LogPosition, Pieces } from "../log/replicated-log.js";
import { audit } from "./access/audit.js";
import { decodeCommand, encodeCommand } from "./codec.js";
import { definitionOf } from "./commands.js";
import type { Command } from "./commands.js";
import { ACCEPTED, Context } from "./context.js";
import { forgetEvidence } from "./nodes/decisions.js";
import { assertKnown } from "./features.js";
import { placesOf, settlePlaces } from "./triggers/host-runs.js";
import type { CommandResult, EventRecord, StateView } from "./model.js";
import { NodeRecords } from "./nodes/node-records.js";
import { answerOfRepeat, rememberRequest } from "./requests.js";
import { RunRecords } from "./triggers/run-records.js";
import { dropRunsOfGone } from "./triggers/runs.js";
import { settle } from "./settle.js";
import { encodeState, StateDecoder } from "./snapshot.js";
import { emptyState } from "./state.js";
import type { State } from "./state.js";

const HOUR_MS = 3_600_000;

/** What applying one entry did; the same on every member. */
export type Applied = {
  readonly position: LogPosition;
  /** Null for the entries that the log writes for itself, and for a request that came again: it changes nothing. */
  readonly command: Command | null;
  readonly result: CommandResult;
  readonly events: readonly EventRecord[];
};

/**
 * The replicated state. Deterministic: the same entries give the same state, to the byte, on every member
 * and after every restart. It reads no clock: time is the entry's stamp, and never runs backwards.
 */
export class StateMachine {
  readonly #state: State = emptyState();

  /** Live: it changes with every applied entry. */
  get view(): StateView {
    return this.#state;
  }

  /**
   * Replaces everything by a snapshot, once all of it is read; `view` stays the same object.
   * @throws ClusterduckError VERSION_UNSUPPORTED or LOG_CORRUPT, or as `snapshot`.
   */
  async load(snapshot: Pieces): Promise<void> {
    const decoder = new StateDecoder();
    for await (const piece of snapshot) decoder.write(piece);
    Object.assign(this.#state, decoder.end());
  }

  /** @throws ClusterduckError VERSION_UNSUPPORTED: this member must stop, or it would differ from the others. */
  apply(entry: LogEntry): Applied {
    const { index, term } = entry;
    const state = this.#state;
    if (index !== state.index + 1) throw new Error(`Entry ${index} cannot follow entry ${state.index}`);
    const position = { index, term };
    if (entry.payload.length === 0) {
      Object.assign(state, position);
      return { position, command: null, result: ACCEPTED, events: [] };
    }
    const { command, by, atMs: stampMs, requestId } = decodeCommand(entry.payload, index);
    if (command.type === "raiseFeatureLevel") assertKnown(command);
    const atMs = Math.max(stampMs, state.atMs);
    const isNewHour = Math.floor(atMs / HOUR_MS) !== Math.floor(state.atMs / HOUR_MS);
    Object.assign(state, position, { atMs });
    const repeated = requestId === undefined ? null : answerOfRepeat(state, requestId, command.type);
    if (repeated !== null) return { position, command: null, result: repeated, events: [] };
    const context = new Context(state, { index, term, atMs, by });
    const { apply, audit: describe, updates } = definitionOf(command);
    const configured = state.config.value.clusters;
    // Thousands of agents may come at once, and each moves only its own.
    const agentId = command.type === "agentFound" ? command.agent.id : undefined;
    const places = updates.runHosts ? placesOf(state, agentId) : null;
    const result = apply(context, command);
    // Where nothing happens, nothing grows either.
    if (isNewHour) {
      dropRunsOfGone(context);
      forgetEvidence(context);
    }
    if (describe !== null) audit(context, () => describe(command, state), result);
    const newClusters = Object.keys(state.config.value.clusters).filter(
      (name) => !Object.hasOwn(configured, name),
    );
    settle(context, new Set(newClusters));
    if (places !== null) settlePlaces(context, places, agentId);
    if (requestId !== undefined) rememberRequest(context, requestId, { command, result });
    return { position, command, result, events: context.events };
  }
}

/** A snapshot of a state as it is at this call: applying may go on between its pieces. The same each time it is gone through. */
export function capture(state: StateView): Iterable<Uint8Array> {
  const copy = copyOf(state);
  return { [Symbol.iterator]: () => encodeState(copy) };
}

/** What a command would make of a state, which stays as it is. */
export function preview(state: StateView, command: Command): StateView {
  const machine = new StateMachine();
  Object.assign(machine.view, copyOf(state), { nodes: NodeRecords.from(state.nodes) });
  const { index, term, atMs } = state;
  machine.apply({ index: index + 1, term, payload: encodeCommand({ atMs, by: "preview", command }) });
  return machine.view;
}

/** Records are never changed, so copies of the collections are a copy of the state. */
function copyOf(state: StateView): State {
  return {
    ...state,
    formerConfigs: [...state.formerConfigs],
    nodes: new Map(state.nodes),
    agents: new Map(state.agents),
    panics: new Map(state.panics),
    events: [...state.events],
    cuts: [...state.cuts],
    runs: new RunRecords(state.runs),
    deliveries: new Map(state.deliveries),
    rollouts: new Map(state.rollouts),
    failovers: new Map(state.failovers),
    incidents: new Map(state.incidents),
    poolServers: new Map(state.poolServers),
    members: new Map(state.members),
    joinTokens: new Map(state.joinTokens),
    joinedAgents: new Map(state.joinedAgents),
    accessTokens: new Map(state.accessTokens),
    revokedSessions: new Map(state.revokedSessions),
    audit: [...state.audit],
    refusals: [...state.refusals],
    requests: new Map(state.requests),
    conditions: new Map(state.conditions),
  };
}
