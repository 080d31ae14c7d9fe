import { useRef, useState } from "preact/hooks";

import { apiErrorText, apiSend } from "../live/api.js";
import type { NodeJson, ObservationJson } from "../live/model.js";
import { nodesOf } from "../live/store.js";
import { CliCommand } from "./cli-command.js";
import { hasRole } from "../live/permissions.js";

/** The actions on a node, keyed by their `duckctl nodes` subcommand. */
const ACTIONS = {
  drain: { label: "Drain", takesOut: true },
  maintenance: { label: "Maintenance", takesOut: true },
  disable: { label: "Disable", takesOut: true },
  spare: { label: "Spare", takesOut: true },
  enable: { label: "Enable", takesOut: false },
  remove: { label: "Remove", takesOut: true },
} as const;
type Action = keyof typeof ACTIONS;

const DURATIONS = [
  { label: "until enabled again", ms: 0 },
  { label: "for 30 minutes", ms: 1_800_000 },
  { label: "for 2 hours", ms: 7_200_000 },
  { label: "for 1 day", ms: 86_400_000 },
] as const;

/** The action buttons. Taking a node out of rotation prompts for a reason, a duration and confirmation. */
export function NodeActions({ node, path }: { readonly node: NodeJson; readonly path: string }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [action, setAction] = useState<Action>("drain");
  const [output, setOutput] = useState("");
  const { cluster, addr, overlay } = node;
  const offered = (Object.keys(ACTIONS) as Action[]).filter(
    (each) => (each === "enable") === (overlay !== "") || each === "remove",
  );
  if (!hasRole("operator", cluster)) {
    return (
      <p class="tools">
        {offered.map((each) => (
          <CliCommand key={each} text={`duckctl nodes ${each} ${cluster} ${addr}`} />
        ))}
      </p>
    );
  }
  const submitAction = async (chosen: Action, form: HTMLFormElement | null): Promise<void> => {
    const data = form === null ? null : new FormData(form);
    // A removal has no reason or duration.
    const body =
      chosen === "remove"
        ? {}
        : { reason: data?.get("reason") ?? "", durationMs: Number(data?.get("end") ?? 0) };
    try {
      await apiSend(`${path}/${chosen}`, body);
      setOutput("");
    } catch (thrown) {
      setOutput(apiErrorText(thrown));
    }
  };
  const check = async (): Promise<void> => {
    setOutput("Checking …");
    try {
      const observations = await apiSend<readonly ObservationJson[]>(`${path}/check`, {});
      setOutput(observations.map(observationText).join("; "));
    } catch (thrown) {
      setOutput(apiErrorText(thrown));
    }
  };
  const startAction = (chosen: Action): void => {
    if (!ACTIONS[chosen].takesOut) return void submitAction(chosen, null);
    setAction(chosen);
    dialog.current?.showModal();
  };
  return (
    <div class="tools">
      <button type="button" onClick={() => void check()}>
        Check now
      </button>
      {offered.map((each) => (
        <button key={each} type="button" onClick={() => startAction(each)}>
          {ACTIONS[each].label}
        </button>
      ))}
      <output>{output}</output>
      <dialog ref={dialog} aria-labelledby="action-title">
        <form method="dialog" onSubmit={({ currentTarget }) => void submitAction(action, currentTarget)}>
          <h2 id="action-title">
            {ACTIONS[action].label} {addr}
          </h2>
          {action !== "remove" && (
            <>
              <label>
                Reason
                <input name="reason" maxLength={500} />
              </label>
              <label>
                Duration
                <select name="end">
                  {DURATIONS.map(({ label, ms }) => (
                    <option key={ms} value={ms}>
                      {label}
                    </option>
                  ))}
                </select>
              </label>
            </>
          )}
          {leavesMinority(node) && (
            <label>
              This leaves fewer than half of the nodes of {cluster} in rotation. Type the cluster name to
              confirm
              <input
                name="confirm"
                required
                pattern={cluster.replaceAll(/[^\w-]/g, "\\$&")}
                autocomplete="off"
              />
            </label>
          )}
          <p class="tools">
            <button type="submit">{ACTIONS[action].label}</button>
            <button type="button" onClick={() => dialog.current?.close()}>
              Cancel
            </button>
          </p>
        </form>
      </dialog>
    </div>
  );
}

function observationText({ check, outcome, reason, latencyMs }: ObservationJson): string {
  return `${check}: ${outcome}${reason === "" ? ` in ${latencyMs.toFixed(1)} ms` : ` (${reason})`}`;
}

function leavesMinority({ cluster, active }: NodeJson): boolean {
  const members = nodesOf(cluster);
  const left = members.filter(({ value }) => value.active).length - (active ? 1 : 0);
  return active && left * 2 < members.length;
}
