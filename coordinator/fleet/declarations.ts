import { isDeepStrictEqual } from "node:util";

import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import type { DeclaredNode } from "./agent-hello.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../replica/replica.js";
import type { EventRecord, StateView } from "../state/model.js";
import { adviceOn, obstacleTo } from "./may-declare.js";
import type { Declarer, Obstacle } from "./may-declare.js";
import { readWish } from "../state/nodes/nodes.js";
import { declaredNodes } from "../state/state.js";

export type DeclarationsOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
};

const RETRY_MS = 2_000;

/** An agent's newest word. */
type Wanted = { readonly agent: Declarer; readonly nodes: readonly DeclaredNode[] };

/** What is declared and not taken, and why. */
type WaitingNode = DeclaredNode & { readonly obstacle: Obstacle };

/** Commits the nodes that agents declare when they differ from what is committed, while this coordinator leads. */
export class Declarations {
  readonly #options: DeclarationsOptions;
  readonly #wanted = new Map<string, Wanted>();
  readonly #underWay = new Set<string>();
  /** What each agent was last said to wait for: once is enough. */
  readonly #toldWaiting = new Map<string, string>();
  readonly #unsubscribe: () => void;
  #isClosed = false;

  constructor(options: DeclarationsOptions) {
    this.#options = options;
    this.#unsubscribe = options.replica.onApplied(({ command, result, events }) => {
      if (!result.isAccepted) return;
      if (command?.type === "removeAgent") this.#wanted.delete(command.agentId);
      if (command?.type === "applyConfig") this.#onConfig(events);
      // What one agent had declared may be another one's now.
      if (
        command?.type === "declareNodes" ||
        command?.type === "agentLost" ||
        command?.type === "removeAgent"
      )
        for (const agentId of this.#toldWaiting.keys())
          if (this.#tellWaiting(agentId)) void this.#commit(agentId);
    });
  }

  /** The agent's newest word. */
  declare(agent: Declarer, nodes: readonly DeclaredNode[]): void {
    this.#wanted.set(agent.id, { agent, nodes });
    void this.#commit(agent.id);
  }

  /** Looks at everything again: this coordinator leads now. */
  review(): void {
    for (const agentId of this.#wanted.keys()) void this.#commit(agentId);
  }

  /** What an agent declares and is not taken: it appears as soon as nothing is in its way. */
  waitingOf(agentId: string): readonly WaitingNode[] {
    const wanted = this.#wanted.get(agentId);
    return (wanted?.nodes ?? []).flatMap((node) => {
      const obstacle =
        wanted === undefined ? null : obstacleTo(this.#options.replica.state, wanted.agent, node);
      return obstacle === null ? [] : [{ ...node, obstacle }];
    });
  }

  close(): void {
    this.#unsubscribe();
    this.#isClosed = true;
  }

  /**
   * Clusters may have come, and lines of the file gone that stood above what an agent declares. A node that an
   * operator removed is neither: it stays away.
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
    for (const [agentId, { nodes }] of this.#wanted) {
      const isOtherwise = this.#tellWaiting(agentId);
      if (isOtherwise || nodes.some((node) => added.has(node.cluster) || removed.has(nodeKey(node))))
        void this.#commit(agentId);
    }
  }

  async #commit(agentId: string): Promise<void> {
    const { replica, log, clock, logger } = this.#options;
    const wanted = this.#wanted.get(agentId);
    if (wanted === undefined || this.#isClosed || this.#underWay.has(agentId) || !log.leadership().isLeader)
      return;
    this.#tellWaiting(agentId);
    const nodes = this.#placed(wanted);
    if (isCommitted(replica.state, agentId, nodes)) return;
    this.#underWay.add(agentId);
    try {
      const { result } = await replica.propose({ type: "declareNodes", agentId, nodes }, `agent:${agentId}`);
      if (!result.isAccepted) logger.warn("agent.nodes_refused", { agent: agentId, error: result.message });
    } catch (thrown) {
      logger.warn("agent.nodes_not_committed", { agent: agentId, error: messageOf(thrown) });
      clock.after(RETRY_MS, () => void this.#commit(agentId));
    } finally {
      this.#underWay.delete(agentId);
    }
    // The agent may have said something else meanwhile, or its cluster have come.
    const now = this.#wanted.get(agentId);
    if (now !== undefined && (now !== wanted || this.#placed(now).length !== nodes.length))
      await this.#commit(agentId);
  }

  /** Those that nothing is in the way of. */
  #placed({ agent, nodes }: Wanted): readonly DeclaredNode[] {
    return nodes.filter((node) => obstacleTo(this.#options.replica.state, agent, node) === null);
  }

  /** Whether others wait than when it was last told, or for other reasons. */
  #tellWaiting(agentId: string): boolean {
    const { log, logger } = this.#options;
    const waiting = this.waitingOf(agentId);
    const words = waiting.map((node) => `${nodeKey(node)} ${node.obstacle}`).join(", ");
    if (!log.leadership().isLeader || words === (this.#toldWaiting.get(agentId) ?? "")) return false;
    if (words === "") this.#toldWaiting.delete(agentId);
    else this.#toldWaiting.set(agentId, words);
    for (const [obstacle, nodes] of byObstacle(waiting))
      logger.warn("agent.nodes_wait", { agent: agentId, ...adviceOn(obstacle, agentId, nodes) });
    return true;
  }
}

/** One reason, one line for people. */
export function byObstacle(waiting: readonly WaitingNode[]): ReadonlyMap<Obstacle, readonly NodeRef[]> {
  const groups = new Map<Obstacle, NodeRef[]>();
  for (const { obstacle, cluster, addr } of waiting) {
    const nodes = groups.get(obstacle) ?? [];
    groups.set(obstacle, nodes);
    nodes.push({ cluster, addr });
  }
  return groups;
}

function namesIn(list: unknown): readonly string[] {
  return Array.isArray(list) ? list.filter((each): each is string => typeof each === "string") : [];
}

function isCommitted(state: StateView, agentId: string, nodes: readonly DeclaredNode[]): boolean {
  const words = (each: DeclaredNode): readonly unknown[] => [each.cluster, each.addr, each.attributes];
  const committed = declaredNodes(state, agentId).map(words);
  const declared = nodes
    // What the file or the API says of a node stands above it.
    .filter((node) => (state.nodes.get(nodeKey(node))?.source ?? "agent") === "agent")
    .map((node) => words({ ...node, attributes: readWish(node.attributes, "").attributes }));
  const sort = (list: readonly (readonly unknown[])[]): readonly string[] =>
    list.map((item) => JSON.stringify(item)).sort();
  return isDeepStrictEqual(sort(committed), sort(declared));
}
