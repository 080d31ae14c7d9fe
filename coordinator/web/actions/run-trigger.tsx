import { useState } from "preact/hooks";

import type { RunTriggerResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { duckctlCommand } from "../components/cli-command.js";
import { OutcomeBadge } from "../components/outcome.js";
import { apiSend } from "../live/api.js";
import type { TriggerJson, Json } from "../live/model.js";
import { hasRole } from "../live/store.js";
import { Confirm, PendingOrRefused, useDryRun } from "./confirm.js";
import { closeDialog, DialogButton } from "./dialogs.js";

type Result = Json<RunTriggerResponse>;
type TriggerProps = { readonly trigger: TriggerJson };
/** `onStarted` gets the run's ID, which is empty if each host has its own run. */
type RunProps = TriggerProps & { readonly onStarted: (run: string) => void };

/** Renders nothing if the user may not run the cluster's triggers. */
export function TriggerButtons({ trigger, onStarted }: RunProps) {
  if (!hasRole("operator", trigger.cluster)) return null;
  return (
    <>
      {trigger.sendsMessages && <DialogButton label="Send test" dialog={<TestDialog trigger={trigger} />} />}
      <DialogButton label="Run" dialog={<RunDialog trigger={trigger} onStarted={onStarted} />} />
    </>
  );
}

function runPath({ cluster, id }: TriggerJson): string {
  return `triggers/${encodeURIComponent(cluster)}/${encodeURIComponent(id)}/run`;
}

function RunDialog({ trigger, onStarted }: RunProps) {
  const { cluster, id } = trigger;
  const dryRun = useDryRun<Result>(runPath(trigger), {});
  const { plan = null } = dryRun;
  const run = async (): Promise<string> => {
    onStarted((await apiSend<Result>(runPath(trigger), {})).run);
    return `Trigger ${cluster}/${id} has started.`;
  };
  return (
    <Confirm
      title={`Run trigger ${cluster}/${id}`}
      verb="Run"
      command={duckctlCommand("triggers run", [cluster, id])}
      run={run}
      isBlocked={plan === null}
    >
      <PendingOrRefused dryRun={dryRun} />
      {plan !== null && <Plan {...plan} />}
    </Confirm>
  );
}

function Plan({ actions, event }: Result) {
  return (
    <>
      <p>These actions run with the cluster's current state. This is a real run, not a test.</p>
      {actions.map(({ does, env }, at) => {
        const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
        return (
          <div key={at} class="stack">
            <pre>{does}</pre>
            {variables.length > 0 && (
              <details>
                <summary>Environment</summary>
                <pre>{variables.toSorted().join("\n")}</pre>
              </details>
            )}
          </div>
        );
      })}
      <details>
        <summary>Event passed to commands and webhooks</summary>
        <pre>{event}</pre>
      </details>
    </>
  );
}

function TestDialog({ trigger }: TriggerProps) {
  const name = `${trigger.cluster}/${trigger.id}`;
  const [result, setResult] = useState<Result | null>(null);
  if (result !== null) return <TestResult name={name} actions={result.actions} />;
  const run = async (): Promise<null> => {
    setResult(await apiSend<Result>(runPath(trigger), { isTest: true }));
    return null;
  };
  return (
    <Confirm
      title={`Test trigger ${name}`}
      verb="Send test"
      command={duckctlCommand("triggers test", [name])}
      run={run}
    >
      <p>
        The trigger's webhooks and notifications are sent to their real receivers, marked as a test. No
        command runs, and no run is recorded.
      </p>
      <pre>{trigger.actions.join("\n")}</pre>
    </Confirm>
  );
}

function TestResult({ name, actions }: { readonly name: string; readonly actions: Result["actions"] }) {
  return (
    <div class="stack">
      <h2 id="dialog-title">Test result of {name}</h2>
      <ul class="rows">
        {actions.map(({ does, outcome, error, outputTail }, at) => (
          <li key={at}>
            <OutcomeBadge outcome={outcome} />
            <div class="grow">
              <p>{does}</p>
              {error !== "" && <p class="quiet">{error}</p>}
              {outputTail !== "" && <pre>{outputTail}</pre>}
            </div>
          </li>
        ))}
      </ul>
      <p>
        <button type="button" ref={(button) => button?.focus()} onClick={closeDialog}>
          Close
        </button>
      </p>
    </div>
  );
}
