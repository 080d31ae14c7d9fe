import type { EventData, EventType } from "../../common/events/catalogue.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef, NodeState } from "../../common/model/node.js";
import { compareText } from "../../common/text/compare-text.js";
import { keepLast, MAX_EVENTS } from "./bounds.js";
import { noteFormerNode } from "./failover/former-nodes.js";
import { soleClaimant } from "./failover/primary.js";
import type { CommandResult, EventRecord, NodeRecord } from "./model.js";
import { isActive, sparesMissing } from "./state.js";
import type { State } from "./state.js";

/** How one log entry changed the nodes of a cluster. */
export type ClusterChange = {
  /** For each node that the entry touched, by address: whether it was in rotation before. */
  readonly wasActive: Map<string, boolean>;
  readonly sparesMissingBefore: number;
  /** The address of the primary before, if a check with `roles` reported exactly one. */
  readonly claimantBefore: string | undefined;
  readonly added: string[];
  readonly removed: string[];
  /** Nodes whose attributes changed. */
  readonly changed: string[];
};

export type NodeTransition = NodeRef & {
  readonly from: NodeState;
  readonly to: NodeState;
  readonly cause: string;
};

export type NewEvent = {
  readonly [Type in EventType]: {
    readonly type: Type;
    readonly cluster?: string;
    readonly addr?: string;
    readonly message: string;
    readonly data: EventData<Type>;
  };
}[EventType];

/**
 * The context for applying one log entry: the state, the entry's metadata, and its changes so far. All node changes go
 * through it, so that their consequences (spares, panic mode, events, triggers) are computed once, at the end of the
 * entry.
 */
export class ApplyContext {
  readonly state: State;
  readonly index: number;
  readonly term: number;
  readonly atMs: number;
  readonly by: string;
  readonly events: EventRecord[] = [];
  readonly transitions: NodeTransition[] = [];
  readonly #changes = new Map<string, ClusterChange>();

  constructor(state: State, stamp: Pick<ApplyContext, "index" | "term" | "atMs" | "by">) {
    this.state = state;
    this.index = stamp.index;
    this.term = stamp.term;
    this.atMs = stamp.atMs;
    this.by = stamp.by;
  }

  /** The clusters whose nodes or configuration this entry touched, sorted by name. */
  changes(): readonly (readonly [string, ClusterChange])[] {
    return [...this.#changes].sort(([a], [b]) => compareText(a, b));
  }

  /** Call this before the first change to a cluster: it records how many spares were missing until then. */
  touch(cluster: string): ClusterChange {
    const existing = this.#changes.get(cluster);
    if (existing !== undefined) return existing;
    const change: ClusterChange = {
      wasActive: new Map(),
      sparesMissingBefore: sparesMissing(this.state, cluster),
      claimantBefore: soleClaimant(this.state, cluster)?.addr,
      added: [],
      removed: [],
      changed: [],
    };
    this.#changes.set(cluster, change);
    return change;
  }

  #touchNode(node: NodeRef): ClusterChange {
    const change = this.touch(node.cluster);
    if (!change.wasActive.has(node.addr)) change.wasActive.set(node.addr, this.isActive(node));
    return change;
  }

  /** Whether the node is in rotation. False if it does not exist. */
  isActive(node: NodeRef): boolean {
    const record = this.state.nodes.get(nodeKey(node));
    return record !== undefined && isActive(record);
  }

  addNode(node: NodeRecord): void {
    this.#touchNode(node).added.push(node.addr);
    this.state.nodes.set(nodeKey(node), node);
  }

  replaceNode(node: NodeRecord): void {
    this.#touchNode(node);
    this.state.nodes.set(nodeKey(node), node);
  }

  removeNode(node: NodeRef): void {
    this.#touchNode(node).removed.push(node.addr);
    noteFormerNode(this.state, node);
    this.state.nodes.delete(nodeKey(node));
  }

  emit(event: NewEvent): EventRecord {
    const record: EventRecord = {
      index: this.index,
      term: this.term,
      ordinal: this.events.length,
      type: event.type,
      atMs: this.atMs,
      cluster: event.cluster ?? "",
      addr: event.addr ?? "",
      message: event.message,
      data: event.data,
    };
    this.events.push(record);
    this.state.events.push(record);
    const dropped = keepLast(this.state.events, MAX_EVENTS);
    if (dropped !== undefined) this.state.eventsLostTo = dropped.index;
    return record;
  }
}

export const ACCEPTED: CommandResult = { isAccepted: true };

export function refused(
  code: Extract<CommandResult, { isAccepted: false }>["code"],
  message: string,
): CommandResult {
  return { isAccepted: false, code, message };
}

/** Rejects a command from another term. `subject` is continued by "in term N". */
export function wrongTerm({ term }: ApplyContext, subject: string, commandTerm: number): CommandResult {
  return refused("CONFLICT", `${subject} in term ${commandTerm}, and the current term is ${term}`);
}
