import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { CliCommand } from "../components/cli-command.js";
import { apiErrorText, apiSend } from "../live/api.js";
import { closeDialog, showNotice } from "./dialogs.js";

type ConfirmProps = {
  readonly title: string;
  /** The text of the button that confirms. */
  readonly verb: string;
  /** The equivalent duckctl command, with the values that the user has entered. */
  readonly command: string;
  /** Sends the request, and returns the notice that reports its success. After null or an error, the dialog stays open. */
  readonly run: () => Promise<string | null>;
  readonly isDangerous?: boolean;
  /** The action cannot run, or its dry run is still loading. The children say why. */
  readonly isBlocked?: boolean;
  /** The consequences, and any input fields. */
  readonly children: ComponentChildren;
};

/** The content of every action's dialog. Pass a component that renders it to `openDialog`. */
export function Confirm({ title, verb, command, run, isDangerous, isBlocked, children }: ConfirmProps) {
  const [problem, setProblem] = useState("");
  const [isRunning, setRunning] = useState(false);
  const isShown = useRef(true);
  useLayoutEffect(() => () => void (isShown.current = false), []);
  const submit = async (): Promise<void> => {
    setRunning(true);
    setProblem("");
    try {
      const notice = await run();
      if (notice !== null) showNotice(notice);
      if (notice !== null && isShown.current) closeDialog();
    } catch (thrown) {
      // The user may have closed the dialog while the request was running.
      (isShown.current ? setProblem : showNotice)(apiErrorText(thrown));
    }
    setRunning(false);
  };
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        void submit();
      }}
    >
      <h2 id="dialog-title">{title}</h2>
      {children}
      <CliCommand text={command} />
      {problem !== "" && <p role="alert">{problem}</p>}
      <p class="tools">
        <button type="button" onClick={closeDialog}>
          {isRunning ? "Close" : "Cancel"}
        </button>
        <button
          type="submit"
          class={isDangerous === true ? "danger" : "primary"}
          disabled={isRunning || isBlocked}
        >
          {verb}
        </button>
      </p>
    </form>
  );
}

/** Durations for an override or an acknowledgement: the duckctl argument, the label, and milliseconds. */
const DURATIONS = [
  { argument: "30m", label: "for 30 minutes", ms: 1_800_000 },
  { argument: "2h", label: "for 2 hours", ms: 7_200_000 },
  { argument: "1d", label: "for 1 day", ms: 86_400_000 },
] as const;
export type DurationChoice = (typeof DURATIONS)[number] | null;

type DurationProps = { readonly unlimited: string; readonly onChange: (choice: DurationChoice) => void };

/** `unlimited` labels the choice without an end, such as "until enabled again". */
export function DurationField({ unlimited, onChange }: DurationProps) {
  return (
    <label>
      Duration
      <select onChange={({ currentTarget }) => onChange(DURATIONS[currentTarget.selectedIndex - 1] ?? null)}>
        <option>{unlimited}</option>
        {DURATIONS.map(({ label }) => (
          <option key={label}>{label}</option>
        ))}
      </select>
    </label>
  );
}

export function ReasonField({ onChange }: { readonly onChange: (reason: string) => void }) {
  return (
    <label>
      Reason
      <input maxLength={500} onInput={({ currentTarget }) => onChange(currentTarget.value)} />
    </label>
  );
}

type CheckboxProps = {
  readonly label: string;
  readonly checked: boolean;
  readonly onChange: (isChecked: boolean) => void;
};

export function Checkbox({ label, checked, onChange }: CheckboxProps) {
  return (
    <label>
      <input type="checkbox" checked={checked} onChange={(event) => onChange(event.currentTarget.checked)} />{" "}
      {label}
    </label>
  );
}

/** The plan of a dry run, or why the coordinator refuses. It has neither while it is loading. */
export type DryRun<Plan> = { readonly plan?: Plan; readonly refusal?: string };

/** Sends a request as a dry run, and again whenever a value of `on` changes. A null body sends nothing. */
export function useDryRun<Plan>(
  path: string,
  body: object | null,
  on: readonly unknown[] = [],
): DryRun<Plan> {
  const [result, setResult] = useState<DryRun<Plan>>({});
  useLayoutEffect(() => {
    let isCurrent = true;
    setResult({});
    if (body !== null)
      apiSend<Plan>(path, { ...body, isDryRun: true }).then(
        (plan) => isCurrent && setResult({ plan }),
        (thrown: unknown) => isCurrent && setResult({ refusal: apiErrorText(thrown) }),
      );
    return () => void (isCurrent = false);
  }, [path, body === null, ...on]);
  return result;
}

export function PendingOrRefused({ dryRun: { plan, refusal } }: { readonly dryRun: DryRun<unknown> }) {
  if (refusal !== undefined) return <p role="alert">Refused: {refusal}</p>;
  return plan === undefined ? <p class="quiet">Checking what would happen …</p> : null;
}
