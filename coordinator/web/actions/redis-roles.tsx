/** Dialogs that change a Redis node's role. Each starts with a dry run, to show what would happen. */
import { useState } from "preact/hooks";

import { formatBytes } from "../../../common/text/format-bytes.js";
import { counted } from "../../../common/text/plural.js";
import type { ResyncNodeResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { DangerBanner } from "../components/card.js";
import type { FailoverJson, NodeJson, Json } from "../live/model.js";
import { clusterOf } from "../live/store.js";
import { Confirm, PendingOrRefused, useDryRun, Checkbox } from "./confirm.js";
import type { DryRun } from "./confirm.js";
import { ClusterNameField } from "./node-fields.js";
import { nodeActionPath, nodeCommandLine, sendNodeAction } from "./node-request.js";

/** Runs again if the primary changes while the dialog is open. */
function useNodeDryRun<Plan>(node: NodeJson, verb: string, body: object | null): DryRun<Plan> {
  return useDryRun(nodeActionPath(node, verb), body, [node, clusterOf(node.cluster)?.primary]);
}

export function PromoteDialog({ node }: { readonly node: NodeJson }) {
  const { cluster, addr } = node;
  const dryRun = useNodeDryRun<FailoverJson | null>(node, "promote", {});
  const { plan, refusal } = dryRun;
  const isRefused = refusal !== undefined;
  // Force is offered only if it would overcome the refusal.
  const forcedRun = useNodeDryRun<FailoverJson | null>(
    node,
    "promote",
    isRefused ? { isForced: true } : null,
  );
  const forcedPlan = isRefused ? (forcedRun.plan ?? null) : null;
  // Consent holds only for the plan that the user saw.
  const [agreedPlan, setAgreedPlan] = useState<FailoverJson | null>(null);
  const isForced = forcedPlan !== null && agreedPlan === forcedPlan;
  const run = async (): Promise<string> => {
    const failover = await sendNodeAction<FailoverJson | null>(node, "promote", { isForced });
    return failover?.text ?? `${addr} is already the primary of ${cluster}.`;
  };
  return (
    <Confirm
      title={`Promote ${addr}`}
      verb={isForced ? "Force promotion" : "Promote"}
      command={nodeCommandLine(node, "nodes promote", { force: isForced })}
      run={run}
      isDangerous={isForced || plan?.from === ""}
      isBlocked={plan == null && !isForced}
    >
      <PendingOrRefused dryRun={dryRun} />
      {plan !== undefined && <p>{promotionText(node, plan)}</p>}
      {node.overlay !== "" && (
        <DangerBanner>
          This node has the override {node.overlay}. Clients are not routed to it until it is enabled.
        </DangerBanner>
      )}
      {forcedPlan !== null && (
        <>
          <DangerBanner>
            <b>A forced promotion can lose data.</b> {lossText(forcedPlan)} If the old primary is still
            running, stop it first, or the cluster may have two primaries.
          </DangerBanner>
          <Checkbox
            label="Force the promotion"
            checked={isForced}
            onChange={(isOn) => setAgreedPlan(isOn ? forcedPlan : null)}
          />
        </>
      )}
      {isForced && <ClusterNameField cluster={cluster} />}
    </Confirm>
  );
}

function promotionText({ cluster, addr }: NodeJson, plan: FailoverJson | null): string {
  if (plan === null) return `${addr} is already the primary of ${cluster}.`;
  return plan.from === ""
    ? `${addr} becomes the primary of ${cluster} as soon as the old primary is fenced. ${lossText(plan)}`
    : `${addr} replaces ${plan.from} as the primary of ${cluster}. Writes pause until it has caught up, for at most one second. No write is lost.`;
}

function lossText({ to, lostBytes }: FailoverJson): string {
  return (lostBytes ?? 0) > 0
    ? `At least ${formatBytes(lostBytes ?? 0)} of writes will be lost.`
    : `Writes that ${to} has not received will be lost.`;
}

export function ResyncDialog({ node }: { readonly node: NodeJson }) {
  const { cluster, addr } = node;
  const dryRun = useNodeDryRun<Json<ResyncNodeResponse>>(node, "resync", {});
  const { plan = null } = dryRun;
  const run = async (): Promise<string> => {
    const { primary } = await sendNodeAction<Json<ResyncNodeResponse>>(node, "resync");
    return `${addr} replicates from ${primary}.`;
  };
  return (
    <Confirm
      title={`Resync ${addr}`}
      verb="Discard data and resync"
      command={nodeCommandLine(node, "nodes resync")}
      run={run}
      isDangerous
      isBlocked={plan?.isUnchanged !== false}
    >
      <PendingOrRefused dryRun={dryRun} />
      {plan?.isUnchanged === true && (
        <p>
          {addr} already replicates from {plan.primary}.
        </p>
      )}
      {plan?.isUnchanged === false && (
        <>
          <p>
            This replaces the <b>{counted(plan.keys, "key")}</b> of {addr} with the data of {plan.primary}. No
            backup is made.
          </p>
          <ClusterNameField cluster={cluster} />
        </>
      )}
    </Confirm>
  );
}
