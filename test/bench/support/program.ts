import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** A child process of a benchmark. */
export type BenchProcess = {
  readonly pid: number;
  readonly child: ChildProcess;
  /** The tail of its stdout and stderr. */
  output(): string;
  /** Kills the process and waits for its exit. Idempotent. */
  stop(): Promise<void>;
};

export type BenchProcessOptions = {
  readonly command: string;
  readonly args: readonly string[];
  /** The process is ready once its output matches. If null, it is ready as soon as it is spawned. */
  readonly readyWhen: RegExp | null;
  readonly hasIpc?: boolean;
  readonly env?: Readonly<Record<string, string | undefined>>;
};

const START_TIMEOUT_MS = 60_000;
const OUTPUT_LENGTH_MAX = 16_000;

/** @throws Error with the process's output if it exits or is not ready within a minute. */
export async function startProgram(options: BenchProcessOptions): Promise<BenchProcess> {
  const { command, args, readyWhen, hasIpc = false, env = process.env } = options;
  const child = spawn(command, args, {
    env,
    stdio: ["ignore", "pipe", "pipe", ...(hasIpc ? (["ipc"] as const) : [])],
  });
  let text = "";
  let onText: () => void = () => undefined;
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding("utf8").on("data", (chunk: string) => {
      text = (text + chunk).slice(-OUTPUT_LENGTH_MAX);
      onText();
    });
  }
  const stop = async (): Promise<void> => {
    if (hasExited(child)) return;
    const exited = once(child, "exit");
    child.kill("SIGKILL");
    await exited;
  };
  const problem = await new Promise<string | null>((resolve) => {
    const timer = setTimeout(() => resolve("not ready in time"), START_TIMEOUT_MS);
    const settle = (value: string | null): void => {
      clearTimeout(timer);
      resolve(value);
    };
    onText = () => {
      if (readyWhen?.test(text) === true) settle(null);
    };
    child.once("error", (error) => settle(error.message));
    child.once("exit", (code, signal) => settle(`exited with ${signal ?? `exit code ${code ?? "none"}`}`));
    if (readyWhen === null) child.once("spawn", () => settle(null));
  });
  onText = () => undefined;
  if (problem !== null || child.pid === undefined) {
    await stop();
    throw new Error(`Cannot start ${command} ${args.join(" ")}: ${problem ?? "no process"}:\n${text}`);
  }
  return { pid: child.pid, child, output: () => text, stop };
}

/** A command prefix that pins a process to CPU 0 with real-time priority, for measuring on a shared machine. */
export const ALONE_ON_CPU = ["taskset", "-c", "0", "chrt", "-r", "5"] as const;

/** Starts a built clusterduck daemon through bin/. `prefix` is a wrapper command such as ALONE_ON_CPU. */
export function startBuiltDaemon(
  program: "duck-agent" | "duck-coordinator",
  configFile: string,
  prefix: readonly string[] = [],
  checkout = fileURLToPath(new URL("../../..", import.meta.url)),
): Promise<BenchProcess> {
  const bin = join(checkout, "bin", `${program}.js`);
  const [command, ...args] = [...prefix, process.execPath, bin, "-c", configFile];
  return startProgram({
    command,
    args,
    readyWhen: program === "duck-agent" ? /agent\.started/ : /coordinator\.started/,
  });
}

function hasExited(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
}
