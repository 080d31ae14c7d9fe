import { useEffect, useState } from "preact/hooks";

import { logWords, roundedNumber } from "../../common/logging/log-format.js";
import { clockTime } from "../words/time.js";

const LINES = 500;
const KINDS: Readonly<Record<string, string>> = { error: "down", warn: "degraded" };

type Line = { readonly number: number; readonly text: string };

/** What this page's coordinator writes in its log, newest first, for as long as it is open. */
export function Log({ id }: { readonly id: string }) {
  const [isOpen, setOpen] = useState(false);
  const [lines, setLines] = useState<readonly Line[]>([]);
  useEffect(() => {
    if (!isOpen) return;
    const source = new EventSource("/api/v1/log");
    // Whoever comes again hears the newest lines again.
    source.onopen = () => setLines([]);
    source.onmessage = ({ data }: MessageEvent<string>) =>
      setLines((known) => [{ number: (known[0]?.number ?? 0) + 1, text: data }, ...known].slice(0, LINES));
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
  const words = logWords(text);
  if (words === null) return <li>{text}</li>;
  const { time, level, event, fields } = words;
  return (
    <li title={text}>
      <time dateTime={time} class="quiet">
        {clockTime(time, Date.now())}
      </time>{" "}
      {level in KINDS && <span class={`word ${KINDS[level]}`}>{level} </span>}
      <b>{event}</b>
      {fields
        .filter(([, value]) => value !== "")
        .map(([name, value]) => (
          <span key={name} class="field">
            <span class="quiet">{sayName(name)}</span> {sayValue(value)}
          </span>
        ))}
    </li>
  );
}

/** `agent_id` and `commitMs` alike. */
function sayName(name: string): string {
  return name.replaceAll(/_|(?=[A-Z])/g, " ").toLowerCase();
}

function sayValue(value: unknown): string {
  if (Array.isArray(value)) return value.map(sayValue).join("; ");
  if (typeof value === "number") return roundedNumber(value);
  if (typeof value !== "object" || value === null) return String(value);
  const { message, hint } = value as { readonly message?: unknown; readonly hint?: unknown };
  // An error's code and stack are for programs and their authors.
  if (typeof message === "string") return typeof hint === "string" ? `${message}. Hint: ${hint}` : message;
  return Object.entries(value)
    .map(([name, part]) => `${sayName(name)} ${sayValue(part)}`)
    .join(", ");
}
