import { ClusterduckError } from "../../../common/errors.js";
import type { RolloutStep } from "../../state/proxies/rollouts.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireBalancer } from "../rpc/lookup.js";
import { requesterOf, oncePerRequest, proposeFor } from "../rpc/propose.js";

/** Rolls back a load balancer's last settings change. `isUndone` cancels a rollback, without a canary phase. */
export function rollBackMethod(context: ControlContext): ControlHandlers["rollBackBalancer"] {
  const { replica } = context;
  return async (request, call) => {
    const { name, isUndone } = request;
    const requester = requesterOf(request, call);
    await replica.readBarrier();
    return oncePerRequest(
      replica,
      { ...requester, type: "moveRollout" },
      async () => {
        requireBalancer(replica.state, name);
        const rollout = replica.state.rollouts.get(name);
        if (rollout === undefined) {
          const message = `Cannot roll back load balancer "${name}": its settings have not changed since its type, mode and clusters were set`;
          throw new ClusterduckError("CONFLICT", message, { hint: "duckctl events --type config" });
        }
        const { revision } = rollout;
        const step: RolloutStep = isUndone
          ? { kind: "settled" }
          : { kind: "returned", proxy: null, reason: "" };
        const index = await proposeFor(context, requester, {
          type: "moveRollout",
          balancer: name,
          revision,
          step,
        });
        return { revision: BigInt(revision), index: BigInt(index) };
      },
      ({ index }) => ({
        revision: BigInt(replica.state.rollouts.get(name)?.revision ?? 0),
        index: BigInt(index),
      }),
    );
  };
}
