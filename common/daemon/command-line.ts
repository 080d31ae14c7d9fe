import { existsSync } from "node:fs";
import { join } from "node:path";
import { Command, CommanderError, InvalidArgumentError, Option } from "commander";

import { clean } from "../text/sanitize.js";
import { systemClock } from "../async/clock.js";
import { DEFAULT_CONFIG_PATH } from "../config/defaults.js";
import { readFileConfig, readOwnSections } from "../config/load.js";
import type { FileConfig } from "../config/model.js";
import { formatWarnings } from "../config/problem.js";
import { bareNumberAdvice, formatDuration, parseDuration } from "../text/duration.js";
import { ClusterduckError } from "../errors.js";
import { EXIT, exitCodeOf } from "../exit-code.js";
import { createLogger } from "../logging/logger.js";
import type { Logger } from "../logging/logger.js";
import { VERSION, VERSION_LINE } from "../version.js";
import { launchDaemon, LaunchFailed } from "./daemonize.js";
import { followFile } from "./follow-file.js";
import { logFilePath } from "./log-files.js";
import type { LogStream } from "./log-files.js";
import type { ProcessId } from "../process/processes.js";
import { askReload } from "./reload.js";
import { assertRuns, signal, stopDaemon } from "./stop.js";
import { supervisorOf } from "./supervisor.js";

export type DaemonIo = {
  readonly out: (text: string) => void;
  readonly err: (text: string) => void;
  /** Ends what follows for ever. */
  readonly signal: AbortSignal;
};

/** What the daemons' command lines differ in. */
export type DaemonProgram = {
  readonly name: string;
  readonly description: string;
  /** Where it keeps things, by its configuration. */
  readonly places: (config: FileConfig) => DaemonPlaces;
  /** One line about a valid configuration, and warnings. */
  readonly summary: (config: FileConfig) => { readonly line: string; readonly warnings: readonly string[] };
  /** Runs in the foreground until told to stop. */
  readonly run: (request: RunRequest) => Promise<void>;
  /** Options of `run` beside the common ones. */
  readonly runOptions?: readonly Option[];
  /** Options of `reload` beside the common ones. */
  readonly reloadOptions?: readonly Option[];
  /** Whether these options of `run` make a configuration file needless. */
  readonly needsNoFile?: (options: Readonly<Record<string, unknown>>) => boolean;
  /** `run -- COMMAND` keeps a server alive instead; left out: `run` takes no words. */
  readonly runServer?: {
    readonly options: readonly Option[];
    readonly run: (
      words: readonly string[],
      request: Pick<RunRequest, "file" | "logger" | "options">,
    ) => Promise<void>;
  };
  /** Commands beside the common ones. */
  readonly addCommands: (context: DaemonCommands) => void;
};

export type DaemonPlaces = {
  readonly pidFile: string | null;
  readonly logDir: string | null;
  /** Pid file and logs go here when their own places are not set. */
  readonly stateDir: string;
};

export type RunRequest = {
  readonly file: string;
  /** Null: `needsNoFile`. */
  readonly config: FileConfig | null;
  readonly pidFile: string | null;
  readonly logger: Logger;
  readonly options: Readonly<Record<string, unknown>>;
};

export type DaemonCommands = {
  readonly program: Command;
  readonly io: DaemonIo;
  readonly exit: (code: number) => void;
  /** Has the program run in the background, or take its configuration if it does; returns once it works. */
  readonly launch: (file: string) => Promise<void>;
  /** Adds `-c FILE` and the like to a command; its action then gets `CommonFlags`. */
  readonly withFile: (command: Command) => Command;
};

export type CommonFlags = {
  readonly config: string;
  readonly pidFile?: string;
  readonly logDir?: string;
};

const READY_TIMEOUT_MS = 30_000;
type StopFlags = { readonly force?: true; readonly timeout: string };

const STOP_TIMEOUT_MS = 15_000;
/** Without a leader a coordinator waits for one before it gives up. */
const RELOAD_TIMEOUT_MS = 60_000;
const LOG_LINES = 50;

/** `-c` may stand before or after the subcommand's name. */
export function configOf(command: Command): string {
  return command.optsWithGlobals<CommonFlags>().config;
}

/** Runs the command line that this process was started with. */
export async function runDaemon(daemon: DaemonProgram): Promise<void> {
  const closed = new AbortController();
  // A reader that goes away (`| head`) ends what follows a log.
  process.stdout.on("error", () => closed.abort());
  process.exitCode = await runDaemonCli(daemon, process.argv.slice(2), {
    // `join` quotes whoever answers, and `status` what proxies say.
    out: (text) => void process.stdout.write(clean(text, { hasColours: false })),
    err: (text) => void process.stderr.write(clean(text, { hasColours: false })),
    signal: closed.signal,
  });
}

/** Runs one command line and gives its exit code. Data goes to stdout, remarks and errors to stderr. */
export async function runDaemonCli(
  daemon: DaemonProgram,
  args: readonly string[],
  io: DaemonIo,
): Promise<number> {
  let exitCode: number = EXIT.ok;
  const program = daemonCommands(daemon, args, io, (code) => (exitCode = code));
  try {
    await program.parseAsync([...args], { from: "user" });
    return exitCode;
  } catch (thrown) {
    // Commander has said it already: help and version are no failures.
    if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? EXIT.ok : EXIT.usage;
    if (!(thrown instanceof ClusterduckError)) throw thrown;
    io.err(`error: ${thrown.message}\n`);
    if (thrown.hint !== undefined) io.err(`  ${thrown.hint}\n`);
    return thrown instanceof LaunchFailed ? thrown.exitCode : exitCodeOf(thrown);
  }
}

/** All that it can be told; `args` decide only whether `run` takes a server's command. */
export function daemonCommands(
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
  const places = (flags: CommonFlags): { pidFile: string; logDir: string } =>
    placesOf(daemon, flags, readFileConfig(flags.config));

  const run = withFile(program.command("run", { isDefault: true }))
    .description("run until stopped by SIGTERM or SIGINT (the default command)")
    .option("-d, --daemon", "run in the background, with a watchdog that restarts it after a crash");
  for (const option of daemon.runOptions ?? []) run.addOption(option);
  const { runServer } = daemon;
  // `run` is also what is meant where no command is named: a misspelt command is no server.
  if (runServer === undefined || args[0] !== "run")
    run.action((flags: CommonFlags & { daemon?: true }) => runOrLaunch(daemon, flags, args, io));
  else {
    for (const option of runServer.options) run.addOption(option);
    run
      .argument("[command...]", "after --: the command of a server to supervise and register as a node")
      .action(async (words: readonly string[], flags: CommonFlags & { daemon?: true }) => {
        if (words.length === 0) {
          const lone = runServer.options.find(
            (option) => run.getOptionValueSource(option.attributeName()) === "cli",
          );
          if (lone === undefined) return runOrLaunch(daemon, flags, args, io);
          throw new ClusterduckError(
            "INVALID_ARGUMENT",
            `${lone.flags} needs a server command, and none was given`,
            {
              hint: `Add the command: ${daemon.name} run ${lone.flags} -- COMMAND`,
            },
          );
        }
        if (flags.daemon === true)
          throw new ClusterduckError(
            "INVALID_ARGUMENT",
            "Cannot use -d with a server command: a supervised server runs in the foreground",
            {
              hint: "Omit -d, and start the command from a service manager such as systemd",
            },
          );
        const options = flags as unknown as Readonly<Record<string, unknown>>;
        const logger = createLogger({ program: daemon.name });
        return runServer.run(words, { file: flags.config, logger, options });
      });
  }

  withFile(program.command("stop"))
    .description("stop the background process")
    .option("--force", "send SIGKILL if the process does not exit in time")
    .option("--timeout <time>", "time to wait for the process to exit", formatDuration(STOP_TIMEOUT_MS))
    .action((flags: CommonFlags & StopFlags) => stop(daemon.name, places(flags).pidFile, flags, io));

  const reloading = withFile(program.command("reload"))
    .description("reload the configuration and certificates; fails if the running process rejects them")
    .addOption(
      new Option(
        "--pid <pid>",
        "process to reload if there is no pid file ($MAINPID in systemd's ExecReload)",
      ).argParser(parseCount),
    );
  for (const option of daemon.reloadOptions ?? []) reloading.addOption(option);
  reloading.action((flags: ReloadFlags) => reload(daemon, flags, io));

  withFile(program.command("validate"))
    .description("check the configuration file and report all errors")
    .action((flags: CommonFlags) => {
      const config = readFileConfig(flags.config);
      const { line, warnings } = daemon.summary(config);
      io.out(`${flags.config} is valid: ${line}\n`);
      warn(io, [...formatWarnings(config, flags.config), ...warnings]);
    });

  withFile(program.command("log"))
    .description("show the log of the background process")
    .argument("[stream]", "stdout or stderr", "stderr")
    .option("-f, --follow", "keep printing new lines")
    .addOption(
      new Option("-n, --lines <count>", "number of lines to show from the end")
        .default(LOG_LINES)
        .argParser(parseCount),
    )
    .action((stream: string, flags: CommonFlags & { follow?: true; lines: number }) =>
      log(logFilePath(places(flags).logDir, daemon.name, asStream(stream)), flags, io),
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
  daemon.addCommands({ program, io, exit, withFile, launch });
  return program;
}

function withFile(command: Command): Command {
  return command
    .option("-c, --config <file>", "configuration file", DEFAULT_CONFIG_PATH)
    .option("--pid-file <file>", "pid file of the background process")
    .option("--log-dir <directory>", "log directory of the background process");
}

async function runOrLaunch(
  daemon: DaemonProgram,
  flags: CommonFlags & { readonly daemon?: true },
  args: readonly string[],
  io: DaemonIo,
): Promise<void> {
  const options = flags as unknown as Readonly<Record<string, unknown>>;
  const needsFile = daemon.needsNoFile?.(options) !== true;
  const config = needsFile ? readFileConfig(flags.config) : null;
  // Under systemd, or as a container's first process, the background would only hide us from who restarts us.
  const supervisor = supervisorOf(process.env, process.pid);
  if (flags.daemon === true && supervisor !== null)
    io.err(`Ignoring -d: ${daemon.name} is already supervised (${supervisor})\n`);
  if (flags.daemon !== true || supervisor !== null) {
    const logger = createLogger({ program: daemon.name });
    for (const message of formatWarnings(config ?? {}, flags.config))
      logger.warn("config.warning", { message });
    const pidFile = flags.pidFile ?? (config === null ? null : daemon.places(config).pidFile);
    await daemon.run({ file: flags.config, config, pidFile, logger, options });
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
    ...placesOf(daemon, flags, config),
    readyTimeoutMs: READY_TIMEOUT_MS,
  });
  io.err(`${daemon.name} is running in the background (pid ${launched.pid}), log: ${launched.stderrLog}\n`);
}

type ReloadFlags = CommonFlags & { readonly pid?: number; readonly yes?: true };

/** The daemon itself reads a file that is wrong, too: it has to know that its file is not what it runs. */
async function reload(daemon: DaemonProgram, flags: ReloadFlags, io: DaemonIo): Promise<void> {
  const { name } = daemon;
  const { config, error } = readForPlaces(flags.config);
  const { pidFile } = placesOf(daemon, flags, config);
  let running: ProcessId;
  try {
    running = assertRuns(name, { pidFile, pid: flags.pid ?? null });
  } catch (thrown) {
    // Where a wrong file says nothing of the pid file, what is wrong with it matters more.
    throw error ?? thrown;
  }
  const { stateDir } = daemon.places(config);
  // The invalid file may have hidden the real state directory.
  if (error instanceof Error && !existsSync(stateDir)) throw error;
  const remarks = await askReload({
    program: name,
    process: running,
    stateDir,
    isAgreed: flags.yes === true,
    signal: () => signal(name, running.pid, "SIGHUP"),
    timeoutMs: RELOAD_TIMEOUT_MS,
  });
  io.err(`${name} (pid ${running.pid}) reloaded its configuration\n`);
  for (const remark of remarks) io.err(`${remark}\n`);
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

/** A configuration, or of one that is wrong what its host's own sections still say of places. */
function readForPlaces(path: string): { readonly config: FileConfig; readonly error: unknown } {
  try {
    return { config: readFileConfig(path), error: null };
  } catch (error) {
    return { config: readOwnSections(path), error };
  }
}

async function stop(program: string, pidFile: string, flags: StopFlags, io: DaemonIo): Promise<void> {
  const isForced = flags.force === true;
  const outcome = await stopDaemon({ program, pidFile, timeoutMs: parseDuration(flags.timeout), isForced });
  if (outcome.kind === "notRunning") {
    throw new ClusterduckError(
      "NOT_RUNNING",
      `Cannot stop ${program}: no running process in pid file "${pidFile}"`,
    );
  }
  io.err(`${program} (pid ${outcome.pid}) ${outcome.wasKilled ? "was killed" : "has stopped"}\n`);
}

async function log(path: string, flags: { follow?: true; lines: number }, io: DaemonIo): Promise<void> {
  const chunks = followFile({
    path,
    lines: flags.lines,
    isFollowing: flags.follow === true,
    signal: io.signal,
    clock: systemClock,
  });
  const decoder = new TextDecoder();
  for await (const chunk of chunks) io.out(decoder.decode(chunk, { stream: true }));
}

function placesOf(
  daemon: DaemonProgram,
  flags: CommonFlags,
  config: FileConfig,
): { pidFile: string; logDir: string } {
  const { pidFile, logDir, stateDir } = daemon.places(config);
  return {
    pidFile: flags.pidFile ?? pidFile ?? join(stateDir, `${daemon.name}.pid`),
    logDir: flags.logDir ?? logDir ?? join(stateDir, "log"),
  };
}

function asStream(word: string): LogStream {
  if (word === "stdout" || word === "stderr") return word;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Unknown log ${JSON.stringify(word)}: expected stdout or stderr`,
  );
}

function parseCount(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("expected a whole number");
}

/** `-d` may stand alone only: commander takes `-dc FILE` apart, and the child must not start a daemon again. */
function withoutDaemonFlag(args: readonly string[]): readonly string[] {
  return args
    .filter((argument) => argument !== "-d" && argument !== "--daemon")
    .map((argument) => (/^-d[a-z]/.test(argument) ? `-${argument.slice(2)}` : argument));
}
