import { useMemo, useState } from "preact/hooks";

import { impactText } from "../../../common/display/balancer-text.js";
import { Badge, capitalized, Warnings } from "../components/badge.js";
import { duckctlCommand } from "../components/cli-command.js";
import { Diff } from "../components/code.js";
import { apiSend } from "../live/api.js";
import type { ConfigPlanJson } from "../live/model.js";
import { hasRole } from "../live/store.js";
import { changeLines } from "../text/diff-lines.js";
import { Confirm, ReasonField, PendingOrRefused, useDryRun } from "./confirm.js";
import { DialogButton } from "./dialogs.js";

type Props = { readonly revision: number };

/** Renders nothing unless the user is an admin. */
export function RevertButton({ revision }: Props) {
  if (!hasRole("admin")) return null;
  const dialog = <RevertDialog revision={revision} />;
  return <DialogButton label="Revert" aria-label={`Revert to revision ${revision}`} dialog={dialog} />;
}

function RevertDialog({ revision }: Props) {
  const path = `config/history/${revision}/revert`;
  const dryRun = useDryRun<ConfigPlanJson>(path, {});
  const { plan = null } = dryRun;
  const [reason, setReason] = useState("");
  // The plan is valid only for the revision from which it was computed.
  const ifRevision = plan?.revision;
  const run = async (): Promise<string> => {
    const applied = await apiSend<ConfigPlanJson>(path, { ifRevision, reason });
    return `Reverted to revision ${revision}. The new revision is ${applied.revision}.`;
  };
  return (
    <Confirm
      title={`Revert to revision ${revision}`}
      verb="Revert"
      command={duckctlCommand("config revert", [String(revision)], { "if-revision": ifRevision, reason })}
      run={run}
      isDangerous
      isBlocked={plan === null || plan.changes.length === 0}
    >
      <PendingOrRefused dryRun={dryRun} />
      {plan !== null && <Consequences plan={plan} />}
      <ReasonField onChange={setReason} />
    </Confirm>
  );
}

function Consequences({
  plan: { changes, effects, losses, risks, balancers, warnings },
}: {
  readonly plan: ConfigPlanJson;
}) {
  const lines = useMemo(() => changeLines(changes), [changes]);
  const removals = [...losses, ...risks];
  if (changes.length === 0) return <p>This revision has the same settings as the current one.</p>;
  return (
    <>
      <p>These changes are applied as a new revision:</p>
      <Diff label="Changes of the revert" lines={lines} />
      {removals.length > 0 && (
        <p>
          <Badge tone="down">Removal</Badge> This removes {removals.join(", ")}.
        </p>
      )}
      {effects.map((effect) => (
        <p key={effect}>{capitalized(effect)}.</p>
      ))}
      {balancers.map((change) => (
        <p key={change.name}>{capitalized(impactText(change))}.</p>
      ))}
      <Warnings warnings={warnings} />
    </>
  );
}
