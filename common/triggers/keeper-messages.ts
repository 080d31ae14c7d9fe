import type { ActionConfig } from "../config/schema/triggers/action.js";
import type { RunNote } from "./run-notes.js";
import type { ActionContext, ActionOutcome } from "./actions/action.js";

/** IPC between a daemon and keeper-program.ts. Not validated. Keep it compatible: an upgrade can mix versions. */
export type ToKeeper =
  | { readonly kind: "run"; readonly run: KeeperRun }
  /** Stops the run's command immediately. */
  | { readonly kind: "stop"; readonly path: string };

export type FromKeeper = { readonly kind: "ended"; readonly path: string; readonly outcome: ActionOutcome };

export type KeeperRun = {
  /** The path of the run's record on disk (`note`). It also identifies the run in messages. */
  readonly path: string;
  readonly note: RunNote;
  /** The record could not be written, so there is no order to claim. */
  readonly isUnrecorded?: boolean;
  /** Run in order until one fails. */
  readonly actions: readonly KeeperAction[];
  /** Unique to the run, and the same for all its attempts. Letters, digits, `_` and `-`. */
  readonly key: string;
  /** The standard input of every command. */
  readonly input: string;
  readonly recipients?: ActionContext["recipients"];
};

export type KeeperAction = {
  readonly action: ActionConfig;
  readonly env: Readonly<Record<string, string>>;
};
