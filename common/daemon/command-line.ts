/** The subcommands that duck-agent and duck-coordinator share: run, stop, reload, validate, log and version. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Option } from "commander";
import { Command, CommanderError, InvalidArgumentError } from "commander";

import { sanitize } from "../text/sanitize.js";
import { systemClock } from "../async/clock.js";
import { DEFAULT_CONFIG_PATH } from "../config/defaults.js";
import { readStartFile } from "../config/files/last-good-file.js";
import type { StartFile } from "../config/files/last-good-file.js";
import { readFileConfig, readDaemonSections } from "../config/load.js";
import type { FileConfig } from "../config/model.js";
import { formatWarnings } from "../config/problems/problem.js";
import { bareNumberAdvice, formatDuration, parseDuration } from "../text/duration.js";
import { ClusterduckError } from "../errors.js";
import { EXIT, exitCodeOf } from "../exit-code.js";
import { isJournal, withPriority } from "../logging/journal.js";
import { createLogger } from "../logging/logger.js";
import type { Logger } from "../logging/logger.js";
import { VERSION, VERSION_LINE } from "../version.js";
import { launchDaemon, LaunchFailed, logFilePath } from "./daemonize.js";
import type { LogStream } from "./daemonize.js";
import { keepOwnerOf } from "./file-owner.js";
import { followFile } from "./follow-file.js";
import { asRoot, isSystemdService, mainPidOf } from "./systemd/installed-service.js";
import type { ProcessId } from "../process/processes.js";
import { logRuntimeWarnings } from "./runtime-warnings.js";
import { requestReload } from "./reload.js";
import { findRunningDaemon, signalDaemon, stopDaemon } from "./stop.js";
import { supervisorOf } from "./systemd/systemd.js";

export type DaemonIo = {
  readonly out: (text: string) => void;
  readonly err: (text: string) => void;
  /** Stops commands that run until interrupted, such as `log --follow`. */
  readonly signal: AbortSignal;
};

/** The parts of the command line that are specific to one daemon. */
export type DaemonProgram = {
  readonly name: string;
  readonly description: string;
  readonly paths: (config: FileConfig) => DaemonPaths;
  /** A one-line summary of a valid configuration, and warnings about it. */
  readonly summary: (config: FileConfig) => { readonly line: string; readonly warnings: readonly string[] };
  /** Runs the daemon in the foreground until it is stopped. */
  readonly run: (request: RunRequest) => Promise<void>;
  /** Additional options of `run`. */
  readonly runOptions?: readonly Option[];
  /** Additional options of `reload`. */
  readonly reloadOptions?: readonly Option[];
  /** Whether `run` works without a configuration file, given these options. */
  readonly needsNoFile?: (options: Readonly<Record<string, unknown>>) => boolean;
  /** Implements `run -- COMMAND`, which supervises a server. Without it, `run` takes no arguments. */
  readonly runServer?: {
    readonly options: readonly Option[];
    readonly run: (
      argv: readonly string[],
      request: Pick<RunRequest, "file" | "logger" | "options">,
    ) => Promise<void>;
  };
  readonly addCommands: (context: DaemonCommands) => void;
};

export type DaemonPaths = {
  readonly pidFile: string | null;
  readonly logDir: string | null;
  /** The default location of the pid file and the logs. */
  readonly stateDir: string;
};

export type RunRequest = {
  readonly file: string;
  /** The parsed configuration file. Null if `needsNoFile` returned true. */
  readonly start: StartFile | null;
  readonly pidFile: string | null;
  readonly logger: Logger;
  readonly options: Readonly<Record<string, unknown>>;
};

/** What a daemon's `addCommands` receives to add its own subcommands. */
export type DaemonCommands = {
  readonly program: Command;
  readonly io: DaemonIo;
  readonly exit: (code: number) => void;
  /** Starts the daemon in the background, or reloads it if it is running. Resolves when it is ready. */
  readonly launch: (file: string) => Promise<void>;
  /** Adds the `CommonFlags` options, such as `-c FILE`, to a command. */
  readonly withCommonFlags: (command: Command) => Command;
};

export type CommonFlags = {
  readonly config: string;
  readonly pidFile?: string;
  readonly logDir?: string;
};

const READY_TIMEOUT_MS = 30_000;
type RunFlags = CommonFlags & { readonly daemon?: true };
type StopFlags = CommonFlags & { readonly force?: true; readonly timeout: string };

const STOP_TIMEOUT_MS = 15_000;
/** Long, because a coordinator waits for a leader before it fails a reload. */
const RELOAD_TIMEOUT_MS = 60_000;
const LOG_LINES = 50;

/** `-c` may come before or after the subcommand. */
export function configPathOf(command: Command): string {
  return command.optsWithGlobals<CommonFlags>().config;
}

/** Runs the command line that this process was started with. */
export async function runDaemon(daemon: DaemonProgram): Promise<void> {
  const closed = new AbortController();
  // Stop following a log when the reader closes the pipe (`| head`).
  process.stdout.on("error", () => closed.abort());
  process.exitCode = await runDaemonCli(daemon, process.argv.slice(2), {
    out: writerTo(process.stdout),
    err: writerTo(process.stderr),
    signal: closed.signal,
  });
}

function writerTo(stream: typeof process.stdout | typeof process.stderr): (text: string) => void {
  const hasPriorities = isJournal(stream.fd);
  return (untrusted) => {
    // `join` prints remote responses, and `status` proxy output.
    const text = sanitize(untrusted, { hasColours: false });
    const level = text.startsWith("error: ") ? "error" : text.startsWith("warning: ") ? "warn" : "info";
    stream.write(hasPriorities ? withPriority(level, text) : text);
  };
}

/** Runs a command line and returns its exit code. Data goes to stdout, notes and errors to stderr. */
export async function runDaemonCli(
  daemon: DaemonProgram,
  args: readonly string[],
  io: DaemonIo,
): Promise<number> {
  let exitCode: number = EXIT.ok;
  const program = buildDaemonCommands(daemon, args, io, (code) => (exitCode = code));
  try {
    await program.parseAsync([...args], { from: "user" });
    return exitCode;
  } catch (thrown) {
    // Commander has printed its message. It also throws for --help and --version, with exit code 0.
    if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? EXIT.ok : EXIT.usage;
    if (!(thrown instanceof ClusterduckError)) throw thrown;
    io.err(`error: ${thrown.message}\n${thrown.hint === undefined ? "" : `  ${thrown.hint}\n`}`);
    return thrown instanceof LaunchFailed ? thrown.exitCode : exitCodeOf(thrown);
  }
}

/** Builds the command tree. `args` only determines whether `run` accepts a server command. */
export function buildDaemonCommands(
  daemon: DaemonProgram,
  args: readonly string[],
  io: DaemonIo,
  exit: (code: number) => void,
): Command {
  const program = new Command(daemon.name)
    .description(daemon.description)
    .version(VERSION)
    .exitOverride()
    .showHelpAfterError("(use --help for usage)")
    .configureOutput({ writeOut: io.out, writeErr: io.err })
    .hook("preAction", (_program, command) => warn(io, durationWarnings(command)));
  const paths = (flags: CommonFlags) => resolvePaths(daemon, flags, readFileConfig(flags.config));

  const run = withCommonFlags(program.command("run", { isDefault: true }))
    .description("run until stopped by SIGTERM or SIGINT (the default command)")
    .option("-d, --daemon", "run in the background, with a watchdog that restarts it after a crash");
  for (const option of daemon.runOptions ?? []) run.addOption(option);
  program.addHelpText("after", () => defaultCommandHelp(run));
  const { runServer } = daemon;
  // `run` is also the default command, and a misspelt subcommand must not be started as a server.
  if (runServer === undefined || args[0] !== "run")
    run.action((flags: RunFlags) => runOrLaunch(daemon, flags, args, io));
  else {
    for (const option of runServer.options) run.addOption(option);
    run
      .argument("[command...]", "after --: the command of a server to supervise and register as a node")
      .action(async (argv: readonly string[], flags: RunFlags) => {
        if (argv.length === 0) {
          const serverOption = runServer.options.find(
            (option) => run.getOptionValueSource(option.attributeName()) === "cli",
          );
          if (serverOption === undefined) return runOrLaunch(daemon, flags, args, io);
          throw new ClusterduckError(
            "INVALID_ARGUMENT",
            `${serverOption.flags} needs a server command, and none was given`,
            `Add the command: ${daemon.name} run ${serverOption.flags} -- COMMAND`,
          );
        }
        if (flags.daemon === true)
          throw new ClusterduckError(
            "INVALID_ARGUMENT",
            "Cannot use -d with a server command: a supervised server runs in the foreground",
            "Omit -d, and start the command from a service manager such as systemd",
          );
        const logger = createLogger({ program: daemon.name });
        logRuntimeWarnings(logger);
        return runServer.run(argv, { file: flags.config, logger, options: flags });
      });
  }

  withCommonFlags(program.command("stop"))
    .description("stop the background process")
    .option("--force", "send SIGKILL if the process does not exit in time")
    .option("--timeout <time>", "time to wait for the process to exit", formatDuration(STOP_TIMEOUT_MS))
    .action((flags: StopFlags) => stop(daemon.name, paths(flags).pidFile, flags, io));

  const reloadCommand = withCommonFlags(program.command("reload"))
    .description("reload the configuration and certificates; fails if the running process rejects them")
    .option(
      "--pid <pid>",
      "process to reload if there is no pid file ($MAINPID in systemd's ExecReload)",
      parseCount,
    );
  for (const option of daemon.reloadOptions ?? []) reloadCommand.addOption(option);
  reloadCommand.action((flags: ReloadFlags) => reload(daemon, flags, io));

  withCommonFlags(program.command("validate"))
    .description("check the configuration file and report all errors")
    .action(async (flags: CommonFlags) => {
      const config = readFileConfig(flags.config);
      const { line, warnings } = daemon.summary(config);
      const { validateFileModules } = await import("../extension/validate-uses.js");
      const moduleWarnings = await validateFileModules(config);
      io.out(`${flags.config} is valid: ${line}\n`);
      warn(io, [...formatWarnings(config, flags.config), ...warnings, ...moduleWarnings]);
    });

  withCommonFlags(program.command("log"))
    .description("show the log of the background process")
    .argument("[stream]", "stdout or stderr", "stderr")
    .option("-f, --follow", "keep printing new lines")
    .option("-n, --lines <count>", "number of lines to show from the end", parseCount, LOG_LINES)
    .action((stream: string, flags: CommonFlags & { follow?: true; lines: number }) =>
      printLog(logFilePath(paths(flags).logDir, daemon.name, parseStreamName(stream)), flags, io),
    );

  program
    .command("version")
    .description("print the version and the commit it was built from")
    .action(() => io.out(VERSION_LINE));

  const launch = async (config: string): Promise<void> => {
    try {
      await runOrLaunch(daemon, { config, daemon: true }, ["run", "-c", config], io);
    } catch (thrown) {
      if (!(thrown instanceof ClusterduckError) || thrown.code !== "ALREADY_RUNNING") throw thrown;
      await reload(daemon, { config }, io);
    }
  };
  daemon.addCommands({ program, io, exit, withCommonFlags, launch });
  return program;
}

/** Commander's help omits the options of a default command, although they work without its name. */
function defaultCommandHelp(command: Command): string {
  const width = Math.max(...command.options.map(({ flags }) => flags.length));
  const help = command.createHelp();
  const rows = command.options.map((option) =>
    help.formatItem(option.flags, width, help.optionDescription(option), help),
  );
  return `\nOptions of ${command.name()}, the default command:\n${rows.join("\n")}`;
}

function withCommonFlags(command: Command): Command {
  return command
    .option("-c, --config <file>", "configuration file", DEFAULT_CONFIG_PATH)
    .option("--pid-file <file>", "pid file of the background process")
    .option("--log-dir <directory>", "log directory of the background process");
}

async function runOrLaunch(
  daemon: DaemonProgram,
  flags: RunFlags,
  args: readonly string[],
  io: DaemonIo,
): Promise<void> {
  const needsFile = daemon.needsNoFile?.(flags) !== true;
  const start = needsFile ? readStartFile(flags.config, (each) => daemon.paths(each).stateDir) : null;
  const config = start?.config ?? null;
  // Under systemd or as a container's init process, detaching would hide the daemon from its supervisor.
  const supervisor = supervisorOf(process.env, process.pid);
  if (flags.daemon === true && supervisor !== null)
    io.err(`Ignoring -d: ${daemon.name} is already supervised (${supervisor})\n`);
  if (flags.daemon !== true || supervisor !== null) {
    if (config !== null) keepOwnerOf(daemon.paths(config).stateDir);
    const logger = createLogger({ program: daemon.name });
    logRuntimeWarnings(logger);
    for (const message of formatWarnings(config ?? {}, flags.config))
      logger.warn("config.warning", { message });
    const pidFile = flags.pidFile ?? (config === null ? null : daemon.paths(config).pidFile);
    await daemon.run({ file: flags.config, start, pidFile, logger, options: flags });
    return;
  }
  if (config === null) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      "Cannot run in the background without a configuration file: add -c FILE",
    );
  }
  warn(io, formatWarnings(config, flags.config));
  const launched = await launchDaemon({
    program: daemon.name,
    args: withoutDaemonFlag(args),
    ...resolvePaths(daemon, flags, config),
    readyTimeoutMs: READY_TIMEOUT_MS,
  });
  io.err(`${daemon.name} is running in the background (pid ${launched.pid}), log: ${launched.stderrLog}\n`);
}

type ReloadFlags = CommonFlags & { readonly pid?: number; readonly yes?: true; readonly keep?: true };

/** Runs `reload`. Signals the daemon even if the file is invalid, so it knows that its configuration is out of date. */
async function reload(daemon: DaemonProgram, flags: ReloadFlags, io: DaemonIo): Promise<void> {
  const { name } = daemon;
  const { config, error } = readConfigForPaths(flags.config);
  const { pidFile } = resolvePaths(daemon, flags, config);
  let running: ProcessId;
  try {
    const isOfSystemd = flags.pidFile === undefined && isSystemdService(name, flags.config);
    running = findRunningDaemon(name, { pidFile, pid: flags.pid ?? (isOfSystemd ? mainPidOf(name) : null) });
  } catch (thrown) {
    // An invalid file may have hidden the pid file's path, so its error is the more useful one.
    throw error ?? thrown;
  }
  const { stateDir } = daemon.paths(config);
  // The invalid file may have hidden the real state directory.
  if (error instanceof Error && !existsSync(stateDir)) throw error;
  const notes = await requestReload({
    program: name,
    process: running,
    stateDir,
    isAgreed: flags.yes === true,
    keepsRunning: flags.keep === true,
    signal: () => signalDaemon(name, running.pid, "SIGHUP"),
    timeoutMs: RELOAD_TIMEOUT_MS,
  });
  io.err(`${name} (pid ${running.pid}) reloaded its configuration\n`);
  for (const note of notes) io.err(`${note}\n`);
  warn(io, formatWarnings(config, flags.config));
}

function durationWarnings(command: Command): readonly string[] {
  return command.options.flatMap((option) => {
    const text: unknown = command.getOptionValue(option.attributeName());
    const isDuration = /<(time|duration)>/.test(option.flags) && typeof text === "string";
    const advice = isDuration ? bareNumberAdvice(text, 1_000) : null;
    return advice === null ? [] : [`${option.long} ${String(text)}: ${advice}`];
  });
}

function warn(io: DaemonIo, warnings: readonly string[]): void {
  for (const warning of warnings) io.err(`warning: ${warning}\n`);
}

/** Reads the configuration. If it is invalid, returns the error and the host's own sections, for their paths. */
function readConfigForPaths(path: string): { readonly config: FileConfig; readonly error: unknown } {
  try {
    return { config: readFileConfig(path), error: null };
  } catch (error) {
    return { config: readDaemonSections(path), error };
  }
}

async function stop(program: string, pidFile: string, flags: StopFlags, io: DaemonIo): Promise<void> {
  const isForced = flags.force === true;
  const outcome = await stopDaemon({ program, pidFile, timeoutMs: parseDuration(flags.timeout), isForced });
  if (outcome.kind === "notRunning") {
    throw new ClusterduckError(
      "NOT_RUNNING",
      `Cannot stop ${program}: no running process in pid file "${pidFile}"`,
      isSystemdService(program, flags.config)
        ? `To stop the systemd service: ${asRoot(`systemctl stop ${program}`)}`
        : {},
    );
  }
  io.err(`${program} (pid ${outcome.pid}) ${outcome.wasKilled ? "was killed" : "has stopped"}\n`);
}

async function printLog(path: string, flags: { follow?: true; lines: number }, io: DaemonIo): Promise<void> {
  const { lines, follow: isFollowing = false } = flags;
  const chunks = followFile({ path, lines, isFollowing, signal: io.signal, clock: systemClock });
  const decoder = new TextDecoder();
  for await (const chunk of chunks) io.out(decoder.decode(chunk, { stream: true }));
}

function resolvePaths(daemon: DaemonProgram, flags: CommonFlags, config: FileConfig) {
  const { pidFile, logDir, stateDir } = daemon.paths(config);
  return {
    pidFile: flags.pidFile ?? pidFile ?? join(stateDir, `${daemon.name}.pid`),
    logDir: flags.logDir ?? logDir ?? join(stateDir, "log"),
  };
}

function parseStreamName(name: string): LogStream {
  if (name === "stdout" || name === "stderr") return name;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Unknown log ${JSON.stringify(name)}: expected stdout or stderr`,
  );
}

function parseCount(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("expected a whole number");
}

/** Removes `-d`, also from combined flags such as `-dc FILE`, so that the child does not daemonize again. */
function withoutDaemonFlag(args: readonly string[]): readonly string[] {
  return args
    .filter((argument) => argument !== "-d" && argument !== "--daemon")
    .map((argument) => (/^-d[a-z]/.test(argument) ? `-${argument.slice(2)}` : argument));
}
