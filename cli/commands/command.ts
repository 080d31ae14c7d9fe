import type { Command } from "commander";

import type { GlobalOptions, CliSession } from "../client/session.js";
import type { CliIo } from "../io.js";

/** What commands are built with. */
export type CommandContext = {
  readonly io: CliIo;
  /** The exit code of the command that ran, when it is not 0 and nothing was thrown. */
  readonly exit: (code: number) => void;
};

/** Runs `work` in a session with a coordinator, with the command's global options. */
export async function inSession(
  context: CommandContext,
  command: Command,
  work: (session: CliSession) => Promise<void>,
): Promise<void> {
  // Whoever asks for help or completion asks no coordinator.
  const { withSession } = await import("../client/open-session.js");
  await withSession(context.io, command.optsWithGlobals<GlobalOptions>(), work);
}
