import type { Command } from "commander";

import { EXAMPLES, pathOf } from "../../cli/commands/examples.js";
import { VERSION } from "../../common/version.js";
import { commandsOf, commandTrees } from "../command-trees.js";

/** Generates the man pages, by file name, from the help texts of every command. */
export async function manualPages(): Promise<Readonly<Record<string, string>>> {
  const { tool, daemons } = await commandTrees();
  const pages = [...daemons.map((program) => ({ program, section: 8 })), { program: tool, section: 1 }];
  return Object.fromEntries(
    pages.map(({ program, section }) => [
      `${program.name()}.${section}`,
      manualPage(
        program,
        section,
        pages
          .filter((each) => each.program !== program)
          .map((each) => `${each.program.name()}(${each.section})`),
      ),
    ]),
  );
}

function manualPage(program: Command, section: number, others: readonly string[]): string {
  const name = program.name();
  return [
    `.TH ${name.toUpperCase()} ${section} "" "clusterduck ${VERSION}" "clusterduck"`,
    ".SH NAME",
    escapeRoff(`${name} - ${program.description()}`),
    ".SH SYNOPSIS",
    `.B ${escapeRoff(usageOf(program))}`,
    ".SH OPTIONS",
    ...argumentsAndOptionsOf(program),
    ...(examplesOf(program).length === 0 ? [] : [".SH EXAMPLES", ...examplesOf(program)]),
    ...commandSections(program),
    ".SH SEE ALSO",
    escapeRoff([...others, "https://github.com/kakserpom/clusterduck"].join(", ")),
    "",
  ].join("\n");
}

/** One section for each group of the program's help. */
function commandSections(program: Command): readonly string[] {
  const headings = new Set(commandsOf(program).map((command) => command.helpGroup()));
  return [...headings].flatMap((heading) => [
    heading === "" ? ".SH COMMANDS" : `.SH ${escapeRoff(heading.replace(/:$/, "").toUpperCase())}`,
    ...commandsOf(program)
      .filter((command) => command.helpGroup() === heading)
      .flatMap(describe),
  ]);
}

function examplesOf(command: Command): readonly string[] {
  const examples = EXAMPLES[pathOf(command)] ?? [];
  return examples.flatMap(([purpose, line]) => [".TP", escapeRoff(purpose), `.B ${escapeRoff(line)}`]);
}

function describe(command: Command): readonly string[] {
  return [
    `.SS ${escapeRoff(usageOf(command))}`,
    command.description().split("\n\n").map(escapeRoff).join("\n.PP\n"),
    ...argumentsAndOptionsOf(command),
    ...(examplesOf(command).length === 0 ? [] : [".PP", "Examples:", ...examplesOf(command)]),
    ...commandsOf(command).flatMap(describe),
  ];
}

function usageOf(command: Command): string {
  return command.createHelp().commandUsage(command);
}

function argumentsAndOptionsOf(command: Command): readonly string[] {
  const help = command.createHelp();
  const items = [
    ...help
      .visibleArguments(command)
      .map((each) => [help.argumentTerm(each), help.argumentDescription(each)]),
    ...help
      .visibleOptions(command)
      .filter((option) => option.long !== "--help")
      .map((each) => [help.optionTerm(each), help.optionDescription(each)]),
  ];
  return items.flatMap(([term = "", description = ""]) => [
    ".TP",
    `.B ${escapeRoff(term)}`,
    escapeRoff(description),
  ]);
}

/** Escapes roff control characters, and makes hyphens render as ASCII so that options can be copied. */
function escapeRoff(plain: string): string {
  return plain
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replaceAll("\n", "\n.br\n")
    .replace(/^(?=[.'])/, "\\&");
}
