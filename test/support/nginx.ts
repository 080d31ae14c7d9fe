import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";

import { childrenOf, commandLineOf } from "../../agent/appliers/file/health/process-table.js";
import { needProgram } from "./needs.js";
import { until } from "./until.js";

export type NginxServer = {
  /** The master's process id. */
  readonly pid: number;
  /** The last 8,000 characters of nginx's stderr. */
  output(): string;
  /** The pids of the workers that accept new connections. */
  workers(): Promise<readonly number[]>;
  /** Kills the master and its workers with SIGKILL, like a crash. */
  crash(): Promise<void>;
  /** Kills nginx if it is still running. Idempotent. */
  stop(): Promise<void>;
};

/** Directives for an `http` block. The compiled-in folders exist only if root has installed and started nginx. */
export function temporaryPaths(folder: string): string {
  return ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path "${folder}/temporary";`)
    .join(" ");
}

/** Starts nginx and waits until it has workers and has written `pidFile`, which its configuration must name. */
export async function startNginx(options: {
  readonly file: string;
  readonly pidFile: string;
  /** The base directory for relative paths. */
  readonly prefix?: string;
}): Promise<NginxServer> {
  needProgram("nginx");
  const prefix = options.prefix === undefined ? [] : ["-p", options.prefix];
  // Use a separate process group, so that `crash` kills the workers and nothing else.
  const child = spawn("nginx", [...prefix, "-c", options.file, "-g", "daemon off;"], {
    stdio: ["ignore", "ignore", "pipe"],
    detached: true,
  });
  let text = "";
  const appendOutput = (chunk: Buffer): void => void (text = (text + chunk.toString()).slice(-8_000));
  child.stderr.on("data", appendOutput);
  child.on("error", (error) => appendOutput(Buffer.from(error.message)));
  const hasExited = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const pid = child.pid ?? 0;
  const workers = async (): Promise<readonly number[]> => {
    const all = await Promise.all(
      (await childrenOf(pid)).map(async (worker) => ({ worker, command: await commandLineOf(worker) })),
    );
    return all.flatMap(({ worker, command }) => (/worker process\s*$/.test(command) ? worker : []));
  };
  const crash = async (): Promise<void> => {
    if (hasExited() || child.pid === undefined) return;
    const exit = once(child, "exit");
    process.kill(-child.pid, "SIGKILL");
    await exit;
  };
  const isReady = async (): Promise<boolean> =>
    Number(await readFile(options.pidFile, "utf8").catch(() => "")) === pid && (await workers()).length > 0;
  await until(async () => hasExited() || (await isReady()), "nginx started");
  if (hasExited()) throw new Error(`nginx did not start:\n${text}`);
  return { pid, output: () => text, workers, crash, stop: crash };
}
