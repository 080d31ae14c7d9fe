import { duckctlCommand } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";
import { Confirm } from "./confirm.js";
import { DialogButton } from "./dialogs.js";

export function TransferLeadershipButton({ to }: { readonly to: string }) {
  const run = async (): Promise<string> => {
    const { leaderId } = await apiSend<{ leaderId: string }>(
      `coordinators/${encodeURIComponent(to)}/lead`,
      {},
    );
    return leaderId === "" ? "A leader election is in progress." : `Coordinator ${leaderId} is the leader.`;
  };
  const dialog = (
    <Confirm
      title={`Transfer leadership to ${to}`}
      verb="Transfer leadership"
      command={duckctlCommand("coordinators transfer-leader", [to])}
      run={run}
    >
      <p>
        The leader brings {to} up to date and then steps down. Changes and failovers wait until {to} is
        elected. Proxies continue to serve traffic.
      </p>
    </Confirm>
  );
  return <DialogButton label="Make leader" dialog={dialog} />;
}
