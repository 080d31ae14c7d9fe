import assert from "node:assert/strict";
import type { Command } from "commander";

import { buildProgram } from "../../cli/command-line.js";
import { pathOf } from "../../cli/commands/examples.js";
import { SILENT_IO } from "../../cli/io.js";

/** Parses a command line without running it. Returns the command, as in `duckctl nodes list`; rejects on a usage error. */
export async function parseDuckctl(args: readonly string[]): Promise<string> {
  const context = { io: SILENT_IO, exit: () => undefined };
  const program = buildProgram(context);
  const parsed: Command[] = [];
  program.hook("preAction", (_program, command) => {
    parsed.push(command);
    throw new Error("The action must not run");
  });
  const thrown: unknown = await program
    .parseAsync([...args], { from: "user" })
    .catch((error: unknown) => error);
  assert.ok(parsed[0] !== undefined, `duckctl ${args.join(" ")}: ${String(thrown)}`);
  return pathOf(parsed[0]);
}
