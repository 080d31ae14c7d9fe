import { ClusterduckError } from "../../../common/errors.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import type { Replica } from "../../replica/replica.js";
import type { FailoverRecord } from "../../state/model.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { knownToAll } from "../rpc/feature-gate.js";
import { clusterFilter, readNodeRef, requireNode } from "../rpc/lookup.js";
import { askerOf, once } from "../rpc/propose.js";
import { upToDate } from "../rpc/read-barrier.js";
import { failoverView } from "../views/failover.js";

type FailoverMethods = ControlHandlers<"promoteNode" | "resyncNode" | "listFailovers">;

export function failoverMethods(context: ControlContext): FailoverMethods {
  const { replica, failovers } = context;
  return {
    promoteNode: async (request, call) => {
      const asker = askerOf(request, call);
      const node = readNodeRef(request.node);
      await replica.readBarrier();
      if (request.isDryRun) {
        requireNode(replica.state, node);
        const change = await failovers.preview(node, request.isForced);
        if (change === null) return {};
        const { lostBytes, from, ...rest } = change;
        return {
          failover: {
            ...rest,
            from: from ?? "",
            ...(lostBytes === undefined ? {} : { lostBytes: BigInt(lostBytes) }),
          },
        };
      }
      let refusal: Error | null = null;
      return once(
        replica,
        { ...asker, type: "beginFailover" },
        async () => {
          requireNode(replica.state, node);
          await knownToAll(context, "failovers", "failovers");
          const record = await failovers.promote(node, asker, request.isForced).catch((thrown: unknown) => {
            if (thrown instanceof Error) refusal = thrown;
            throw thrown;
          });
          return record === null ? {} : { failover: failoverView(record, context) };
        },
        async ({ index }) => {
          // Another coordinator may be ending what the one before had begun.
          const record = await ended(replica, String(index), call.signal);
          // It began, and came to nothing.
          if (record?.end?.isDone === false)
            throw (
              refusal ??
              new ClusterduckError("CONFLICT", `The primary was not changed: ${record.end.note}`, {
                hint: "Try again",
              })
            );
          return record === undefined ? {} : { failover: failoverView(record, context) };
        },
      );
    },

    resyncNode: async (request, call) => {
      const node = readNodeRef(request.node);
      await replica.readBarrier();
      requireNode(replica.state, node);
      const { keys, ...result } = await failovers.resync(
        node,
        askerOf({ requestId: "" }, call),
        request.isDryRun,
      );
      return { ...result, keys: BigInt(keys) };
    },

    listFailovers: async (request) => {
      await upToDate(replica, request);
      const isWanted = clusterFilter(replica.state, request.cluster);
      const wanted = [...replica.state.failovers.values()].filter(({ cluster }) => isWanted(cluster));
      return { failovers: wanted.reverse().map((record) => failoverView(record, context)) };
    },
  };
}

/** Resolves with a change of a primary that is over, or undefined: it is not known any more. @throws why `signal` aborted. */
async function ended(
  replica: Pick<Replica, "state" | "onApplied">,
  id: string,
  signal: AbortSignal,
): Promise<FailoverRecord | undefined> {
  const news = new Wakeup();
  const unsubscribe = replica.onApplied(() => news.wake());
  try {
    for (;;) {
      const record = replica.state.failovers.get(id);
      if (record?.end !== null) return record;
      await news.wait(signal);
      signal.throwIfAborted();
    }
  } finally {
    unsubscribe();
  }
}
