/** Switches over from a primary whose agent reports that it is about to stop. */
import { ClusterduckError, hasCode, messageOf } from "../../../../common/errors.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../../common/model/node.js";
import type { SwitchoverResponse } from "../../../../common/model/redis/switchover.js";
import type { FailoverManager } from "../failover-manager.js";
import type { RedisFleet } from "../redis-fleet.js";

type PlannedStopOptions = {
  readonly fleet: Pick<RedisFleet, "listen" | "localAgentOf">;
  readonly failovers: Pick<FailoverManager, "switchOverFrom">;
  /** The servers that are known to stop together with this one. */
  readonly stoppingWith: (node: NodeRef) => Promise<readonly string[]>;
  readonly isLeader: () => boolean;
};

/** Returns a function that stops serving. */
export function servePlannedStops({
  fleet,
  failovers,
  stoppingWith,
  isLeader,
}: PlannedStopOptions): () => void {
  /** One switchover per node. A request on a newer stream takes over the response. */
  const waiting = new Map<NodeKey, (response: SwitchoverResponse) => void>();
  const toResponse = (thrown: unknown): SwitchoverResponse => {
    if (!isLeader() || hasCode(thrown, "NOT_LEADER")) return { outcome: "unavailable" };
    const hint = thrown instanceof ClusterduckError ? thrown.hint : undefined;
    return { outcome: "refused", message: messageOf(thrown), hint: hint ?? "duckctl status" };
  };
  return fleet.listen({
    onSwitchoverRequest: (agentId, node, respond) => {
      if (!isLeader()) return respond({ outcome: "unavailable" });
      if (fleet.localAgentOf(node) !== agentId)
        return respond({
          outcome: "refused",
          message: `agent "${agentId}" is not its local agent`,
          hint: "duckctl agents list",
        });
      const key = nodeKey(node);
      const isRunning = waiting.has(key);
      waiting.set(key, respond);
      if (isRunning) return;
      const finish = (response: SwitchoverResponse): void => {
        waiting.get(key)?.(response);
        waiting.delete(key);
      };
      stoppingWith(node)
        .then((others) => failovers.switchOverFrom(node, `planned stop on agent ${agentId}`, others))
        .then(
          (primary) => finish({ outcome: "done", primary }),
          (thrown: unknown) => finish(toResponse(thrown)),
        );
    },
  });
}
