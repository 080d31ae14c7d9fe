/** Consequences and safeguards that the dialogs of several node actions share. */
import { counted } from "../../../common/text/plural.js";
import type { NodeJson } from "../live/model.js";
import { nodesOf } from "../live/store.js";

/** How many nodes stay in rotation without this one. If that is a minority, the user must type the cluster name. */
export function RemainingCapacity({
  node: { cluster, addr, routedRole, reads },
}: {
  readonly node: NodeJson;
}) {
  const members = nodesOf(cluster).map(({ value }) => value);
  const active = members.filter((each) => each.active);
  const remaining = active.filter((each) => each.addr !== addr).length;
  const share = `${remaining} of ${counted(members.length, "node")} of ${cluster}`;
  if (remaining === active.length) {
    const traffic =
      routedRole === "" || reads === "none"
        ? "The node is already out of rotation."
        : `The node is out of rotation, but serves clients that ask for a ${routedRole}.`;
    return (
      <p>
        {traffic} In rotation: {share}.
      </p>
    );
  }
  return (
    <>
      <p>
        This leaves <b>{share}</b> in rotation.
      </p>
      {remaining * 2 < members.length && <ClusterNameField cluster={cluster} />}
    </>
  );
}

/** The form cannot be submitted until the user has typed the cluster name. */
export function ClusterNameField({ cluster }: { readonly cluster: string }) {
  return (
    <label>
      Type the cluster name to confirm
      <input required pattern={cluster.replaceAll(/[^\w-]/g, "\\$&")} title={cluster} autocomplete="off" />
    </label>
  );
}
