import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";

import { needProgram } from "./needs.js";
import { until } from "./until.js";

export type EnvoyServer = {
  readonly pid: number;
  /** The last 8,000 characters of Envoy's stdout and stderr. */
  readonly output: () => string;
  /** Fetches a path from the admin interface. Requires the `admin` option. */
  readonly ask: (path: string) => Promise<string>;
  /** Kills Envoy with SIGKILL, like a crash. Idempotent. */
  readonly stop: () => Promise<void>;
};

/** Starts Envoy with a configuration file. If `admin` is set, waits until Envoy is ready. */
export async function startEnvoy(options: {
  readonly file: string;
  /** The host:port of the admin interface, as set in the file. */
  readonly admin?: string;
  readonly name?: string;
}): Promise<EnvoyServer> {
  const { file, admin, name } = options;
  const args = ["-c", file, "--use-dynamic-base-id", "--concurrency", "1", "--log-level", "warning"];
  const child = spawn(
    needProgram("envoy"),
    [...args, ...(name === undefined ? [] : ["--service-node", name])],
    {
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
  let text = "";
  const appendOutput = (chunk: Buffer): void => {
    text = (text + chunk.toString()).slice(-8_000);
  };
  child.stdout.on("data", appendOutput);
  child.stderr.on("data", appendOutput);
  // Rejects if Envoy is not installed.
  await once(child, "spawn");
  const ask = async (path: string): Promise<string> => (await fetch(`http://${admin ?? ""}${path}`)).text();
  const stop = async (): Promise<void> => {
    if (hasExited(child)) return;
    const exit = once(child, "exit");
    child.kill("SIGKILL");
    await exit;
  };
  if (admin !== undefined) {
    await until(async () => {
      if (hasExited(child)) throw new Error(`envoy did not start:\n${text}`);
      return (await ask("/ready").catch(() => "")).startsWith("LIVE");
    }, "a ready Envoy");
  }
  return { pid: child.pid ?? 0, output: () => text, ask, stop };
}

function hasExited(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
}
