/** The buttons for an operator's actions on a node. A user without the operator role sees none of them. */
import type { ComponentChildren } from "preact";

import type { NodeJson } from "../live/model.js";
import { hasRole } from "../live/permissions.js";
import { clusterOf } from "../live/store.js";
import { CheckDialog } from "./check-node.js";
import { openDialog } from "./dialogs.js";
import { EnableDialog, OverrideDialog } from "./override-node.js";
import { PromoteDialog, ResyncDialog } from "./redis-roles.js";
import { RemoveDialog } from "./remove-node.js";

type NodeAction = {
  readonly label: string;
  /** Also shown in a row of a table. */
  readonly isCommon?: true;
  readonly applies: (node: NodeJson) => boolean;
  readonly dialog: (node: NodeJson) => ComponentChildren;
};

const hasNoOverride = ({ overlay }: NodeJson): boolean => overlay === "";

const ACTIONS: readonly NodeAction[] = [
  { label: "Check now", applies: () => true, dialog: (node) => <CheckDialog node={node} /> },
  {
    label: "Drain",
    isCommon: true,
    applies: hasNoOverride,
    dialog: (node) => <OverrideDialog node={node} intent="drain" />,
  },
  {
    label: "Maintenance",
    applies: hasNoOverride,
    dialog: (node) => <OverrideDialog node={node} intent="maintenance" />,
  },
  {
    label: "Disable",
    applies: hasNoOverride,
    dialog: (node) => <OverrideDialog node={node} intent="disable" />,
  },
  { label: "Spare", applies: hasNoOverride, dialog: (node) => <OverrideDialog node={node} intent="spare" /> },
  {
    label: "Enable",
    isCommon: true,
    applies: (node) => !hasNoOverride(node),
    dialog: (node) => <EnableDialog node={node} />,
  },
  {
    label: "Promote",
    isCommon: true,
    applies: canChangeRole,
    dialog: (node) => <PromoteDialog node={node} />,
  },
  {
    label: "Resync",
    applies: (node) => canChangeRole(node) && (node.role === "primary" || node.roleNote !== ""),
    dialog: (node) => <ResyncDialog node={node} />,
  },
  { label: "Remove", applies: () => true, dialog: (node) => <RemoveDialog node={node} /> },
];

/** All actions that apply to a node. */
export function NodeActions({ node }: { readonly node: NodeJson }) {
  if (!hasRole("operator", node.cluster)) return null;
  return <div class="tools">{buttonsFor(node, ACTIONS)}</div>;
}

/** The most common actions, for a row of a table. */
export function NodeRowActions({ node }: { readonly node: NodeJson }) {
  if (!hasRole("operator", node.cluster)) return null;
  // A node that is down gets no traffic, so its row has no Drain button.
  const common = ACTIONS.filter(({ isCommon }) => isCommon && (node.state !== "down" || node.overlay !== ""));
  return <>{buttonsFor(node, common)}</>;
}

function buttonsFor(node: NodeJson, actions: readonly NodeAction[]) {
  return actions
    .filter(({ applies }) => applies(node))
    .map(({ label, dialog }) => (
      <button key={label} type="button" onClick={() => openDialog(dialog(node))}>
        {label}
      </button>
    ));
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
