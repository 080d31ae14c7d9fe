/** The commands of the three programs, for the man pages and the reference. */
import type { Command } from "commander";

import { agentDaemon } from "../agent/daemon.js";
import { AGENT_MODULES } from "../bin/src/agent-modules.js";
import { COORDINATOR_DAEMON } from "../bin/src/coordinator-daemon.js";
import { buildProgram } from "../cli/command-line.js";
import { loadCommand } from "../cli/commands/commands.js";
import { SILENT_IO } from "../cli/io.js";
import { buildDaemonCommands } from "../common/daemon/command-line.js";

/** Loads every command, without running one. */
export async function commandTrees(): Promise<{ tool: Command; daemons: readonly Command[] }> {
  const context = { io: SILENT_IO, exit: () => undefined };
  const tool = buildProgram(context);
  for (const command of tool.commands) await loadCommand(command, context);
  const daemons = [agentDaemon(AGENT_MODULES), COORDINATOR_DAEMON].map((daemon) =>
    buildDaemonCommands(daemon, ["run"], SILENT_IO, () => undefined),
  );
  return { tool, daemons };
}

/** The subcommands that the help lists, except `help`. */
export function commandsOf(command: Command): readonly Command[] {
  return command
    .createHelp()
    .visibleCommands(command)
    .filter((each) => each.name() !== "help");
}
