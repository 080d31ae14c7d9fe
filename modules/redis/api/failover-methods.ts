import { ClusterduckError } from "../../../common/errors.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import { nodeKey } from "../../../common/model/node.js";
import { optionalBigInt } from "../../../common/wire/values.js";
import type { Replica } from "../../../coordinator/replica/replica.js";
import type { FailoverRecord } from "../../../coordinator/state/failover/model.js";
import { clusterNodes } from "../../../coordinator/state/state.js";
import type { ControlContext, ControlHandlers } from "../../../coordinator/api/context.js";
import { requireFeature, requesterOf, oncePerRequest } from "../../../coordinator/api/rpc/propose.js";
import { readNodeRef, requireNode, requireVisibleCluster } from "../../../coordinator/api/rpc/arguments.js";
import { failoverView } from "../../../coordinator/api/views/failover.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import type { RedisFleet } from "../failover/redis-fleet.js";
import type { Readiness } from "../readiness/readiness.js";

type Parts = {
  readonly failovers: Pick<FailoverManager, "promote" | "preview" | "resync">;
  readonly readiness: Pick<Readiness, "check">;
  readonly fleet: Pick<RedisFleet, "guardedNodes">;
};

export type FailoverMethods = ControlHandlers<"promoteNode" | "resyncNode" | "checkFailover">;

/** The control methods that promote or resync a Redis node, and check whether a failover would work. */
export function failoverMethods(
  context: ControlContext,
  { failovers, readiness, fleet }: Parts,
): FailoverMethods {
  const { replica } = context;
  return {
    promoteNode: async (request, call) => {
      const requester = requesterOf(request, call);
      const node = readNodeRef(request.node);
      await replica.readBarrier();
      if (request.isDryRun) {
        requireNode(replica.state, node);
        const change = await failovers.preview(node, request.isForced);
        if (change === null) return {};
        const { lostBytes, from, ...rest } = change;
        return { failover: { ...rest, from: from ?? "", lostBytes: optionalBigInt(lostBytes) } };
      }
      let firstError: Error | null = null;
      return oncePerRequest(replica, requester, "beginFailover", {
        execute: async () => {
          requireNode(replica.state, node);
          await requireFeature(context, "failovers", "failovers");
          const record = await failovers
            .promote(node, requester, request.isForced)
            .catch((thrown: unknown) => {
              if (thrown instanceof Error) firstError = thrown;
              throw thrown;
            });
          return record === null ? {} : { failover: failoverView(record, context) };
        },
        replay: async ({ index }) => {
          // A retry: the new leader may still be finishing the failover that the previous one started.
          const record = await waitForFailoverEnd(replica, String(index), call.signal);
          // The failover started, but was aborted.
          if (record?.end?.isDone === false)
            throw (
              firstError ??
              new ClusterduckError("CONFLICT", `The primary was not changed: ${record.end.note}`, {
                hint: "Try again",
              })
            );
          return record === undefined ? {} : { failover: failoverView(record, context) };
        },
      });
    },

    resyncNode: async (request, call) => {
      const node = readNodeRef(request.node);
      await replica.readBarrier();
      requireNode(replica.state, node);
      const requester = requesterOf({ requestId: "" }, call);
      const { keys, ...result } = await failovers.resync(node, requester, request.isDryRun);
      return { ...result, keys: BigInt(keys) };
    },

    checkFailover: async (request, { who }) => {
      await replica.readBarrier();
      const cluster = requireVisibleCluster(who, context, request.cluster);
      const { primary, wouldPromote, items } = await readiness.check(cluster);
      const guarded = fleet.guardedNodes();
      return {
        cluster: cluster.name,
        mode: cluster.failover ?? "manual",
        isReady: items.every(({ result }) => result !== "failed"),
        primary: primary ?? "",
        wouldPromote: wouldPromote ?? "",
        guardedNodes: clusterNodes(replica.state, cluster.name).flatMap((node) =>
          guarded.has(nodeKey(node)) ? node.addr : [],
        ),
        items: items.map((item) => ({ ...item, nodes: [...item.nodes] })),
      };
    },
  };
}

/** Waits until a failover ends. Resolves to undefined if its record was deleted. Throws if `signal` aborts. */
async function waitForFailoverEnd(
  replica: Pick<Replica, "state" | "onApplied">,
  id: string,
  signal: AbortSignal,
): Promise<FailoverRecord | undefined> {
  const wakeup = new Wakeup();
  const unsubscribe = replica.onApplied(() => wakeup.wake());
  try {
    for (;;) {
      const record = replica.state.failovers.get(id);
      if (record?.end !== null) return record;
      await wakeup.wait(signal);
      signal.throwIfAborted();
    }
  } finally {
    unsubscribe();
  }
}
