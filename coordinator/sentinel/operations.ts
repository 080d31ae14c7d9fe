import { create } from "@bufbuild/protobuf";

import type { Caller } from "../../common/auth/roles.js";
import { ClusterduckError } from "../../common/errors.js";
import type { BoundService, ServiceHandlers } from "../../common/grpc/service.js";
import { parseAddress } from "../../common/model/address.js";
import type { NodeRef } from "../../common/model/node.js";
import { PromoteNodeRequestSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Operations } from "../../sentinel/changes.js";
import { failoverUnderWay } from "../state/failover/failovers.js";
import type { StateView } from "../state/model.js";
import { clusterNodes, heldStateOf, listed } from "../state/state.js";

type Promote = Pick<ServiceHandlers<typeof ControlService>, "promoteNode">["promoteNode"];

const CALLER = "client of Redis Sentinel";

/** What Sentinel's operators ask for, done as `duckctl` has it done: by the leader, and noted in the audit trail. */
export function operationsOf({
  state,
  control,
  audit,
  look,
}: {
  readonly state: StateView;
  /** As it is offered to callers. */
  readonly control: BoundService;
  /** Adds a record to the audit log. */
  readonly audit: (caller: Pick<Caller, "name" | "from">, what: string, why: string) => void;
  readonly look: (nodes: readonly NodeRef[]) => void;
}): Operations {
  const promote = control.handlers["promoteNode"] as Promote;
  return {
    failOver: async (cluster, candidates, from) => {
      if (failoverUnderWay(state, cluster) !== undefined) return "inProgress";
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
          // Another replica may have what this one lacks.
          if (!(thrown instanceof ClusterduckError && thrown.code === "CONFLICT")) throw thrown;
        }
      }
      return "noReplica";
    },
    lookAgain: (clusters, from) => {
      if (clusters.length === 0) return;
      audit({ name: CALLER, from }, `check the nodes of ${listed(clusters)}`, "SENTINEL RESET");
      look(clusters.flatMap((cluster) => clusterNodes(state, cluster)));
    },
  };
}
