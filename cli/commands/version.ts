import type { Command } from "commander";

import { COMMIT, VERSION, VERSION_LINE } from "../../common/version.js";
import type { GlobalOptions } from "../client/session.js";
import type { CommandContext, DuckctlCommand } from "./command.js";

export function defineVersion(version: DuckctlCommand, { io }: CommandContext): void {
  version.details("The commit ends in -dirty for a build with uncommitted changes.");
  version.action(async (_options, command: Command) => {
    const { output } = command.optsWithGlobals<GlobalOptions>();
    if (output === "json" || output === "yaml") {
      const { printData } = await import("../output/print.js");
      printData(io, output, { version: VERSION, commit: COMMIT });
    } else io.out(VERSION_LINE);
  });
}
