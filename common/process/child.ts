import { fork } from "node:child_process";
import type { ChildProcess, ForkOptions } from "node:child_process";

export type ChildExit = {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** For messages: "SIGKILL", "exit code 3", or the message of `spawnError`. */
  readonly cause: string;
  /** Set if the process could not be started. `code` is 1 then. */
  readonly spawnError?: Error;
};

/** Starts one of clusterduck's helper programs. Their bundle names are listed in scripts/build.mjs. */
export function forkHelper(program: URL, options: ForkOptions): ChildProcess {
  return fork(program, [], { ...options, execArgv: childExecArgv() });
}

/** Resolves when the process has exited. To see a failed start too, call it directly after `spawn`. Never rejects. */
export function exitOf(child: ChildProcess): Promise<ChildExit> {
  return new Promise((resolve) => {
    const onExit = (code: number | null, signal: NodeJS.Signals | null): void =>
      resolve({ code, signal, cause: signal ?? `exit code ${code}` });
    if (child.exitCode !== null || child.signalCode !== null) return onExit(child.exitCode, child.signalCode);
    child.once("exit", onExit).on("error", (error) => {
      // With a pid, the error is about a signal or a message, and the process is still running.
      if (child.pid === undefined)
        resolve({ code: 1, signal: null, cause: error.message, spawnError: error });
    });
  });
}

/** The Node.js options for a child process: this process's, without the debugger, whose port is in use. */
export function childExecArgv(): string[] {
  return process.execArgv.filter((option) => !option.startsWith("--inspect"));
}
