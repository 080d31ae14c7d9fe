import type { FencedBlock } from "./markdown.js";

/** One action that a page tells its reader to perform. */
export type PageStep =
  | {
      readonly kind: "run";
      readonly command: string;
      readonly exitCode: number;
      /** The lines that the page shows below the command. If empty, any output is accepted. */
      readonly output: readonly string[];
      /** Whether the command keeps running in the foreground of its own terminal. */
      readonly isInFirstTerminal: boolean;
      readonly lineNumber: number;
    }
  | { readonly kind: "interrupt"; readonly lineNumber: number }
  | { readonly kind: "write"; readonly path: string; readonly text: string; readonly lineNumber: number };

/** Commands that run until interrupted, even in a block that is not marked `first-terminal`. */
const FOREGROUND = /^npm start$/;
/** Matches a comment that contains only a path, which names the file that the block shows. */
const FILE_COMMENT = /^(?:#|\/\/|<!--)\s+((?:~|\.{1,2})?[\w.~/-]*\/?[\w-]+\.[a-z]{1,4})\s*(?:-->)?$/;

/**
 * Parses a block into steps. A `console` block contains commands (`$ `, continued by `\` or `> `), their output, and
 * `^C` to interrupt the first terminal. Any other block is a file to write if its first or second line is a comment
 * with a relative path. The remaining blocks have no steps.
 */
export function stepsOf(block: FencedBlock): readonly PageStep[] {
  if (block.language === "console") return consoleSteps(block);
  if (block.language === "text" || block.language === "") return [];
  const path = block.lines
    .slice(0, 2)
    .flatMap((line) => FILE_COMMENT.exec(line)?.[1] ?? [])
    .at(0);
  if (path === undefined || path.startsWith("/")) return [];
  return [{ kind: "write", path, text: `${block.lines.join("\n")}\n`, lineNumber: block.lineNumber }];
}

function consoleSteps(block: FencedBlock): readonly PageStep[] {
  const steps: PageStep[] = [];
  let command: string[] = [];
  let output: string[] = [];
  let startedAt = 0;
  const flush = (): void => {
    if (command.length === 0) return;
    const text = command.join("\n");
    const exitCode = Number(/#\s*exits with (\d+)\s*$/.exec(text)?.[1] ?? 0);
    const isInFirstTerminal = block.words.includes("first-terminal") || FOREGROUND.test(text.trim());
    steps.push({ kind: "run", command: text, exitCode, output, isInFirstTerminal, lineNumber: startedAt });
    command = [];
    output = [];
  };
  for (const [at, line] of block.lines.entries()) {
    const lineNumber = block.lineNumber + at + 1;
    const isContinued = output.length === 0 && command.length > 0;
    if (line.startsWith("$ ")) {
      flush();
      command = [line.slice(2)];
      startedAt = lineNumber;
    } else if (line.trim() === "^C") {
      flush();
      steps.push({ kind: "interrupt", lineNumber });
    } else if (isContinued && line.startsWith("> ")) command.push(line.slice(2));
    else if (isContinued && command.at(-1)?.endsWith("\\") === true) command.push(line);
    else if (command.length > 0) output.push(line);
    else throw new Error(`line ${lineNumber} of a console block comes before any command: ${line}`);
  }
  flush();
  return steps;
}
