/** The buttons for an operator's actions on a node. A user without the operator role sees none of them. */
import type { NodeJson } from "../live/model.js";
import { clusterOf, hasRole } from "../live/store.js";
import { CheckDialog } from "./check-node.js";
import { DialogButton } from "./dialogs.js";
import { EnableDialog, OverrideDialog } from "./override-node.js";
import { PromoteDialog, ResyncDialog } from "./redis-roles.js";
import { RemoveDialog } from "./remove-node.js";

/** All actions that apply to a node. */
export function NodeActions({ node }: { readonly node: NodeJson }) {
  if (!hasRole("operator", node.cluster)) return null;
  const canResync = canChangeRole(node) && (node.role === "primary" || node.roleNote !== "");
  return (
    <div class="tools">
      <DialogButton label="Check now" dialog={<CheckDialog node={node} />} />
      <DrainOrEnable node={node} />
      {node.overlay === "" && (
        <>
          <DialogButton label="Maintenance" dialog={<OverrideDialog node={node} intent="maintenance" />} />
          <DialogButton label="Disable" dialog={<OverrideDialog node={node} intent="disable" />} />
          <DialogButton label="Spare" dialog={<OverrideDialog node={node} intent="spare" />} />
        </>
      )}
      {canChangeRole(node) && <DialogButton label="Promote" dialog={<PromoteDialog node={node} />} />}
      {canResync && <DialogButton label="Resync" dialog={<ResyncDialog node={node} />} />}
      <DialogButton label="Remove" dialog={<RemoveDialog node={node} />} />
    </div>
  );
}

/** The most common actions, for a row of a table. */
export function NodeRowActions({ node }: { readonly node: NodeJson }) {
  // A node that is down gets no traffic, so its row has no Drain button.
  if (!hasRole("operator", node.cluster) || (node.state === "down" && node.overlay === "")) return null;
  return (
    <>
      <DrainOrEnable node={node} />
      {canChangeRole(node) && <DialogButton label="Promote" dialog={<PromoteDialog node={node} />} />}
    </>
  );
}

function DrainOrEnable({ node }: { readonly node: NodeJson }) {
  if (node.overlay !== "") return <DialogButton label="Enable" dialog={<EnableDialog node={node} />} />;
  return <DialogButton label="Drain" dialog={<OverrideDialog node={node} intent="drain" />} />;
}

/** Whether the coordinators manage the node's Redis role, and it is running and not the working primary. */
function canChangeRole({ cluster, addr, state, role }: NodeJson): boolean {
  const { failover = "", primary = "" } = clusterOf(cluster) ?? {};
  return (
    (failover === "auto" || failover === "manual") &&
    state !== "down" &&
    (addr !== primary || role !== "primary")
  );
}
