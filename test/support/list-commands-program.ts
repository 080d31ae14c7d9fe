/**
 * Prints the commands, flags and arguments of one of our programs, one per line, without running a command.
 * Usage: list-commands-program PATH_OF_BIN_SCRIPT
 */
import EventEmitter from "node:events";
import { writeSync } from "node:fs";
import { pathToFileURL } from "node:url";
import type { Command } from "commander";

type Loader = (parent: Command, child: Command) => Promise<void>;
type LazyCommand = Command & { readonly _lifeCycleHooks: { readonly preSubcommand?: readonly Loader[] } };

async function entriesOf(command: Command, path: string): Promise<readonly string[]> {
  const entries = [path];
  for (const option of command.options) {
    for (const flag of [option.short, option.long])
      if (flag !== undefined) entries.push(`${path} ${flag}${option.required ? " VALUE" : ""}`);
    for (const choice of option.argChoices ?? []) entries.push(`${path} ${option.long} ${choice}`);
    if (option.mandatory) entries.push(`${path} requires ${option.long}`);
  }
  for (const [position, argument] of command.registeredArguments.entries()) {
    const name = `ARG${position + 1}`;
    entries.push(`${path} ${name}`);
    for (const choice of argument.argChoices ?? []) entries.push(`${path} ${name} ${choice}`);
    if (argument.variadic) entries.push(`${path} ${name}...`);
    if (argument.required) entries.push(`${path} requires ${name}`);
  }
  for (const child of command.commands.filter((each) => !each.name().startsWith("__"))) {
    // duckctl defines a command's flags and subcommands only when the command is called.
    for (const load of (command as LazyCommand)._lifeCycleHooks.preSubcommand ?? [])
      await load(command, child);
    entries.push(...child.aliases().map((alias) => `${path} ${alias}`));
    entries.push(...(await entriesOf(child, `${path} ${child.name()}`)));
  }
  return entries;
}

// The built programs bundle commander, so its class cannot be imported and patched. But every command is an event
// emitter, and every emitter's constructor calls EventEmitter.init.
const emitters = EventEmitter as unknown as { init: (this: Command, ...args: unknown[]) => void };
const { init } = emitters;
emitters.init = function (...args) {
  if (typeof this.parseAsync === "function") {
    this.parseAsync = async () => {
      writeSync(1, (await entriesOf(this, this.name())).join("\n"));
      process.exit(0);
    };
  }
  init.apply(this, args);
};

const [script = ""] = process.argv.splice(2);
process.argv.splice(1, 1, script, "--help");
await import(pathToFileURL(script).href);
