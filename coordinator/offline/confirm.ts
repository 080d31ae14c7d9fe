import { ClusterduckError } from "../../common/errors.js";
import { askToConfirm } from "../../common/process/ask.js";

/**
 * Makes the operator type a given text before an irreversible action.
 * @throws ClusterduckError COMMAND_FAILED for other input, INVALID_ARGUMENT if stdin is not a terminal.
 */
export async function confirm(prompt: {
  readonly expectedInput: string;
  /** The consequence, as a sentence without the final period. */
  readonly warning: string;
  /** Set by `--yes`, which skips the prompt. */
  readonly isConfirmed: boolean;
  /** The error's hint if stdin is not a terminal. */
  readonly hint: string;
}): Promise<void> {
  const { expectedInput, warning, isConfirmed, hint } = prompt;
  if (isConfirmed) return;
  if ((await askToConfirm(`${warning}. Type ${expectedInput} to continue: `, hint)) === expectedInput) return;
  throw new ClusterduckError("COMMAND_FAILED", `Nothing was changed: you did not type "${expectedInput}"`);
}
