import type { Clock } from "../../../../common/async/clock.js";
import { messageOf } from "../../../../common/errors.js";
import type { Logger } from "../../../../common/logging/logger.js";
import type { NodeKey, NodeRef } from "../../../../common/model/node.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import { pendingSwitchovers } from "../../../../coordinator/state/state.js";
import type { StateView } from "../../../../coordinator/state/model.js";

export type DrainedPrimariesOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Switches over from this primary to another node. Rejects with the reason if that is not possible. */
  readonly switchOverFrom: (node: NodeRef, by: string) => Promise<unknown>;
};

/** Switches over the primaries of drained hosts. The state lists those that remain, so a new leader continues. */
export class DrainedPrimaries {
  readonly #options: DrainedPrimariesOptions;
  readonly #unsubscribe: readonly (() => void)[];
  readonly #inProgress = new Set<NodeKey>();
  readonly #closed = new AbortController();

  constructor(options: DrainedPrimariesOptions) {
    const { log, replica } = options;
    this.#options = options;
    this.#unsubscribe = [
      log.onLeadership(() => this.#reconcile()),
      replica.onApplied(({ command }) => {
        if (command?.type === "drainAgent") this.#reconcile();
      }),
    ];
    this.#reconcile();
  }

  close(): void {
    this.#closed.abort();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
  }

  #reconcile(): void {
    const { replica, log, logger } = this.#options;
    if (!log.leadership().isLeader) return;
    for (const { id, drain } of replica.state.agents.values())
      for (const key of Object.keys(drain?.waiting ?? {})) {
        if (this.#inProgress.has(key)) continue;
        this.#inProgress.add(key);
        this.#switchOver(id, key)
          // The outcome could not be committed. The next leader retries.
          .catch((thrown: unknown) =>
            logger.warn("drain.not_noted", { agent: id, node: key, message: messageOf(thrown) }),
          )
          .finally(() => this.#inProgress.delete(key));
      }
  }

  /** Retries until it succeeds or the drain is cancelled. */
  async #switchOver(agentId: string, key: NodeKey): Promise<void> {
    const { replica, log, clock, logger, switchOverFrom } = this.#options;
    const { signal } = this.#closed;
    for (;;) {
      const drain = replica.state.agents.get(agentId)?.drain;
      const recordedProblem = drain?.waiting[key];
      if (recordedProblem === undefined || signal.aborted || !log.leadership().isLeader) return;
      const node = refOf(key);
      const exists = replica.state.nodes.has(key);
      const problem = exists
        ? await switchOverFrom(node, `drain of agent ${agentId}`).then(() => "", messageOf)
        : "";
      if (!log.leadership().isLeader) return;
      if (problem === "" || problem !== recordedProblem) {
        if (problem !== "") logger.warn("drain.held_up", { agent: agentId, node: key, message: problem });
        await replica.propose({ type: "noteHandOver", agentId, node, problem }, "leader");
      }
      if (problem === "") return;
      await clock.sleep(TIMING.restartMs, signal);
    }
  }
}

function refOf(key: NodeKey): NodeRef {
  const at = key.indexOf("/");
  return { cluster: key.slice(0, at), addr: key.slice(at + 1) };
}

/** Whether an operator has taken a node out of service, or is draining its host. */
export function isOutOfService(state: Pick<StateView, "nodes" | "agents">, key: NodeKey): boolean {
  return state.nodes.get(key)?.overlay !== null || pendingSwitchovers(state).includes(key);
}
