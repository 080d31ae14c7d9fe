import { createInterface } from "node:readline";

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
