import { useState } from "preact/hooks";

import type { RemoveNodeResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { DangerBanner } from "../components/card.js";
import { ApiError } from "../live/api.js";
import type { NodeJson, Json } from "../live/model.js";
import { clusterOf } from "../live/store.js";
import { pathTo } from "../route.js";
import { navigate, route } from "../router.js";
import { Confirm, Checkbox } from "./confirm.js";
import { RemainingCapacity } from "./node-fields.js";
import { nodeCommandLine, sendNodeAction } from "./node-request.js";

type Removal = Json<RemoveNodeResponse>;

/**
 * Removing a Redis primary takes a second confirmation, after the coordinator has planned the switchover. The plan
 * cannot be requested earlier, because the same request removes a node that needs no switchover.
 */
export function RemoveDialog({ node }: { readonly node: NodeJson }) {
  const { cluster, addr } = node;
  const [plan, setPlan] = useState<Removal["switchovers"][number] | undefined>(undefined);
  const [canForce, setCanForce] = useState(false);
  const [isForced, setForced] = useState(false);
  const run = async (): Promise<string | null> => {
    const { isConfirmationNeeded, switchovers } = await sendNodeAction<Removal>(node, "remove", {
      isForced,
      needsConfirmation: plan === undefined && !isForced,
    }).catch((thrown: unknown) => {
      const isConflict = thrown instanceof ApiError && thrown.status === 409;
      if (isConflict && clusterOf(cluster)?.primary === addr) setCanForce(true);
      throw thrown;
    });
    const [switchover] = switchovers;
    if (isConfirmationNeeded) {
      setPlan(switchover);
      return null;
    }
    const shown = route.value;
    if (shown.page === "node" && shown.cluster === cluster && shown.addr === addr)
      navigate(pathTo({ cluster }));
    return `${addr} was removed from ${cluster}.${switchover?.to ? ` ${switchover.to} is the primary.` : ""}`;
  };
  return (
    <Confirm
      title={`Remove ${addr}`}
      verb={plan === undefined ? "Remove" : "Switch over and remove"}
      command={nodeCommandLine(node, "nodes remove", { force: isForced })}
      run={run}
      isDangerous
    >
      <p>The node is no longer checked and leaves all load balancers. The service itself keeps running.</p>
      {plan === undefined && <RemainingCapacity node={node} />}
      {plan === undefined && clusterOf(cluster)?.primary === addr && (
        <p>
          This node is the primary.{" "}
          {clusterOf(cluster)?.failover === ""
            ? "Writes fail until another node reports the primary role."
            : "If a replica can take over, you confirm the switchover in the next step."}
        </p>
      )}
      {plan !== undefined && (
        <div class="banner degraded" role="status">
          <p>
            Nothing has changed yet. {plan.from} is the primary, so {cluster} first switches over to{" "}
            <b>{plan.to}</b>. Writes pause for at most one second.
          </p>
        </div>
      )}
      {canForce && (
        <>
          <DangerBanner>
            If the primary is removed without a switchover, writes to {cluster} may stop.
          </DangerBanner>
          <Checkbox label="Remove it anyway" checked={isForced} onChange={setForced} />
        </>
      )}
    </Confirm>
  );
}
