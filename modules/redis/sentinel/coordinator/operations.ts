import { create } from "@bufbuild/protobuf";

import type { Caller } from "../../../../common/auth/roles.js";
import { ClusterduckError } from "../../../../common/errors.js";
import type { BoundService, ServiceHandlers } from "../../../../common/grpc/service.js";
import { parseAddress } from "../../../../common/model/address.js";
import type { NodeRef } from "../../../../common/model/node.js";
import { PromoteNodeRequestSchema } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ControlService } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import type { SentinelOperations } from "../admin-commands.js";
import { failoverInProgress } from "../../../../coordinator/state/failover/failover-records.js";
import type { StateView } from "../../../../coordinator/state/model.js";
import { clusterNodes, heldStateOf, quoteList } from "../../../../coordinator/state/state.js";

type Promote = Pick<ServiceHandlers<typeof ControlService>, "promoteNode">["promoteNode"];

const CALLER = "client of Redis Sentinel";

/** Runs SENTINEL FAILOVER and RESET. As with `duckctl`, the leader fails over, and both are audited. */
export function sentinelOperations(options: {
  readonly state: StateView;
  /** The control service as API clients reach it. */
  readonly control: BoundService;
  readonly audit: (caller: Pick<Caller, "name" | "from">, action: string, reason: string) => void;
  readonly checkNow: (nodes: readonly NodeRef[]) => void;
}): SentinelOperations {
  const { state, control, audit, checkNow } = options;
  const promote = control.handlers["promoteNode"] as Promote;
  return {
    failOver: async (cluster, candidates, from) => {
      if (failoverInProgress(state, cluster) !== undefined) return "inProgress";
      const who = { role: "operator", clusters: [cluster], name: CALLER, from } as const;
      const call = {
        signal: new AbortController().signal,
        caller: `${CALLER} at ${from}`,
        identity: null,
        who,
      };
      for (const { host, port } of candidates) {
        const node = clusterNodes(state, cluster).find(({ addr }) => {
          const address = parseAddress(addr);
          return address.kind === "tcp" && address.host === host && address.port === port;
        });
        if (node?.role !== "replica" || heldStateOf(node) !== "healthy") continue;
        try {
          await promote(create(PromoteNodeRequestSchema, { node: { cluster, addr: node.addr } }), call);
          return "done";
        } catch (thrown) {
          // This replica cannot be promoted, but the next one may be.
          if (!(thrown instanceof ClusterduckError && thrown.code === "CONFLICT")) throw thrown;
        }
      }
      return "noReplica";
    },
    recheck: (clusters, from) => {
      if (clusters.length === 0) return;
      audit({ name: CALLER, from }, `check the nodes of ${quoteList(clusters)}`, "SENTINEL RESET");
      checkNow(clusters.flatMap((cluster) => clusterNodes(state, cluster)));
    },
  };
}
