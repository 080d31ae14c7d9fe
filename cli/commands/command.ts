import { Command } from "commander";

import { parseDuration } from "../../common/text/duration.js";
import type { GlobalOptions, CliSession } from "../client/session.js";
import { durationOption } from "../input/options.js";
import type { CliIo } from "../io.js";
import type { CliOutput } from "../output/print.js";

/** Passed to every function that defines a command. */
export type CommandContext = {
  readonly io: CliIo;
  /** Sets a non-zero exit code without throwing an error. */
  readonly exit: (code: number) => void;
};

/** A commander command with the options and actions that duckctl's commands share. Its subcommands have them too. */
export class DuckctlCommand extends Command {
  readonly #context: CommandContext;

  constructor(name: string | undefined, context: CommandContext) {
    super(name);
    this.#context = context;
  }

  override createCommand(name?: string): DuckctlCommand {
    return new DuckctlCommand(name, this.#context);
  }

  /** For commands that print without a session. Valid once the command line is parsed. */
  get output(): CliOutput {
    return { io: this.#context.io, format: this.optsWithGlobals<GlobalOptions>().output };
  }

  /** Adds the subcommand `list`, with the alias `ls`. */
  listCommand(description: string): DuckctlCommand {
    return this.command("list").alias("ls").description(description);
  }

  /** Adds sentences to the description. Only the command's own help and the reference show them, not lists of commands. */
  details(text: string): this {
    const summary = this.description();
    return this.summary(summary).description(`${summary}\n\n${text}`);
  }

  /** Adds an option whose value is parsed to milliseconds. @param byDefault A duration such as "10s". */
  durationOption(flags: string, description: string, byDefault?: string): this {
    const option = durationOption(flags, description);
    return this.addOption(
      byDefault === undefined ? option : option.default(parseDuration(byDefault), byDefault),
    );
  }

  /** Like `action`, but `work` gets a session with the coordinators before the arguments and options. */
  sessionAction<Args extends unknown[]>(work: (session: CliSession, ...args: Args) => Promise<void>): this {
    return this.action(async (...args) => {
      // Imported lazily, so that printing help does not load the gRPC client.
      const { withSession } = await import("../client/open-session.js");
      await withSession(this.#context.io, this.optsWithGlobals(), (session) =>
        work(session, ...(args as Args)),
      );
    });
  }
}
