/** The parts of duckctl.md, from the texts that `--help` prints. */
import assert from "node:assert/strict";
import { Help } from "commander";
import type { Command, Option } from "commander";

import { EXIT_MEANINGS } from "../../common/exit-code.js";
import { commandsOf, commandTrees } from "../command-trees.js";
import { code, table } from "./markdown.js";

const HELP = new Help();
const { tool, daemons } = await commandTrees();
/** What plain help text leaves unmarked: flags, variables, configuration keys, absolute paths and `*`. */
const LITERAL =
  /`[^`]*`|-o \w+|(?<![\w-])--?[a-z][a-z-]*|\$\{?[A-Z_]+\}?|\b(?:agent\.\w+|[A-Za-z]+_\w+)|(?<!\S)~?\/[\w./]*\w|\*/g;
/** The page explains these flags once, so that commands only name them. */
const CONVENTIONAL = /`--(dry-run|json|reason <text>)`|: do not ask for confirmation$/;

/** duckctl has one part for each group of its help. */
export const COMMAND_PARTS: Readonly<Record<string, () => string>> = {
  "global options": () => tool.options.map(optionItem).join("\n"),
  "exit codes": () => table(["Code", "Meaning"], Object.entries(EXIT_MEANINGS)),
  ...Object.fromEntries(commandsOf(tool).map((each) => [groupOf(each), () => groupList(groupOf(each))])),
  "daemon options": () => daemonOptions().map(optionItem).join("\n"),
  "daemon commands": () => sharedDaemonItems().join("\n"),
  ...Object.fromEntries(daemons.map((daemon) => [daemon.name(), () => daemonList(daemon)])),
};

function groupOf(command: Command): string {
  return command.helpGroup().replace(/:$/, "");
}

function groupList(group: string): string {
  const commands = commandsOf(tool).filter((command) => groupOf(command) === group);
  return commandItems(commands, []).join("\n");
}

function daemonList(daemon: Command): string {
  const shared = sharedDaemonItems();
  return commandItems(commandsOf(daemon), daemonOptions())
    .filter((each) => !shared.includes(each))
    .join("\n");
}

function sharedDaemonItems(): readonly string[] {
  const [one = [], other = []] = daemons.map((daemon) => commandItems(commandsOf(daemon), daemonOptions()));
  return one.filter((each) => other.includes(each));
}

/** The options that the daemons' commands share. `validate` has no others. */
function daemonOptions(): readonly Option[] {
  const validate = daemons[0]?.commands.find((command) => command.name() === "validate");
  assert.ok(validate);
  return validate.options;
}

/** One list item for each command and subcommand. An option that several have is described for the first. */
function commandItems(commands: readonly Command[], omitted: readonly Option[]): readonly string[] {
  const described = new Set<string>();
  const isKnown = (option: Option): boolean =>
    described.has(optionItem(option)) || CONVENTIONAL.test(optionItem(option));
  return commands.flatMap(withSubcommands).flatMap((command) => {
    const options = command.options.filter(
      ({ flags, hidden }) => !hidden && !omitted.some((each) => each.flags === flags),
    );
    const named = options.filter(isKnown).map(({ flags }) => ` [${flags.replace(/^-\w, /, "")}]`);
    const parameters = [
      ...command.registeredArguments
        .filter(({ description }) => description !== "")
        .map((argument) => item(argument.name(), HELP.argumentDescription(argument))),
      ...options.filter((option) => !isKnown(option)).map(optionItem),
    ];
    for (const option of options) described.add(optionItem(option));
    const onlyGroupsOthers = commandsOf(command).length > 0 && command.summary() === "";
    if (onlyGroupsOthers && parameters.length === 0) return [];
    const description = markdownOf(command.description().replace("\n\n", ". "));
    return [[`- **${code(usageOf(command) + named.join(""))}**: ${description}`, ...parameters].join("\n  ")];
  });
}

function withSubcommands(command: Command): readonly Command[] {
  return [command, ...commandsOf(command).flatMap(withSubcommands)];
}

/** Without the program's name, aliases and placeholders for options. */
function usageOf(command: Command): string {
  return HELP.commandUsage(command).replaceAll(/^\S+ |\|\S+| \[(options|command)\]/g, "");
}

function optionItem(option: Option): string {
  const required = option.mandatory ? " (required)" : "";
  return item(option.flags, HELP.optionDescription(option) + required);
}

function item(term: string, description: string): string {
  // Commander quotes choices and defaults.
  const text = description.replace(/\((choices|default): .*\)$/, (notes) => notes.replaceAll('"', "`"));
  return `- ${code(term)}: ${markdownOf(text)}`;
}

function markdownOf(text: string): string {
  return text.replaceAll(LITERAL, (literal) => (literal.startsWith("`") ? literal : code(literal)));
}
