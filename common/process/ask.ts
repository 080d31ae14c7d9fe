import { createInterface } from "node:readline";
import { ClusterduckError } from "../errors.js";

/** Asks a question on the terminal. Ctrl-C and Ctrl-D give an empty answer, which confirms nothing. */
export function ask(question: string, onInterrupt?: () => void): Promise<string> {
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  // In raw mode, Ctrl-C reaches readline and not the process.
  lines.once("SIGINT", () => {
    onInterrupt?.();
    lines.close();
  });
  return new Promise<string>((resolve) => {
    lines.once("close", () => resolve("")).question(question, resolve);
  }).finally(() => lines.close());
}

/** Returns the trimmed answer. @throws ClusterduckError INVALID_ARGUMENT, with the hint, if stdin is not a terminal. */
export async function askToConfirm(question: string, hint: string): Promise<string> {
  if (process.stdin.isTTY) return (await ask(question)).trim();
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    "Nothing was changed: this command needs confirmation, and standard input is not a terminal",
    hint,
  );
}
