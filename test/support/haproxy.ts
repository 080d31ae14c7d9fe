import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { setTimeout as delay } from "node:timers/promises";

import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { needProgram } from "./needs.js";

export type HaproxyServer = {
  /** The master's process id. */
  readonly pid: number;
  readonly masterSocket: string;
  /** The last 8,000 characters of HAProxy's stdout and stderr. */
  output(): string;
  /** Kills the master and its workers with SIGKILL, like a crash. */
  crash(): Promise<void>;
  /** Kills HAProxy if it is still running. Idempotent. */
  stop(): Promise<void>;
};

const START_TIMEOUT_MS = 60_000;

export function isOlderThanTwo(minor: number): boolean {
  return isOlderThan(2, minor);
}

/** Compares the version of the first HAProxy in PATH. Change PATH to test another one. */
export function isOlderThan(major: number, minor: number): boolean {
  const version = /version (\d+)\.(\d+)/.exec(
    execFileSync(needProgram("haproxy"), ["-v"], { encoding: "utf8" }),
  );
  return (Number(version?.[1]) - major || Number(version?.[2]) - minor) < 0;
}

/** Starts HAProxy in master-worker mode with a master socket, and waits until a worker responds. */
export async function startHaproxy(options: {
  readonly files: readonly string[];
  /** The path of the socket to create. The system limits it to 107 bytes. */
  readonly masterSocket: string;
  readonly pidFile?: string;
  /** The working directory. */
  readonly folder?: string;
  /** Added to the environment of the test process. */
  readonly environment?: Readonly<Record<string, string>>;
}): Promise<HaproxyServer> {
  needProgram("haproxy");
  const { files, masterSocket, pidFile, folder, environment = {} } = options;
  const args = ["-W", "-db", "-S", masterSocket, ...(pidFile === undefined ? [] : ["-p", pidFile])];
  // Use a separate process group, so that `crash` kills the workers and nothing else.
  const child = spawn("haproxy", [...args, ...files.flatMap((file) => ["-f", file])], {
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
    env: { ...process.env, ...environment },
    ...(folder === undefined ? {} : { cwd: folder }),
  });
  let text = "";
  const appendOutput = (chunk: Buffer): void => {
    text = (text + chunk.toString()).slice(-8_000);
  };
  child.stdout.on("data", appendOutput);
  child.stderr.on("data", appendOutput);
  child.on("error", (error) => appendOutput(Buffer.from(error.message)));

  const crash = async (): Promise<void> => {
    if (hasExited(child) || child.pid === undefined) return;
    const exit = once(child, "exit");
    process.kill(-child.pid, "SIGKILL");
    await exit;
  };
  if (!(await isServing(child, masterSocket)) || child.pid === undefined) {
    await crash();
    throw new Error(`haproxy did not start:\n${text}`);
  }
  return { pid: child.pid, masterSocket, output: () => text, crash, stop: crash };
}

async function isServing(child: ChildProcess, masterSocket: string): Promise<boolean> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (performance.now() < deadline && !hasExited(child)) {
    // Since HAProxy 3.1, a worker is listed before it has read its configuration, so query the worker itself.
    const response = await queryHaproxy(masterSocket, "@1 show info").catch(() => "");
    if (/^Pid: /m.test(response)) return true;
    await delay(10);
  }
  return false;
}

function hasExited(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null;
}
