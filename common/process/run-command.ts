import { spawn } from "node:child_process";
import type { ChildProcess, ChildProcessByStdio } from "node:child_process";
import { statSync } from "node:fs";
import { Socket } from "node:net";
import type { Readable, Writable } from "node:stream";

import { systemClock } from "../async/clock.js";
import { signalGroups, stopGroups } from "./process-group.js";
import { withoutServiceManager } from "../daemon/systemd/systemd.js";
import { messageOf, tryOr } from "../errors.js";
import { isLaunchFailure, launchAs } from "../system/users.js";
import type { UserAccount } from "../system/users.js";
import { OutputTail } from "./output-tail.js";

export type CommandRequest = {
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd?: string;
  readonly env: Readonly<NodeJS.ProcessEnv>;
  /** Written to its standard input, which is then closed. */
  readonly input?: string;
  /** After this long its whole process group gets SIGTERM, and SIGKILL `killAfterMs` later. Milliseconds. */
  readonly timeoutMs: number;
  readonly killAfterMs?: number;
  /** Kill its background processes when it exits. For commands that run repeatedly. */
  readonly killsBackground?: boolean;
  /** How much of the end of its output is kept. Bytes. */
  readonly outputBytes: number;
  /** Default: the user of this process. */
  readonly user?: UserAccount | undefined;
  /** Stops the command in the same way as the timeout. */
  readonly signal?: AbortSignal | undefined;
  /** Called synchronously with the pid, which is also the process group id. */
  readonly onStarted?: (pid: number) => void;
  /** Receives all of its stdout and stderr. */
  readonly onOutput?: ((chunk: Buffer) => void) | undefined;
  /** Opens an IPC channel to a Node.js program and receives its messages. */
  readonly onMessage?: (message: unknown, child: ChildProcess) => void;
};

export type CommandOutcome = CommandEnd & {
  /** The last `outputBytes` of stdout and stderr, interleaved. */
  readonly output: string;
  readonly durationMs: number;
};

type CommandEnd =
  | { readonly kind: "exited"; readonly code: number }
  | { readonly kind: "killed"; readonly signal: string }
  | { readonly kind: "timedOut" }
  | { readonly kind: "aborted" }
  | { readonly kind: "notStarted"; readonly error: string };

const KILL_AFTER_MS = 2_000;
/** How long to wait for more output after the exit. A background process may keep the pipes open. */
const DRAIN_MS = 100;

type Child = ChildProcessByStdio<Writable, Readable, Readable>;

/** Explains a failed start. `spawn` itself reports a missing working directory as a missing program. */
function describeSpawnError({ cwd }: CommandRequest, error: Error): string {
  const isFolder = cwd === undefined || tryOr(() => statSync(cwd).isDirectory(), false);
  return isFolder ? messageOf(error) : `its working directory "${cwd}" does not exist`;
}

/** Runs a command in its own process group, so that a timeout also stops its children. Never rejects. */
export function runCommand(request: CommandRequest): Promise<CommandOutcome> {
  const startedAtMs = performance.now();
  const tail = new OutputTail(request.outputBytes);
  return new Promise((resolve) => {
    let child: Child;
    try {
      child = spawnCommand(request);
    } catch (thrown) {
      resolve({ kind: "notStarted", error: messageOf(thrown), output: "", durationMs: 0 });
      return;
    }
    if (child.pid !== undefined) request.onStarted?.(child.pid);
    let stopCause: "timedOut" | "aborted" | null = null;
    const groups = child.pid === undefined ? [] : [child.pid];
    let stopped: Promise<unknown> = Promise.resolve();
    let finishDrain: (() => void) | null = null;
    const stop = (cause: "timedOut" | "aborted"): void => {
      if (stopCause !== null) return;
      // The command has already exited, so only stop waiting for its output.
      if (finishDrain !== null) return finishDrain();
      stopCause = cause;
      const deadlineMs = systemClock.monotonicMs() + (request.killAfterMs ?? KILL_AFTER_MS);
      stopped = stopGroups(groups, { clock: systemClock, deadlineMs });
    };
    const onAbort = (): void => stop("aborted");
    const cancelDeadline = systemClock.deadline(request.timeoutMs, () => stop("timedOut"));
    request.signal?.addEventListener("abort", onAbort, { once: true });
    if (request.signal?.aborted === true) onAbort();

    const settle = (outcome: CommandEnd): void => {
      cancelDeadline();
      request.signal?.removeEventListener("abort", onAbort);
      if (request.killsBackground === true) signalGroups(groups, "SIGKILL");
      for (const output of [child.stdout, child.stderr]) {
        if (child.pid === undefined || request.killsBackground === true) output.destroy();
        else discardRest(output);
      }
      resolve({ ...outcome, output: tail.text(), durationMs: performance.now() - startedAtMs });
    };

    for (const output of [child.stdout, child.stderr])
      output.on("data", (chunk: Buffer) => {
        tail.append(chunk);
        request.onOutput?.(chunk);
      });
    child.on("message", (message) => request.onMessage?.(message, child));
    // A command may close its input without reading it.
    child.stdin.on("error", () => undefined);
    child.stdin.end(request.input ?? "");
    child.once("error", (error) => {
      if (child.pid === undefined) settle({ kind: "notStarted", error: describeSpawnError(request, error) });
    });
    child.once("exit", (code, signal) => {
      const finish = (): void => {
        cancelDrain();
        child.off("close", finish);
        const cause = stopCause;
        if (cause !== null) void stopped.then(() => settle({ kind: cause }));
        else if (request.user !== undefined && isLaunchFailure(code, tail.text()))
          settle({ kind: "notStarted", error: tail.text().trim() });
        else if (code !== null) settle({ kind: "exited", code });
        else settle({ kind: "killed", signal: signal ?? "unknown" });
      };
      finishDrain = finish;
      const cancelDrain = systemClock.deadline(DRAIN_MS, finish);
      child.once("close", finish);
    });
  });
}

function spawnCommand(request: CommandRequest): Child {
  const { file, args, ...options } = launchAs(request.user, {
    ...request,
    env: withoutServiceManager(request.env),
  });
  return spawn(file, args, {
    ...options,
    detached: true,
    stdio: request.onMessage === undefined ? "pipe" : ["pipe", "pipe", "pipe", "ipc"],
    ...(request.cwd === undefined ? {} : { cwd: request.cwd }),
  }) as Child;
}

/**
 * Discards further output. A program that the command left running (`nohup … &`) still holds this stream, and would die
 * of SIGPIPE without a reader. `cat` reads it, because that program may outlive this process.
 */
function discardRest(output: Readable): void {
  if (output.readableEnded || output.destroyed) return;
  if (startReader(output)) output.destroy();
  else if (output instanceof Socket) output.resume().unref();
}

function startReader(input: Readable): boolean {
  try {
    const reader = spawn("cat", {
      stdio: [input, "ignore", "ignore"],
      detached: true,
      cwd: "/",
      env: { PATH: process.env["PATH"] ?? "/usr/bin:/bin" },
    });
    reader.on("error", () => undefined).unref();
    return reader.pid !== undefined;
  } catch {
    return false;
  }
}
