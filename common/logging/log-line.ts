import { styleText } from "node:util";
import { formatLogField, parseLogLine } from "./log-format.js";

const COLOURS = { debug: "dim", info: "green", warn: "yellow", error: "red" } as const;

/**
 * Formats a JSON log line as text, in local time: `14:03:22.115 warn node state changed node=10.0.0.2:80 to=down`.
 * Other input is returned unchanged.
 */
export function formatLogLine(json: string, hasColours: boolean): string {
  const line = parseLogLine(json);
  if (line === null) return json;
  const { time, level, event } = line;
  const fields = line.fields
    .map(([name, value]) => ` ${paint("dim", `${name}=`)}${formatLogField(value)}`)
    .join("");
  const colour = level in COLOURS ? COLOURS[level as keyof typeof COLOURS] : "dim";
  return `${paint("dim", localTimeOf(time))} ${paint(colour, level.padEnd(5))} ${event}${fields}\n`;

  function paint(style: "dim" | "green" | "yellow" | "red", content: string): string {
    return hasColours ? styleText(style, content, { validateStream: false }) : content;
  }
}

function localTimeOf(time: string): string {
  const at = new Date(time);
  const pad = (value: number, digits = 2): string => String(value).padStart(digits, "0");
  return `${pad(at.getHours())}:${pad(at.getMinutes())}:${pad(at.getSeconds())}.${pad(at.getMilliseconds(), 3)}`;
}
