import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { join, relative } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

/** A line of a program's log. */
export type LoggedEvent = Readonly<Record<string, unknown>> & { readonly event: string };

export type RunningProgram = {
  readonly pid: number;
  /** Everything logged so far, oldest first. */
  readonly events: readonly LoggedEvent[];
  /** The stderr output that is not a JSON log line. */
  readonly text: () => string;
  /**
   * Returns the first matching log line, waiting for it if necessary.
   * @throws Error with the program's output if the program exits first, or after a minute.
   */
  readonly event: (matches: (line: LoggedEvent) => boolean) => Promise<LoggedEvent>;
  readonly signal: (signal: NodeJS.Signals) => void;
  /** Resolves with the exit code, or with null if a signal killed the program. */
  readonly ended: Promise<number | null>;
  /** Sends SIGKILL and resolves when the program has exited. Idempotent. */
  readonly kill: () => Promise<void>;
};

/** Starting three programs concurrently can take 20 s on a busy test machine. */
const EVENT_TIMEOUT_MS = 60_000;
/** A program that has exited emits no "close" event while one of its children holds its stderr. */
const EXIT_POLL_MS = 250;
/** An optional folder for a copy of each program's log, for debugging flaky tests. */
const LOGS = process.env["DUCK_TESTS_LOGS"];
const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Runs one of the programs in bin/ as a user would. `npm test` builds them first.
 * @param wrapper A command prefix that execs the program, such as `ip netns exec NAME`.
 * @param root The folder that contains bin/. Default: this package.
 */
export function runProgram(
  name: "duck-agent" | "duck-coordinator" | "duckctl",
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>> = process.env,
  wrapper: readonly string[] = [],
  root = ROOT,
): RunningProgram {
  const [command = "", ...rest] = [...wrapper, process.execPath, join(root, "bin", `${name}.js`), ...args];
  const child = spawn(command, rest, { stdio: ["ignore", "ignore", "pipe"], env });
  const events: LoggedEvent[] = [];
  let plainOutput = "";
  const waiters = new Set<() => void>();
  const wakeAll = (): void => waiters.forEach((wake) => wake());
  const nextEventOrExit = (): Promise<void> =>
    new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        waiters.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, EXIT_POLL_MS);
      waiters.add(wake);
    });
  child.on("close", wakeAll);
  const copy = LOGS === undefined ? null : createWriteStream(join(LOGS, `${name}-${child.pid}.log`));
  createInterface({ input: child.stderr }).on("line", (line) => {
    copy?.write(`${line}\n`);
    const logged = parseLine(line);
    const isWarning = logged?.event === "daemon.runtime_warning" || /^\(node:\d+\) /.test(line);
    // Uncaught, so that it fails whichever test is running. An earlier release can no longer be corrected.
    if (isWarning && relative(root, ROOT) === "")
      throw new Error(`${name} printed a warning of Node ${process.version}: ${line}`);
    if (logged === null) plainOutput += `${line}\n`;
    else {
      events.push(logged);
      wakeAll();
    }
  });
  return {
    pid: child.pid ?? 0,
    events,
    text: () => plainOutput,
    event: async (matches) => {
      const deadlineMs = performance.now() + EVENT_TIMEOUT_MS;
      for (;;) {
        const found = events.find(matches);
        if (found !== undefined) return found;
        if (hasEnded(child) || performance.now() > deadlineMs) {
          const last = events.slice(-5).map((line) => JSON.stringify(line));
          throw new Error(`${name} never logged what was awaited:\n${plainOutput}${last.join("\n")}`);
        }
        await nextEventOrExit();
      }
    },
    signal: (signal) => void child.kill(signal),
    ended: once(child, "close").then(([code]) => code as number | null),
    kill: async () => {
      if (hasEnded(child)) return;
      const ended = once(child, "exit");
      child.kill("SIGKILL");
      await ended;
    },
  };
}

function hasEnded(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
}

function parseLine(line: string): LoggedEvent | null {
  if (!line.startsWith("{")) return null;
  try {
    return JSON.parse(line) as LoggedEvent;
  } catch {
    return null;
  }
}
