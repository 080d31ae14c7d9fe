import { ClusterduckError } from "../../../common/errors.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { nodeKey } from "../../../common/model/node.js";
import { optionalBigInt } from "../../../common/wire/values.js";
import type { Replica } from "../../../coordinator/replica/replica.js";
import type { FailoverRecord } from "../../../coordinator/state/failover/model.js";
import { clusterNodes } from "../../../coordinator/state/state.js";
import { scopedContext } from "../../../coordinator/api/access/scoped-context.js";
import type { ControlContext, ControlHandlers } from "../../../coordinator/api/context.js";
import { requireFeature } from "../../../coordinator/api/rpc/feature-gate.js";
import {
  clusterFilter,
  readNodeRef,
  requireNode,
  requireCluster,
} from "../../../coordinator/api/rpc/lookup.js";
import { requesterOf, oncePerRequest } from "../../../coordinator/api/rpc/propose.js";
import { failoverHistory, failoverView } from "../../../coordinator/api/views/failover.js";

type FailoverMethods = ControlHandlers<"promoteNode" | "resyncNode" | "listFailovers" | "checkFailover">;

/** The control methods that promote or resync a Redis node, list failovers, and check whether one would work. */
export function failoverMethods(context: ControlContext): FailoverMethods {
  const { replica, failovers } = context;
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

    listFailovers: async (request) => {
      const matchesCluster = clusterFilter(replica.state, request.cluster);
      return { failovers: failoverHistory(context, matchesCluster) };
    },

    checkFailover: async (request, { who }) => {
      await replica.readBarrier();
      const cluster = requireCluster(scopedContext(who, context).replica.state, request.cluster);
      const { primary, wouldPromote, items } = await context.readiness.check(cluster);
      return {
        cluster: cluster.name,
        mode: cluster.failover ?? "manual",
        isReady: items.every(({ result }) => result !== "failed"),
        primary: primary ?? "",
        wouldPromote: wouldPromote ?? "",
        guardedNodes: guardedNodes(context, cluster.name),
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

/** An agent that fences nothing sends no lease requests. Its other messages distinguish it from a partitioned agent. */
function guardedNodes({ fleet, replica }: ControlContext, cluster: string): string[] {
  const guarded = new Set(
    fleet
      .sessions()
      .filter(
        ({ lastHeartbeatMs, guardsReportedMs = 0 }) => lastHeartbeatMs - guardsReportedMs < TIMING.leaseMinMs,
      )
      .flatMap(({ guards }) => guards ?? []),
  );
  return clusterNodes(replica.state, cluster).flatMap((node) =>
    guarded.has(nodeKey(node)) ? node.addr : [],
  );
}
