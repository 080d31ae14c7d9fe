import { styleText } from "node:util";
import { fieldWords, logWords } from "./log-format.js";

const COLOURS = { debug: "dim", info: "green", warn: "yellow", error: "red" } as const;

/**
 * A JSON log line as people read it, in their own time: `14:03:22.115 warn  node state changed node=10.0.0.2:80 to=down`.
 * What is not a JSON object is passed on as it is.
 */
export function formatLogLine(json: string, hasColours: boolean): string {
  const line = logWords(json);
  if (line === null) return json;
  const { time, level, event } = line;
  const fields = line.fields
    .map(([name, value]) => ` ${paint("dim", `${name}=`)}${fieldWords(value)}`)
    .join("");
  const colour = level in COLOURS ? COLOURS[level as keyof typeof COLOURS] : "dim";
  return `${paint("dim", clockOf(time))} ${paint(colour, level.padEnd(5))} ${event}${fields}\n`;

  function paint(style: "dim" | "green" | "yellow" | "red", content: string): string {
    return hasColours ? styleText(style, content, { validateStream: false }) : content;
  }
}

function clockOf(time: string): string {
  const at = new Date(time);
  const pad = (value: number, digits = 2): string => String(value).padStart(digits, "0");
  return `${pad(at.getHours())}:${pad(at.getMinutes())}:${pad(at.getSeconds())}.${pad(at.getMilliseconds(), 3)}`;
}
