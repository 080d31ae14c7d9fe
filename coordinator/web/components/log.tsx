import { useEffect, useState } from "preact/hooks";

import { parseLogLine, roundedNumber } from "../../../common/logging/log-format.js";
import { clockTime } from "../text/time.js";
import { Badge } from "./badge.js";
import type { Tone } from "./badge.js";

const LINES_MAX = 500;
const LEVEL_TONES: Readonly<Record<string, Tone>> = { error: "down", warn: "degraded" };

type Line = { readonly number: number; readonly text: string };

/** The log of the coordinator that serves this page, newest first. It streams only while expanded. */
export function Log({ id }: { readonly id: string }) {
  const [isOpen, setOpen] = useState(false);
  const [lines, setLines] = useState<readonly Line[]>([]);
  useEffect(() => {
    if (!isOpen) return;
    const source = new EventSource("/api/v1/log");
    // The coordinator resends its recent lines after a reconnect.
    source.onopen = () => setLines([]);
    source.onmessage = ({ data }: MessageEvent<string>) =>
      setLines((older) =>
        [{ number: (older[0]?.number ?? 0) + 1, text: data }, ...older].slice(0, LINES_MAX),
      );
    return () => {
      source.close();
      setLines([]);
    };
  }, [isOpen]);
  return (
    <details open={isOpen} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>Log of coordinator {id}</summary>
      <ol class="log" tabIndex={0} aria-label={`Log of ${id}, newest first`}>
        {lines.map(({ number, text }) => (
          <LogLine key={number} text={text} />
        ))}
      </ol>
    </details>
  );
}

function LogLine({ text }: { readonly text: string }) {
  const entry = parseLogLine(text);
  if (entry === null) return <li>{text}</li>;
  const { time, level, event, fields } = entry;
  const tone = LEVEL_TONES[level];
  return (
    <li title={text}>
      <time dateTime={time} class="quiet">
        {clockTime(time, Date.now())}
      </time>{" "}
      {tone !== undefined && <Badge tone={tone}>{level}</Badge>} <b>{event}</b>
      {fields
        .filter(([, value]) => value !== "")
        .map(([name, value]) => (
          <span key={name} class="field">
            <span class="quiet">{fieldLabel(name)}</span> {fieldText(value)}
          </span>
        ))}
    </li>
  );
}

/** Turns `agent_id` into "agent id" and `commitMs` into "commit ms". */
function fieldLabel(name: string): string {
  return name.replaceAll(/_|(?=[A-Z])/g, " ").toLowerCase();
}

function fieldText(value: unknown): string {
  if (Array.isArray(value)) return value.map(fieldText).join("; ");
  if (typeof value === "number") return roundedNumber(value);
  if (typeof value !== "object" || value === null) return String(value);
  const { message, hint } = value as { readonly message?: unknown; readonly hint?: unknown };
  // Show only an error's message and hint, not its code and stack.
  if (typeof message === "string") return typeof hint === "string" ? `${message}. Hint: ${hint}` : message;
  return Object.entries(value)
    .map(([name, part]) => `${fieldLabel(name)} ${fieldText(part)}`)
    .join(", ");
}
