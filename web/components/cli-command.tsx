import { shellArg } from "../../common/text/shell-quote.js";
import { showNotice } from "../actions/dialogs.js";

/** A duckctl command line that is safe to paste into a shell, whatever the arguments contain. */
export function duckctlLine(...args: readonly string[]): string {
  return ["duckctl", ...args.map(shellArg)].join(" ");
}

/** Like `duckctlLine`, for operands that may start with "-". `subcommand` is such as "nodes drain". */
export function duckctlCommand(
  subcommand: string,
  operands: readonly string[],
  flags: readonly string[] = [],
): string {
  const isLikeFlag = operands.some((operand) => operand.startsWith("-"));
  return duckctlLine(
    ...subcommand.split(" "),
    ...(isLikeFlag ? [...flags, "--", ...operands] : [...operands, ...flags]),
  );
}

/** Shows the equivalent duckctl command. A click copies it. */
export function CliCommand({ text }: { readonly text: string }) {
  const copy = async (): Promise<void> => {
    await navigator.clipboard.writeText(text);
    showNotice("Command copied.");
  };
  return (
    <button type="button" class="command" title="Copy this command" onClick={() => void copy()}>
      {text}
    </button>
  );
}
