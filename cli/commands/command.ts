import type { Command } from "commander";

import type { GlobalOptions, CliSession } from "../client/session.js";
import type { CliIo } from "../io.js";

/** Passed to every function that defines a command. */
export type CommandContext = {
  readonly io: CliIo;
  /** Sets a non-zero exit code without throwing an error. */
  readonly exit: (code: number) => void;
};

/** Runs `work` in a session with the coordinators, using the command's global options. */
export async function inSession(
  context: CommandContext,
  command: Command,
  work: (session: CliSession) => Promise<void>,
): Promise<void> {
  // Imported lazily, so that printing help does not load the gRPC client.
  const { withSession } = await import("../client/open-session.js");
  await withSession(context.io, command.optsWithGlobals<GlobalOptions>(), work);
}
