import { CommanderError, Option } from "commander";
import type { Command } from "commander";

import { ClusterduckError, messageOf, invalidArgument } from "../common/errors.js";
import { VERSION } from "../common/version.js";
import type { CommandContext } from "./commands/command.js";
import { DuckctlCommand } from "./commands/command.js";
import { loadCommand, addCommandStubs, addHelpHint } from "./commands/commands.js";
import { examplesText } from "./commands/examples.js";
import { EXIT, EXIT_MEANINGS, exitCodeOf } from "../common/exit-code.js";
import type { CliIo } from "./io.js";
import { DEFAULT_SERVER, optionWarnings } from "./input/options.js";
import { sanitizedIo } from "./output/sanitize.js";
import { CSV_FORMAT, FORMATS } from "./output/format.js";
import type { Format } from "./output/format.js";
import type { GlobalOptions } from "./client/session.js";

/** Hidden command that the shell completion scripts call. Its last argument, the word being typed, may be empty. */
const COMPLETE_COMMAND = "__complete";

/** Runs one command line and returns its exit code. Never rejects: errors are printed to standard error. */
export async function runCli(args: readonly string[], terminal: CliIo): Promise<number> {
  const io = sanitizedIo(terminal);
  try {
    const exitCode = await run(args, io);
    return io.signal.aborted ? EXIT.interrupted : exitCode;
  } catch (thrown) {
    if (io.signal.aborted) return EXIT.interrupted;
    printError(thrown, io);
    return exitCodeOf(thrown);
  }
}

/** If commander rejects the command line (before any action runs), tries it as another tool's syntax. */
async function run(args: readonly string[], io: CliIo): Promise<number> {
  let exitCode: number = EXIT.ok;
  let usageError = "";
  const program = buildProgram(
    { io, exit: (code) => void (exitCode = code) },
    (text) => void (usageError += text),
  );
  try {
    await program.parseAsync([...args], { from: "user" });
    return exitCode;
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    if (thrown.exitCode === 0) return EXIT.ok;
    const { translate } = await import("./aliases/translate.js");
    const translation = await translate({
      args,
      program,
      isUnknownCommand: thrown.code === "commander.unknownCommand",
      findReplica: async (cluster) =>
        (await import("./aliases/find-replica.js")).findReplica(io, program.opts<GlobalOptions>(), cluster),
    });
    if (translation?.kind === "alias") return run(translation.args, io);
    if (translation === null) io.err(usageError);
    else
      io.err(
        `error: Not a duckctl command. ${translation.reason}\n${translation.commands.map((line) => `  try: ${line}\n`).join("")}`,
      );
    return EXIT.usage;
  }
}

/** @throws ClusterduckError INVALID_ARGUMENT if DUCK_OUTPUT names an unknown format. */
function defaultFormat({ env }: CliIo): Format {
  const requested = env["DUCK_OUTPUT"] ?? "";
  const format = FORMATS.find((each) => each === (requested === "" ? "table" : requested));
  if (format !== undefined) return format;
  throw invalidArgument(`DUCK_OUTPUT ${JSON.stringify(requested)}`, FORMATS.join(", "), "unset DUCK_OUTPUT");
}

/**
 * Builds the command tree from names only. A command's implementation is loaded when it is invoked.
 * @param writeErr Receives commander's own errors.
 */
export function buildProgram(context: CommandContext, writeErr: CliIo["err"] = context.io.err): Command {
  const { io } = context;
  const program = new DuckctlCommand("duckctl", context)
    .description("Inspect and control clusterduck: health checks, Redis failover and load balancers")
    .version(VERSION, "-V, --version", "print the version")
    .option(
      "-s, --server <host:port,...>",
      `coordinators, tried in order: HOST:PORT, HOST or unix:/PATH (default: DUCK_SERVER, then the context, then ${DEFAULT_SERVER})`,
    )
    .option("--cacert <file>", "CA certificate for TLS (default: DUCK_CACERT)")
    .option("--cert <file>", "client certificate for mTLS (default: DUCK_CERT)")
    .option("--key <file>", "private key of the client certificate (default: DUCK_KEY)")
    .option("--token <token>", "access token; over TLS it needs only --cacert (default: DUCK_TOKEN)")
    .option("--context <name>", "saved connection settings (default: DUCK_CONTEXT, then the current context)")
    .option("--stale", "allow stale data: read from the coordinator without contacting the leader")
    .addOption(
      new Option("-o, --output <format>", "output format; csv only for uptime")
        .choices([...FORMATS, CSV_FORMAT])
        .default(defaultFormat(io), "DUCK_OUTPUT, then table"),
    )
    .durationOption("--timeout <duration>", "how long to wait for a response", "10s")
    .enablePositionalOptions(false)
    .configureOutput({ writeOut: io.out, writeErr })
    .addHelpText("afterAll", ({ command }) => examplesText(command))
    .addHelpText("after", exitCodesText)
    .exitOverride();

  addCommandStubs(program);
  const loadSubcommand = (command: Command): Promise<void> => loadCommand(command, context);
  program
    // The built-in help command would not load the command that it describes.
    .helpCommand(false)
    .command("help [command...]")
    .description("display help for command")
    .action(async (words: string[]) => {
      await program.parseAsync([...words, "--help"], { from: "user" });
    });
  program
    .command(`${COMPLETE_COMMAND} [words...]`, { hidden: true })
    .allowUnknownOption()
    .action(async (words: string[]) => {
      const { completionsFor, serverIn } = await import("./completion/completion.js");
      const names = async () =>
        (await import("./completion/live-names.js")).fetchLiveNames(io, serverIn(words));
      const candidates = await completionsFor(program, words, { load: loadSubcommand, names });
      for (const { word, description } of candidates) io.out(`${word}\t${description}\n`);
    });
  addHelpHint(program);
  program.hook("preSubcommand", (_program, command) => loadSubcommand(command));
  program.hook("preAction", async (_program, command) => {
    rejectEmptyArguments(command);
    for (const warning of optionWarnings(command)) io.err(`warning: ${warning}\n`);
    const { output } = program.opts<{ output: string }>();
    if (output === CSV_FORMAT) assertPrintsCsv(command);
    if (output !== "yaml") return;
    const { prepareYaml } = await import("./output/print.js");
    await prepareYaml();
  });
  return program;
}

function exitCodesText(): string {
  const lines = Object.entries(EXIT_MEANINGS).map(([code, meaning]) => `  ${code.padEnd(4)} ${meaning}`);
  return ["", "Exit codes:", ...lines].join("\n");
}

/** @throws ClusterduckError INVALID_ARGUMENT */
function assertPrintsCsv(command: Command): void {
  if (["uptime", "help", COMPLETE_COMMAND].includes(command.name())) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Only duckctl uptime prints CSV: use --output with one of ${FORMATS.join(", ")}`,
  );
}

/** Free-text options, which may be empty. */
const MAY_BE_EMPTY = new Set(["reason"]);

/**
 * An empty argument usually comes from an unset shell variable. Treating it as omitted would widen the command to all
 * clusters, or send it to the wrong server.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
function rejectEmptyArguments(command: Command): void {
  if (command.name() === COMPLETE_COMMAND) return;
  const names = command.registeredArguments.map((argument) => argument.name());
  const emptyIndex = command.args.findIndex((word) => word === "");
  const [option] = Object.entries(command.optsWithGlobals()).find(
    ([name, value]) => value === "" && !MAY_BE_EMPTY.has(name),
  ) ?? [null];
  if (emptyIndex === -1 && option === null) return;
  const what = option === null ? `<${names[Math.min(emptyIndex, names.length - 1)]}>` : `--${option}`;
  throw new ClusterduckError("INVALID_ARGUMENT", `${what} is empty: give it a value or omit it`);
}

function printError(thrown: unknown, io: CliIo): void {
  const message = thrown instanceof ClusterduckError ? thrown.message : `Unexpected: ${messageOf(thrown)}`;
  io.err(`error: ${message}\n`);
  const hint = thrown instanceof ClusterduckError ? thrown.hint : undefined;
  if (hint !== undefined) io.err(`  try: ${hint}\n`);
}
