import { isDeepStrictEqual } from "node:util";

import type { Clock } from "../../common/async/clock.js";
import { secretValuesField } from "../../common/config/secrets/variables.js";
import { messageOf } from "../../common/errors.js";
import { groupBy } from "../../common/group-by.js";
import type { Logger } from "../../common/logging/logger.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ReplicatedConfig } from "../../common/config/model.js";
import { tagsField } from "../../common/model/tags.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import type { AgentDeclaration, DeclaredNode } from "./agent-hello.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../replica/replica.js";
import type { EventRecord, NodeRecord, StateView } from "../state/model.js";
import { describeObstacle, obstacleTo } from "./declaration-rules.js";
import type { Declarer, DeclarationObstacle } from "./declaration-rules.js";
import { allows } from "../state/features.js";
import { isDeclarable, splitAttributes } from "../state/nodes/nodes.js";
import { declaredNodes } from "../state/state.js";

export type DeclarationsOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
};

const RETRY_MS = 2_000;

type Declaration = AgentDeclaration & {
  readonly agent: Declarer;
  /** Keys of the nodes in this and earlier partial declarations. The agent knows these, so it may withdraw them. */
  readonly known: ReadonlySet<string>;
};

/** A declared node that cannot be added yet, with the reason. */
type WaitingNode = DeclaredNode & { readonly obstacle: DeclarationObstacle };

/** What a new configuration would do to the nodes that agents declare. */
export type DeclarationEffects = {
  /** Nodes that are added: they were waiting, or a configured node with the same address took precedence. */
  readonly admitted: readonly (NodeRef & { readonly agentId: string })[];
  /** Nodes that are removed because their cluster no longer allows their agent. */
  readonly evicted: readonly NodeRecord[];
};

/** On the leader, commits the nodes that agents declare whenever they differ from the replicated state. */
export class Declarations {
  readonly #options: DeclarationsOptions;
  readonly #latest = new Map<string, Declaration>();
  readonly #inFlight = new Set<string>();
  /** The waiting nodes last logged for each agent, to avoid duplicate warnings. */
  readonly #loggedWaiting = new Map<string, string>();
  readonly #unsubscribe: () => void;
  #isClosed = false;

  constructor(options: DeclarationsOptions) {
    this.#options = options;
    this.#unsubscribe = options.replica.onApplied(({ command, result, events }) => {
      if (!result.isAccepted) return;
      if (command?.type === "removeAgent") this.#latest.delete(command.agentId);
      if (command?.type === "applyConfig") this.#onConfig(events);
      if (command?.type === "raiseFeatureLevel")
        for (const [agentId, { nodes }] of this.#latest)
          if (
            nodes.some(
              ({ tags, secretValues, isStopped }) => (tags ?? secretValues ?? isStopped) !== undefined,
            )
          )
            void this.#commit(agentId);
      // A node that one agent had declared may now be free for another.
      if (
        command?.type === "declareNodes" ||
        command?.type === "agentLost" ||
        command?.type === "removeAgent"
      )
        for (const agentId of this.#loggedWaiting.keys())
          if (this.#logWaitingIfChanged(agentId)) void this.#commit(agentId);
    });
  }

  /** Replaces the agent's previous declaration. */
  declare(agent: Declarer, { nodes, isPartial = false, sourceProblems = [] }: AgentDeclaration): void {
    const before = this.#latest.get(agent.id);
    // A complete declaration may be from before the agent restarted, so it does not show what the agent knows.
    const earlier = before?.isPartial === true ? before : undefined;
    const known = new Set(
      isPartial
        ? [
            ...[...nodes, ...(earlier?.nodes ?? [])].map(nodeKey),
            ...[...(earlier?.known ?? [])].filter((key) => this.#options.replica.state.nodes.has(key)),
          ]
        : [],
    );
    this.#latest.set(agent.id, { agent, nodes, isPartial, sourceProblems, known });
    void this.#commit(agent.id);
  }

  /**
   * Commits the declarations of the connected agents. Call this when the coordinator becomes the leader. An agent that
   * is not connected here may have declared other nodes to the previous leader.
   */
  commitConnected(sessions: readonly { readonly id: string; readonly isConnected: boolean }[]): void {
    for (const { id, isConnected } of sessions) if (isConnected) void this.#commit(id);
  }

  /** The agent's declared nodes that are not accepted yet. Each is added as soon as its obstacle is gone. */
  waitingOf(agentId: string): readonly WaitingNode[] {
    const declaration = this.#latest.get(agentId);
    if (declaration === undefined) return [];
    return declaration.nodes.flatMap((node) => {
      const obstacle = obstacleTo(this.#options.replica.state, declaration.agent, node);
      // A stopped container whose address is another agent's node has been replaced, which is no conflict.
      const isReplaced = obstacle === "taken" && node.isStopped === true;
      return obstacle === null || isReplaced ? [] : [{ ...node, obstacle }];
    });
  }

  effectsOf(next: ReplicatedConfig): DeclarationEffects {
    const { state } = this.#options.replica;
    const after = { ...state, config: { ...state.config, value: next } };
    const configured = new Set(
      Object.values(next.clusters).flatMap(({ name, nodes }) =>
        nodes.map(({ addr }) => nodeKey({ cluster: name, addr })),
      ),
    );
    const admitted: (NodeRef & { agentId: string })[] = [];
    const evicted: NodeRecord[] = [];
    for (const [agentId, { agent, nodes }] of this.#latest) {
      for (const node of nodes.filter((each) => !configured.has(nodeKey(each)))) {
        const existing = state.nodes.get(nodeKey(node));
        const obstacle = obstacleTo(after, agent, node);
        const isKeptOut =
          existing === undefined ? obstacleTo(state, agent, node) !== null : existing.source === "file";
        if (obstacle === null && isKeptOut)
          admitted.push({ cluster: node.cluster, addr: node.addr, agentId });
        if (obstacle === "notAllowed" && existing?.declaredBy === agentId) evicted.push(existing);
      }
    }
    return { admitted, evicted };
  }

  sourceProblemsOf(agentId: string): readonly SourceProblem[] {
    return this.#latest.get(agentId)?.sourceProblems ?? [];
  }

  close(): void {
    this.#unsubscribe();
    this.#isClosed = true;
  }

  /**
   * Commits declarations again if their cluster was added, or if a configured node that took precedence was removed. A
   * node that an operator removed is neither case, so it stays removed.
   */
  #onConfig(events: readonly EventRecord[]): void {
    const added = new Set(
      events.flatMap(({ type, data }) => (type === "config" ? namesIn(data["added"]) : [])),
    );
    const removed = new Set(
      events.flatMap(({ type, cluster, data }) =>
        type === "nodes" ? namesIn(data["removed"]).map((addr) => nodeKey({ cluster, addr })) : [],
      ),
    );
    for (const [key, { leavesAtMs }] of this.#options.replica.state.nodes)
      if (leavesAtMs !== undefined) removed.add(key);
    for (const [agentId, { nodes }] of this.#latest) {
      const hasWaitingChanged = this.#logWaitingIfChanged(agentId);
      if (hasWaitingChanged || nodes.some((node) => added.has(node.cluster) || removed.has(nodeKey(node))))
        void this.#commit(agentId);
    }
  }

  async #commit(agentId: string): Promise<void> {
    const { replica, log, clock, logger } = this.#options;
    const declaration = this.#latest.get(agentId);
    if (
      declaration === undefined ||
      this.#isClosed ||
      this.#inFlight.has(agentId) ||
      !log.leadership().isLeader
    )
      return;
    this.#logWaitingIfChanged(agentId);
    const nodes = this.#acceptedNodes(declaration);
    if (isCommitted(replica.state, agentId, nodes)) return;
    this.#inFlight.add(agentId);
    try {
      const { result } = await replica.propose({ type: "declareNodes", agentId, nodes }, `agent:${agentId}`);
      if (!result.isAccepted) logger.warn("agent.nodes_refused", { agent: agentId, error: result.message });
    } catch (thrown) {
      logger.warn("agent.nodes_not_committed", { agent: agentId, error: messageOf(thrown) });
      clock.after(RETRY_MS, () => void this.#commit(agentId));
    } finally {
      this.#inFlight.delete(agentId);
    }
    // Meanwhile the agent may have declared other nodes, their cluster may have been added, or tags enabled.
    const latest = this.#latest.get(agentId);
    if (
      latest !== undefined &&
      (latest !== declaration || !isDeepStrictEqual(this.#acceptedNodes(latest), nodes))
    )
      await this.#commit(agentId);
  }

  #acceptedNodes({ agent, nodes, isPartial, known }: Declaration): readonly DeclaredNode[] {
    const { state } = this.#options.replica;
    const kept = (isPartial === true ? declaredNodes(state, agent.id) : [])
      .filter((node) => !known.has(nodeKey(node)) && node.leavesAtMs === undefined)
      .map(({ cluster, addr, attributes, secretValues, tags, isStopped }) => ({
        cluster,
        addr,
        attributes,
        ...tagsField(tags),
        ...(isStopped && { isStopped }),
        ...secretValuesField(secretValues),
      }));
    const accepted = [...nodes, ...kept]
      .filter((node) => obstacleTo(state, agent, node) === null)
      .map(({ secretValues, ...node }) => ({
        ...node,
        ...(allows(state, "secretVariables") && secretValuesField(secretValues)),
      }));
    if (allows(state, "stoppedContainers")) return accepted;
    // An older coordinator would not store these fields. The nodes get them when the feature level rises.
    const older = accepted.map(({ isStopped: _isStopped, ...node }) => node);
    return allows(state, "tags") ? older : older.map(({ tags: _tags, ...node }) => node);
  }

  /** On the leader, logs the agent's waiting nodes if they or their obstacles changed. Returns whether they did. */
  #logWaitingIfChanged(agentId: string): boolean {
    const { log, logger, replica } = this.#options;
    const agent = this.#latest.get(agentId)?.agent ?? { id: agentId };
    const waiting = this.waitingOf(agentId);
    const summary = waiting.map((node) => `${nodeKey(node)} ${node.obstacle}`).join(", ");
    if (!log.leadership().isLeader || summary === (this.#loggedWaiting.get(agentId) ?? "")) return false;
    if (summary === "") this.#loggedWaiting.delete(agentId);
    else this.#loggedWaiting.set(agentId, summary);
    for (const [obstacle, nodes] of groupBy(waiting, (node) => node.obstacle))
      logger.warn("agent.nodes_wait", {
        agent: agentId,
        ...describeObstacle(replica.state, obstacle, agent, nodes),
      });
    return true;
  }
}

function namesIn(list: unknown): readonly string[] {
  return Array.isArray(list) ? list.filter((each): each is string => typeof each === "string") : [];
}

function isCommitted(state: StateView, agentId: string, nodes: readonly DeclaredNode[]): boolean {
  const summary = (each: DeclaredNode): readonly unknown[] => [
    each.cluster,
    each.addr,
    each.attributes,
    each.tags,
    each.isStopped,
    each.secretValues,
  ];
  const committed = declaredNodes(state, agentId)
    .filter(({ leavesAtMs }) => leavesAtMs === undefined)
    .map(summary);
  const declared = nodes
    // A node defined in the file or through the API takes precedence over a declared one.
    .filter((node) => isDeclarable(state.nodes.get(nodeKey(node))))
    .map((node) => summary({ ...node, attributes: splitAttributes(node.attributes, "").attributes }));
  const sort = (list: readonly (readonly unknown[])[]): readonly string[] =>
    list.map((item) => JSON.stringify(item)).sort();
  return isDeepStrictEqual(sort(committed), sort(declared));
}
