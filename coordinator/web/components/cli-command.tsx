import { shellArg } from "../../../common/text/shell-quote.js";
import { showNotice } from "../actions/dialogs.js";

/** By name, without the dashes. True is a flag without a value. False, undefined and "" leave the flag out. */
export type CliFlags = Readonly<Record<string, string | number | boolean | undefined>>;

/** A command line that is safe to paste into a shell, whatever the operands contain. `subcommand` is such as "nodes drain". */
export function duckctlCommand(
  subcommand: string,
  operands: readonly string[],
  given: CliFlags = {},
): string {
  const flags = Object.entries(given).flatMap(([name, value = false]) => {
    if (value === false || value === "") return [];
    return value === true ? [`--${name}`] : [`--${name}`, String(value)];
  });
  const isLikeFlag = operands.some((operand) => operand.startsWith("-"));
  const args = isLikeFlag ? [...flags, "--", ...operands] : [...operands, ...flags];
  return ["duckctl", subcommand, ...args.map(shellArg)].join(" ");
}

/** Copies a text to the clipboard, and reports the result. `what` names the text in that notice. */
export function copyText(text: string, what: string): Promise<void> {
  return navigator.clipboard.writeText(text).then(
    () => showNotice(`${what} copied.`),
    () => showNotice("The browser does not allow this page to copy text."),
  );
}

/** Shows the equivalent duckctl command. A click copies it. */
export function CliCommand({ text }: { readonly text: string }) {
  return (
    <button
      type="button"
      class="command"
      title="Copy this command"
      onClick={() => void copyText(text, "Command")}
    >
      {text}
    </button>
  );
}
