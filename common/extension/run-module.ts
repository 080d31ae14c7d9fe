import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { childExecArgv } from "../process/child.js";
import { runCommand } from "../process/run-command.js";
import type { CommandOutcome, CommandRequest } from "../process/run-command.js";
import type { ModuleResult, ModuleCall, FromModule, ToModule } from "./messages.js";
import type { Logger } from "../logging/logger.js";
import { withLocation } from "./error-location.js";
import { outputLogger } from "./log-output.js";

/** The path of the program that hosts a module. scripts/build.mjs sets the name of the bundled file. */
const PROGRAM = fileURLToPath(
  new URL(import.meta.url.endsWith(".ts") ? "./module-program.ts" : "./duck-module.js", import.meta.url),
);

/** A module's memory limits: the V8 heap, and the whole process. */
const HEAP_MIB = 128;
const MEMORY_MIB = 512;

/** The IPC channel to a module's process. */
export type ModuleChannel = {
  readonly send: (message: ToModule) => void;
};

export type ModuleRequest = Omit<CommandRequest, "file" | "args" | "onMessage" | "onOutput" | "input"> & {
  /** A file, or the folder of an npm package. Absolute. */
  readonly path: string;
  /** Receives the module's output at debug level. */
  readonly logger?: Logger | undefined;
  readonly onMessage: (message: Exclude<FromModule, { kind: "broken" }>, channel: ModuleChannel) => void;
};

export type ModuleExit = {
  readonly command: CommandOutcome;
  /** The error for calls that have no result. */
  readonly error: string;
  /** Whether `error` is an uncaught exception, an unhandled rejection, or a `process.exit` with an error code. */
  readonly hasCrashed: boolean;
};

/**
 * Runs an extension module in its own process. A worker thread would share off-heap memory, child processes and the
 * user id, and cannot be killed during a system call. Resolves when the process has exited; never rejects.
 */
export async function runModule({ path, logger, onMessage, ...request }: ModuleRequest): Promise<ModuleExit> {
  const argv = [...childExecArgv(), PROGRAM, path];
  const { env } = request;
  const crashes: Extract<FromModule, { kind: "broken" }>[] = [];
  const command = await runCommand({
    ...request,
    // A single executable takes no Node.js options on its command line. module-program.ts removes this again.
    env: { ...env, NODE_OPTIONS: `${env["NODE_OPTIONS"] ?? ""} --max-old-space-size=${HEAP_MIB}` },
    file: "/bin/sh",
    // V8 limits only its heap, so ulimit covers the rest.
    args: [
      "-c",
      ULIMIT_SCRIPT,
      String(MEMORY_MIB * 1024 + (codeRangeKib ??= measureCodeRangeKib())),
      process.execPath,
      ...argv,
    ],
    onOutput: outputLogger(logger, path),
    onMessage: (received, child) => {
      const message = received as FromModule;
      if (message.kind === "broken") return void crashes.push(message);
      onMessage(message, {
        // A send fails only if the process is about to exit.
        send: (request) => void (child.connected && child.send(request, () => undefined)),
      });
    },
  });
  const [crash] = crashes;
  if (crash === undefined || isInterrupted(command))
    return { command, error: describeModuleExit(command), hasCrashed: false };
  const error = withLocation(crash.error, crash.stack ?? command.output, path);
  return { command, error, hasCrashed: command.kind === "exited" && command.code !== 0 };
}

/** After a timeout or abort, the module's own error would only describe the interruption. */
function isInterrupted({ kind }: CommandOutcome): boolean {
  return kind === "timedOut" || kind === "aborted";
}

/** Limits the data segment to $0 KiB, then runs the command. A lower hard limit stays in force. */
const ULIMIT_SCRIPT = 'ulimit -d "$0" 2>/dev/null; exec "$@"';

let codeRangeKib: number | undefined;

/**
 * The address space that this Node.js reserves for compiled code: 512 MiB in Node.js 24 on x64. It is mostly unused, but
 * writable, so it counts toward the data limit. Zero without /proc.
 */
function measureCodeRangeKib(): number {
  try {
    const ranges = readFileSync("/proc/self/maps", "utf8").matchAll(/^([\da-f]+)-([\da-f]+) rwxp /gm);
    return [...ranges].reduce(
      (sum, [, start, end]) => sum + (Number(`0x${end}`) - Number(`0x${start}`)) / 1024,
      0,
    );
  } catch {
    return 0;
  }
}

export type ModuleCallOutcome = {
  readonly answer: ModuleResult;
  /** The process's exit status and output. */
  readonly command: CommandOutcome;
};

/** Makes one call to a module in a short-lived process. Never rejects. */
export async function callModule(
  request: Omit<ModuleRequest, "onMessage">,
  call: Omit<ModuleCall, "id">,
): Promise<ModuleCallOutcome> {
  const results: ModuleResult[] = [];
  const { command, error, hasCrashed } = await runModule({
    ...request,
    onMessage: (message, channel) => {
      if (message.kind === "ready") return channel.send({ kind: "call", id: 1, ...call });
      if (message.kind !== "answer") return;
      results.push(message.answer);
      channel.send({ kind: "exit" });
    },
  });
  const [answer] = results;
  // An action's result is its work, so an error in a promise that it did not await counts too.
  const hasFailedLate = hasCrashed && call.part === "action" && call.wish === "run";
  const isUsable =
    answer !== undefined && (answer.kind === "done" ? !hasFailedLate : !isInterrupted(command));
  return { answer: isUsable ? answer : { kind: "failed", error }, command };
}

/** Describes why a module's process exited without a result. */
function describeModuleExit(command: CommandOutcome): string {
  const { output } = command;
  if (/heap out of memory/.test(output)) return `it exceeded the memory limit of ${HEAP_MIB} MiB`;
  switch (command.kind) {
    case "exited":
      return `it exited with code ${command.code} before it finished`;
    case "killed":
      return `it was killed by ${command.signal}`;
    case "timedOut":
      return "it did not finish within the timeout";
    case "aborted":
      return "it was stopped";
    case "notStarted":
      return `it could not be started: ${command.error}`;
  }
}
