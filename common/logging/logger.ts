import pino from "pino";
import { formatLogLine } from "./log-line.js";
import { LogTail } from "./log-tail.js";
import { shortened } from "../text/truncate.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { debugSelector } from "./debug-names.js";

/**
 * One event, one line, when something changes. `event` is a stable name (`node.state_changed`), what
 * varies goes into `fields`, with units in their names.
 * `error`: someone must act; `warn`: it may become an error; `info`: a change; `debug`: detail.
 */
export interface Logger {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
  /** Whether `debug` writes: ask before computing costly fields. */
  isDebugEnabled(): boolean;
  /** A logger of a part: `child("health").child("verdict")` is named `health:verdict`. */
  child(name: string): Logger;
  /** The newest lines of all parts, as JSON. */
  readonly tail: LogTail;
}

export type LogFields = Readonly<Record<string, unknown>>;
export type LogLevel = "debug" | "info" | "warn" | "error";

export type LoggerOptions = {
  /** `duck-agent`, `duck-coordinator`, `duckctl`. */
  readonly program: string;
  /** The least level written. Default: info. */
  readonly level?: LogLevel;
  /**
   * Names of parts whose debug lines are written, as in the environment variable DEBUG:
   * `*`, `raft,health:*`, `*,-raft`. Default: that variable.
   */
  readonly debug?: string;
  /** Takes whole lines, each with its newline. Default: stderr. */
  readonly write?: (line: string) => void;
  /** Lines for people rather than JSON. Default: what DUCK_LOG_FORMAT says, else whether stderr is a terminal. */
  readonly isForPeople?: boolean;
  /** Colours in lines for people. Default: what the terminal and NO_COLOR say. */
  readonly hasColours?: boolean;
};

/** Of one text in a line. */
const TEXT_MAX_CHARS = 10_000;
/** Keys that every line has; a field of the same name gets an underscore behind it. */
const RESERVED = new Set(["level", "time", "program", "part", "event"]);

/**
 * Makes the logger of a program. Writes synchronously, so that a crash loses no line.
 * @throws ClusterduckError INVALID_ARGUMENT for a DUCK_LOG_FORMAT that there is not.
 */
export function createLogger(options: LoggerOptions): Logger {
  const isTerminal = options.write === undefined && process.stderr.isTTY;
  const isForPeople = options.isForPeople ?? (options.write === undefined && wantsText(isTerminal));
  const hasColours = options.hasColours ?? (isTerminal && process.stderr.hasColors());
  const write = options.write ?? stderrWriter();
  const tail = new LogTail();
  const root = pino(
    {
      level: options.level ?? "info",
      base: { program: options.program },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    {
      write: (line) => {
        write(isForPeople ? formatLogLine(line, hasColours) : line);
        tail.add(line);
      },
    },
  );
  const isSelected = debugSelector(options.debug ?? process.env["DEBUG"] ?? "");
  if (isSelected("")) root.level = "debug";
  return wrap(root, "", { isSelected, baseLevel: options.level ?? "info", tail });
}

function wantsText(isTerminal: boolean): boolean {
  const format = process.env["DUCK_LOG_FORMAT"] ?? "";
  if (format === "") return isTerminal;
  if (format === "text" || format === "json") return format === "text";
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid DUCK_LOG_FORMAT ${JSON.stringify(format)}: expected text or json`,
  );
}

type Rules = {
  readonly isSelected: (name: string) => boolean;
  readonly baseLevel: LogLevel;
  readonly tail: LogTail;
};

function wrap(target: pino.Logger, name: string, rules: Rules): Logger {
  return {
    debug: (event, fields) => {
      if (target.isLevelEnabled("debug")) target.debug(lineOf(event, fields));
    },
    info: (event, fields) => target.info(lineOf(event, fields)),
    warn: (event, fields) => target.warn(lineOf(event, fields)),
    error: (event, fields) => target.error(lineOf(event, fields)),
    isDebugEnabled: () => target.isLevelEnabled("debug"),
    tail: rules.tail,
    child: (part) => {
      const path = name === "" ? part : `${name}:${part}`;
      const level = rules.isSelected(path) ? "debug" : rules.baseLevel;
      // The part is a field of each line, not a pino binding: a binding of a child's child repeats the key.
      return wrap(target.child({}, { level }), path, rules);
    },
  };

  function lineOf(event: string, fields: LogFields | undefined): Record<string, unknown> {
    const line: Record<string, unknown> = name === "" ? { event } : { part: name, event };
    for (const [key, value] of Object.entries(fields ?? {})) {
      line[RESERVED.has(key) ? `${key}_` : key] = plain(value);
    }
    return line;
  }
}

function plain(value: unknown): unknown {
  return value instanceof Error ? describeError(value) : shown(value);
}

function describeError(error: Error): Record<string, unknown> {
  const code = (error as { code?: unknown }).code;
  const { cause } = error;
  const hint = (error as { hint?: unknown }).hint;
  return {
    message: shown(messageOf(error)),
    ...(typeof code === "string" ? { code } : {}),
    ...(typeof hint === "string" ? { hint: shown(hint) } : {}),
    // Errors with a code are expected ones and explain themselves; the rest is a bug that needs its stack.
    ...(typeof code === "string" ? {} : { stack: shown(error.stack) }),
    ...(cause === undefined ? {} : { cause: shown(messageOf(cause)) }),
  };
}

/** It may quote what somebody has sent, and that would fill the disk. */
function shown(value: unknown): unknown {
  return typeof value === "string" ? shortened(value, TEXT_MAX_CHARS) : value;
}

function stderrWriter(): (line: string) => void {
  const destination = pino.destination({ dest: 2, sync: true });
  // Nobody reads our log any more: that must not end the program.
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

/** For a process whose lines another one writes: errors among the fields become plain data. Details are left out. */
export function forwardingLogger(
  forward: (level: LogLevel, event: string, fields: LogFields) => void,
): Logger {
  const at =
    (level: LogLevel) =>
    (event: string, fields: LogFields = {}): void =>
      forward(
        level,
        event,
        Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, plain(value)])),
      );
  const logger: Logger = {
    ...silentLogger,
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    child: () => logger,
  };
  return logger;
}
