/** Starts, pauses, resumes and cancels a rolling restart. */
import { useState } from "preact/hooks";

import { DEFAULT_DRAIN_TIMEOUT_MS } from "../../../common/model/restart.js";
import { commaList } from "../../../common/text/name-list.js";
import { duckctlCommand } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";
import type { RestartJson } from "../live/model.js";
import { hasRole } from "../live/store.js";
import { Confirm, ReasonField, PendingOrRefused, useDryRun } from "./confirm.js";
import { DialogButton } from "./dialogs.js";

const ORDER_SHOWN = 10;

function restartPath(cluster: string): string {
  return `clusters/${encodeURIComponent(cluster)}/restart`;
}

export function StartRestartButton({ cluster }: { readonly cluster: string }) {
  if (!hasRole("admin")) return null;
  return <DialogButton label="Rolling restart" dialog={<StartDialog cluster={cluster} />} />;
}

/** The first confirmation shows the plan, and the second starts it. */
function StartDialog({ cluster }: { readonly cluster: string }) {
  const [settings, setSettings] = useState({
    command: "",
    parallel: 1,
    drainTimeoutMs: DEFAULT_DRAIN_TIMEOUT_MS,
  });
  const [planned, setPlanned] = useState<typeof settings | null>(null);
  const [reason, setReason] = useState("");
  const isPlanned = planned === settings;
  const dryRun = useDryRun<RestartJson>(restartPath(cluster), isPlanned ? settings : null);
  const run = async (): Promise<string | null> => {
    if (!isPlanned) {
      setPlanned(settings);
      return null;
    }
    await apiSend(restartPath(cluster), { ...settings, reason });
    return `The rolling restart of ${cluster} has started.`;
  };
  const { command, parallel, drainTimeoutMs } = settings;
  const flags = {
    command: command || "NAME",
    parallel: parallel !== 1 && parallel,
    "drain-timeout": drainTimeoutMs !== DEFAULT_DRAIN_TIMEOUT_MS && `${drainTimeoutMs / 1_000}s`,
    reason,
  };
  return (
    <Confirm
      title={`Rolling restart of ${cluster}`}
      verb={isPlanned ? "Start" : "Show the plan"}
      command={duckctlCommand("clusters restart", [cluster], flags)}
      run={run}
      isBlocked={isPlanned && dryRun.plan === undefined}
    >
      <p>
        Each node is drained, its agent runs the command, and it returns to rotation when it is healthy. A
        Redis primary switches over first. The restart stops at the first node that does not come back.
      </p>
      <label>
        Command, from agent.commands
        <input
          required
          onInput={({ currentTarget }) => setSettings({ ...settings, command: currentTarget.value })}
        />
      </label>
      <label>
        Nodes at a time
        <input
          type="number"
          required
          min={1}
          defaultValue="1"
          onInput={({ currentTarget }) => setSettings({ ...settings, parallel: Number(currentTarget.value) })}
        />
      </label>
      <label>
        Drain timeout in seconds
        <input
          type="number"
          required
          min={0}
          defaultValue={String(DEFAULT_DRAIN_TIMEOUT_MS / 1_000)}
          onInput={({ currentTarget }) =>
            setSettings({ ...settings, drainTimeoutMs: Number(currentTarget.value) * 1_000 })
          }
        />
      </label>
      <ReasonField onChange={setReason} />
      {isPlanned && <PendingOrRefused dryRun={dryRun} />}
      {isPlanned && dryRun.plan !== undefined && <Plan {...dryRun.plan} />}
    </Confirm>
  );
}

function Plan({ nodes, warnings }: RestartJson) {
  const names = nodes.map(({ addr, phase }) => (phase === "skipped" ? `${addr} (skipped)` : addr));
  return (
    <>
      <p>Order: {commaList(names, ORDER_SHOWN)}.</p>
      {warnings.map((warning) => (
        <p key={warning}>Warning: {warning}.</p>
      ))}
    </>
  );
}

const CONTROLS = [
  {
    action: "pause",
    verb: "Pause",
    statuses: ["running"],
    consequence: "The nodes in progress finish, and no others begin.",
  },
  {
    action: "resume",
    verb: "Resume",
    statuses: ["paused", "stopped"],
    consequence: "The remaining nodes are restarted. A node that failed is restarted again first.",
  },
  {
    action: "cancel",
    verb: "Cancel restart",
    statuses: ["running", "paused", "stopped"],
    consequence: "Commands that have started finish. The remaining nodes are not restarted.",
  },
  {
    action: "cancel",
    verb: "End now",
    statuses: ["cancelling"],
    consequence: "The restart ends without waiting for the nodes in progress.",
  },
];

/** The buttons that apply to a restart in its current status. */
export function RestartControls({ restart: { cluster, status } }: { readonly restart: RestartJson }) {
  if (!hasRole("operator", cluster)) return null;
  const buttons = CONTROLS.filter(({ statuses }) => statuses.includes(status)).map(
    ({ action, verb, consequence }) => {
      const run = async (): Promise<string> => {
        const restart = await apiSend<RestartJson>(`${restartPath(cluster)}/${action}`, {});
        return `The rolling restart of ${cluster} is ${restart.status}.`;
      };
      const dialog = (
        <Confirm
          title={`${verb}: ${cluster}`}
          verb={verb}
          command={duckctlCommand(`restarts ${action}`, [cluster])}
          run={run}
        >
          <p>{consequence}</p>
        </Confirm>
      );
      return <DialogButton key={verb} label={verb} dialog={dialog} />;
    },
  );
  return <>{buttons}</>;
}
