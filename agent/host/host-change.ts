import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { HostChange, UndoHostChange } from "../module.js";

const INTERRUPTIONS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Applies all changes, or reverts those that were applied. @throws ClusterduckError that says which of the two. */
export async function applyHostChanges(
  changes: readonly HostChange[],
  say: (text: string) => void,
): Promise<void> {
  const undos: UndoHostChange[] = [];
  const interrupted = new AbortController();
  const interrupt = (): void => interrupted.abort(new ClusterduckError("COMMAND_FAILED", "Interrupted"));
  for (const name of INTERRUPTIONS) process.on(name, interrupt);
  try {
    for (const change of changes) {
      await change.apply({ onFailure: (undo) => undos.unshift(undo), signal: interrupted.signal, say });
      interrupted.signal.throwIfAborted();
    }
  } catch (cause) {
    const failures: string[] = [];
    for (const undo of undos) await undo().catch((thrown: unknown) => failures.push(messageOf(thrown)));
    const { code, hint } =
      cause instanceof ClusterduckError ? cause : { code: "COMMAND_FAILED" as const, hint: undefined };
    const outcome =
      failures.length === 0
        ? "All changes were reverted"
        : `Some changes remain, because they could not be reverted (${failures.join("; ")}). Repeat the command to complete them`;
    throw new ClusterduckError(code, `${messageOf(cause)}. ${outcome}`, { cause, hint });
  } finally {
    for (const name of INTERRUPTIONS) process.off(name, interrupt);
  }
}
