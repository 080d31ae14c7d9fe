import pino from "pino";
import { mapValues } from "../map-values.js";
import { isJournal, withPriority } from "./journal.js";
import { STANDARD_KEYS } from "./log-format.js";
import { formatLogLine } from "./log-line.js";
import { LogTail } from "./log-tail.js";
import { sanitize } from "../text/sanitize.js";
import { truncate } from "../text/truncate.js";
import { invalidArgument, messageOf } from "../errors.js";

/**
 * Structured logging with one line per event. `event` is a stable name (`node.state_changed`). Variable data goes into
 * `fields`, with units in their names. Use `error` if an operator must act, `warn` for what may become an error, `info`
 * for a change, and `debug` for detail.
 */
export interface Logger {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
  /** Check this before computing expensive debug fields. */
  isDebugEnabled(): boolean;
  /** A component's logger: `child("health").child("verdict")` is named `health:verdict`. */
  child(name: string): Logger;
  /** The latest lines of the whole program, as JSON. */
  readonly tail: LogTail;
}

export type LogFields = Readonly<Record<string, unknown>>;
export type LogLevel = "debug" | "info" | "warn" | "error";

export type LoggerOptions = {
  readonly program: string;
  /** The minimum level. Default: info. */
  readonly level?: LogLevel;
  /** The loggers that write debug lines, such as `*`, `raft,health:*` or `*,-raft`. Default: $DEBUG. */
  readonly debug?: string;
  /** Takes whole lines, each with its newline. Default: stderr. */
  readonly write?: (line: string) => void;
  /** Write text instead of JSON. Default: DUCK_LOG_FORMAT, or else whether stderr is a terminal. */
  readonly isTextFormat?: boolean;
  /** Colours in text lines. Default: detected from the terminal and NO_COLOR. */
  readonly hasColours?: boolean;
};

/** The limit for each string field. */
const TEXT_MAX_CHARS = 10_000;

/**
 * Creates a program's root logger. It writes synchronously, so that a crash loses no line.
 * @throws ClusterduckError INVALID_ARGUMENT for an invalid DUCK_LOG_FORMAT.
 */
export function createLogger(options: LoggerOptions): Logger {
  const isTerminal = options.write === undefined && process.stderr.isTTY;
  const isTextFormat = options.isTextFormat ?? (options.write === undefined && wantsText(isTerminal));
  const hasColours = options.hasColours ?? (isTerminal && process.stderr.hasColors());
  const write = options.write ?? stderrWriter();
  const baseLevel = options.level ?? "info";
  const hasPriorities = options.write === undefined && isJournal(2);
  const tail = new LogTail();
  const root = pino(
    {
      level: baseLevel,
      base: { program: options.program },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    {
      write: (json) => {
        // JSON allows raw U+2028 in a string, but readers such as Node's readline end a line there.
        const line = sanitize(json, { hasColours: false });
        const text = isTextFormat ? formatLogLine(line, hasColours) : line;
        write(hasPriorities ? withPriority((JSON.parse(line) as { level: LogLevel }).level, text) : text);
        tail.add(line);
      },
    },
  );
  const isSelected = debugSelector(options.debug ?? process.env["DEBUG"] ?? "");
  if (isSelected("")) root.level = "debug";
  return wrap(root, "");

  function wrap(target: pino.Logger, name: string): Logger {
    return {
      debug: (event, fields) => {
        if (target.isLevelEnabled("debug")) target.debug(lineOf(name, event, fields));
      },
      info: (event, fields) => target.info(lineOf(name, event, fields)),
      warn: (event, fields) => target.warn(lineOf(name, event, fields)),
      error: (event, fields) => target.error(lineOf(name, event, fields)),
      isDebugEnabled: () => target.isLevelEnabled("debug"),
      tail,
      child: (part) => {
        const path = name === "" ? part : `${name}:${part}`;
        const level = isSelected(path) ? "debug" : baseLevel;
        // The name is added to each line, because nested pino bindings would repeat the key.
        return wrap(target.child({}, { level }), path);
      },
    };
  }
}

function wantsText(isTerminal: boolean): boolean {
  const format = process.env["DUCK_LOG_FORMAT"] ?? "";
  if (format === "") return isTerminal;
  if (format === "text" || format === "json") return format === "text";
  throw invalidArgument(`DUCK_LOG_FORMAT ${JSON.stringify(format)}`, "text or json");
}

function lineOf(name: string, event: string, fields: LogFields | undefined): Record<string, unknown> {
  const line: Record<string, unknown> = name === "" ? { event } : { part: name, event };
  for (const [key, value] of Object.entries(fields ?? {})) {
    line[STANDARD_KEYS.has(key) ? `${key}_` : key] = toLogValue(value);
  }
  return line;
}

function toLogValue(value: unknown): unknown {
  return value instanceof Error ? describeError(value) : limitLength(value);
}

function describeError(error: Error & { code?: unknown; hint?: unknown }): Record<string, unknown> {
  const { code, cause, hint } = error;
  return {
    message: limitLength(messageOf(error)),
    ...(typeof code === "string" ? { code } : {}),
    ...(typeof hint === "string" ? { hint: limitLength(hint) } : {}),
    // An error with a code is expected. Any other is a bug and needs its stack.
    ...(typeof code === "string" ? {} : { stack: limitLength(error.stack) }),
    ...(cause === undefined ? {} : { cause: limitLength(messageOf(cause)) }),
  };
}

/** Truncates a string, because it may quote untrusted input, which could fill the disk. */
function limitLength(value: unknown): unknown {
  return typeof value === "string" ? truncate(value, TEXT_MAX_CHARS) : value;
}

function stderrWriter(): (line: string) => void {
  const destination = pino.destination({ dest: 2, sync: true });
  // A closed stderr must not crash the program.
  destination.on("error", () => undefined);
  return (line) => void destination.write(line);
}

/** Writes nothing: for tests and one-shot commands. */
export const silentLogger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  isDebugEnabled: () => false,
  child: () => silentLogger,
  tail: new LogTail(),
};

/** For a process whose parent writes its log. Errors become plain data, and debug lines are dropped. */
export function forwardingLogger(
  forward: (level: LogLevel, event: string, fields: LogFields) => void,
): Logger {
  const logger: Logger = {
    ...silentLogger,
    info: (event, fields = {}) => forward("info", event, mapValues(fields, toLogValue)),
    warn: (event, fields = {}) => forward("warn", event, mapValues(fields, toLogValue)),
    error: (event, fields = {}) => forward("error", event, mapValues(fields, toLogValue)),
    child: () => logger,
  };
  return logger;
}

/**
 * Matches logger names against a `DEBUG` value. Patterns are separated by commas or spaces, `*` is a wildcard, and a
 * leading `-` excludes and takes precedence. `health:*` also matches `health`. The root logger has the empty name,
 * which only `*` matches.
 */
export function debugSelector(text: string): (name: string) => boolean {
  const globs = text.split(/[\s,]+/).filter((glob) => glob !== "" && glob !== "-");
  const included = globs.filter((glob) => !glob.startsWith("-")).map(patternOf);
  const excluded = globs.filter((glob) => glob.startsWith("-")).map((glob) => patternOf(glob.slice(1)));
  return (name) =>
    included.some((pattern) => pattern.test(name)) && !excluded.some((pattern) => pattern.test(name));
}

function patternOf(glob: string): RegExp {
  const optionalTail = glob.endsWith(":*") ? "(:.*)?" : "";
  const head = optionalTail === "" ? glob : glob.slice(0, -2);
  const escaped = head.split("*").map((part) => part.replaceAll(/[.+?^${}()|[\]\\]/g, "\\$&"));
  return new RegExp(`^${escaped.join(".*")}${optionalTail}$`);
}
