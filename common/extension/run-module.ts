import { fileURLToPath } from "node:url";
import { childExecArgv } from "../process/child-exec-argv.js";
import { runCommand } from "../process/run-command.js";
import type { CommandOutcome, CommandRequest } from "../process/run-command.js";
import type { Answer, Call, FromModule, ToModule } from "./messages.js";

/** The bundle's name for it stands in scripts/build.mjs. */
const PROGRAM = fileURLToPath(
  new URL(import.meta.url.endsWith(".ts") ? "./module-program.ts" : "./duck-module.js", import.meta.url),
);

/** What a module may take, MiB: its objects, and all of its memory together. */
const HEAP_MIB = 128;
const MEMORY_MIB = 512;

/** The way to the module's process. */
export type ModuleLine = {
  readonly send: (message: ToModule) => void;
  /** It then ends. */
  readonly hangUp: () => void;
};

export type ModuleRequest = Omit<CommandRequest, "file" | "args" | "onMessage" | "input"> & {
  /** A file, or the folder of an npm package. Absolute. */
  readonly path: string;
  readonly onMessage: (message: FromModule, line: ModuleLine) => void;
};

/**
 * Runs a user's module in a process of its own. A worker thread would share too much: memory beside the heap, children,
 * and the user that it runs as; and one that is stuck in a system call cannot be ended. Never rejects; settles when the
 * process has ended.
 */
export function runModule({ path, onMessage, ...request }: ModuleRequest): Promise<CommandOutcome> {
  const words = [...childExecArgv(), PROGRAM, path];
  const { env } = request;
  return runCommand({
    ...request,
    // Not on the command line, where a single executable takes no options of Node's. module-program.ts takes it out again.
    env: { ...env, NODE_OPTIONS: `${env["NODE_OPTIONS"] ?? ""} --max-old-space-size=${HEAP_MIB}` },
    file: "/bin/sh",
    // V8 minds its own heap only; the rest is the system's to refuse.
    args: ["-c", LIMITED, String(MEMORY_MIB * 1024), process.execPath, ...words],
    onMessage: (message, child) =>
      onMessage(message as FromModule, {
        // Should it not arrive, the process is about to end.
        send: (told) => void (child.connected && child.send(told, () => undefined)),
        hangUp: () => void (child.connected && child.disconnect()),
      }),
  });
}

/** Where less is allowed already, that stays. */
const LIMITED = 'ulimit -d "$0" 2>/dev/null; exec "$@"';

export type CallOutcome = {
  readonly answer: Answer;
  /** How its process ended, and what it wrote. */
  readonly command: CommandOutcome;
};

/** Asks a module one thing, in a process that ends afterwards. Never rejects. */
export async function callModule(
  request: Omit<ModuleRequest, "onMessage">,
  call: Omit<Call, "id">,
): Promise<CallOutcome> {
  const told: Answer[] = [];
  const command = await runModule({
    ...request,
    onMessage: (message, line) => {
      if (message.kind === "ready") return line.send({ kind: "call", id: 1, ...call });
      if (message.kind === "pong") return;
      told.push(message.kind === "answer" ? message.answer : { kind: "failed", error: message.error });
      line.hangUp();
    },
  });
  const [answer] = told;
  // At the end of its time it may still say that it was interrupted.
  const isInterrupted = command.kind === "timedOut" || command.kind === "aborted";
  const isHeard = answer !== undefined && (answer.kind === "done" || !isInterrupted);
  return { answer: isHeard ? answer : { kind: "failed", error: whyEnded(command) }, command };
}

/** Why a module's process has ended though nobody asked it to. */
export function whyEnded(command: CommandOutcome): string {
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
