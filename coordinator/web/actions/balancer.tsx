import { counted } from "../../../common/text/plural.js";
import { duckctlCommand } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";
import type { BalancerJson } from "../live/model.js";
import { hasRole } from "../live/store.js";
import { Confirm } from "./confirm.js";
import { DialogButton } from "./dialogs.js";

type Props = { readonly balancer: BalancerJson; readonly connections: number };

/** The actions that are possible for a load balancer. Renders nothing if the user may not run them. */
export function BalancerButtons(props: Props) {
  if (!hasRole("operator")) return null;
  const { rollout, wantedGeneration } = props.balancer;
  const rollBackButton = (isUndone: boolean) =>
    rollout !== null && (
      <DialogButton
        label={isUndone ? "Undo rollback" : "Roll back"}
        dialog={<RollBackDialog {...props} revision={rollout.revision} isUndone={isUndone} />}
      />
    );
  const isRolledBack = rollout?.phase === "rolledBack";
  return (
    <>
      {wantedGeneration !== "" && <DialogButton label="Reload" dialog={<ReloadDialog {...props} />} />}
      {!isRolledBack && rollBackButton(false)}
      {(isRolledBack || (rollout?.rolledBackProxies.length ?? 0) > 0) && rollBackButton(true)}
    </>
  );
}

function ReloadDialog(props: Props) {
  const { name, proxies } = props.balancer;
  const run = async (): Promise<string> => {
    await apiSend(`balancers/${name}/reload`, {});
    return `Load balancer ${name} is reloading.`;
  };
  return (
    <Confirm
      title={`Reload ${name}`}
      verb="Reload"
      command={duckctlCommand("balancers reload", [name])}
      run={run}
    >
      <p>
        The configuration is applied again to {counted(proxies.length, "proxy", "proxies")} at the same time,
        even if nothing has changed.
      </p>
      <ReloadEffect {...props} />
    </Confirm>
  );
}

function RollBackDialog(props: Props & { readonly revision: number; readonly isUndone: boolean }) {
  const { balancer, revision, isUndone } = props;
  const { name } = balancer;
  const run = async (): Promise<string> => {
    const done = await apiSend<{ revision: number }>(`balancers/${name}/rollback`, { isUndone });
    return isUndone
      ? `Load balancer ${name} is applying the settings of revision ${done.revision}.`
      : `Load balancer ${name} is rolling back to the settings from before revision ${done.revision}.`;
  };
  return (
    <Confirm
      title={isUndone ? `Undo the rollback of ${name}` : `Roll back ${name}`}
      verb={isUndone ? "Undo rollback" : "Roll back"}
      command={duckctlCommand("balancers rollback", [name], { undo: isUndone })}
      run={run}
      isDangerous
    >
      <p>
        {isUndone
          ? `All proxies get the settings of revision ${revision} at the same time, without a canary. If the settings fail, they are not rolled back automatically.`
          : `All proxies return to the settings from before revision ${revision}, and still receive node changes. The stored configuration does not change. The rollback lasts until you undo it or change the settings.`}
      </p>
      <ReloadEffect {...props} />
    </Confirm>
  );
}

function ReloadEffect({ balancer: { type, deliver }, connections }: Props) {
  if (deliver === "ads") return <p>Envoy does not restart, and is sent only what it has not accepted yet.</p>;
  if (type === "template" || type === "envoy")
    return <p>The effect on open connections depends on how the proxy is reloaded.</p>;
  return (
    <p>
      A reload starts new workers. The old workers finish their open connections
      {connections > 0 && ` (${connections} now)`}, and close those that outlast the drain timeout.
    </p>
  );
}
