import { readlink, realpath, stat } from "node:fs/promises";
import { resolve } from "node:path";

import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import { identifyProcess } from "../../../common/process/processes.js";
import { ClusterduckError } from "../../../common/errors.js";
import { runCommand } from "../../../common/process/run-command.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import type { ApplierOptions } from "../applier.js";
import type { ProxyLink, RuntimeStatus } from "../file/driver.js";
import {
  childrenOf,
  commandLineOf,
  areWorkersSuspended,
  parsePidFile,
  processStartMs,
} from "../file/health/process-table.js";

/*
 * Infers what nginx runs from its processes: it reads its files only when it starts new workers. nginx cannot report
 * its configuration, and a Unix socket for that would be left behind by a crash and block the restart.
 */

const MASTER = "nginx: master process";
const DEFAULT_PID_FILE = "/run/nginx.pid";
/** Tolerated clock error. Starting nginx this soon after a change costs one needless reload. */
const TOLERANCE_MS = 500;

type PidSource = Pick<ApplierOptions["target"], "reload" | "path" | "extraFiles">;

export function createProcessLink({ target, mode }: Pick<ApplierOptions, "target" | "mode">): ProxyLink {
  const inspect = async (): Promise<RuntimeStatus> => {
    const { pidFile, master, command } = await findMaster(target);
    const worker = command.startsWith(MASTER) ? await findOldestWorker(master) : null;
    if (worker === null) {
      const hasPidFile = target.reload.kind === "pidFile";
      const problem = hasPidFile
        ? notRunningError(pidFile)
        : `no nginx process matches pid file "${pidFile}"; set reload: { pid_file: FILE }`;
      return { kind: "unknown", problem, reason: hasPidFile ? "failed" : "notConfigured" };
    }
    const writtenMs = (await stat(target.path).catch(() => null))?.ctimeMs ?? Infinity;
    const difference = mode === "file" ? await wrongFileError(command, target) : "";
    return {
      kind: "known",
      running: {
        worker: worker.id,
        marker: null,
        isNewerThanFile: worker.startedMs > writtenMs + TOLERANCE_MS,
      },
      isMatched: difference === "",
      difference,
      commands: 0,
      note: "",
    };
  };
  return {
    inspect,
    reconcile: inspect,
    worker: async () => {
      const status = await inspect();
      return status.kind === "known" ? status.running.worker : null;
    },
  };
}

/** The base directory of relative paths (`-p`) of the running nginx. Null if it uses the compiled-in default. */
export async function findNginxPrefix(target: PidSource): Promise<string | null> {
  const { master, command } = await findMaster(target);
  const given = command.startsWith(MASTER) ? optionOf(command, "p") : undefined;
  if (given === undefined) return null;
  return resolve(await readlink(`/proc/${master}/cwd`).catch(() => "/"), given);
}

/**
 * A liveness check through the process table. Never resolves if all workers are suspended, like a query to a hung
 * proxy. @throws ClusterduckError UNREACHABLE if nginx is not running.
 */
export async function checkNginxAlive(target: PidSource): Promise<null> {
  const { pidFile, master, command } = await findMaster(target);
  if (!command.startsWith(MASTER)) throw new ClusterduckError("UNREACHABLE", notRunningError(pidFile));
  return (await areWorkersSuspended(master)) ? new Promise(() => undefined) : null;
}

export function notRunningError(pidFile: string): string {
  return `nginx is not running: no nginx process matches pid file "${pidFile}"`;
}

/** The process that the pid file names. Its `command` is empty if it does not exist. */
async function findMaster(target: PidSource): Promise<{ pidFile: string; master: number; command: string }> {
  const pidFile = await findPidFile(target);
  const master = parsePidFile(await readOrEmpty(pidFile));
  return { pidFile, master, command: await commandLineOf(master) };
}

/** The configured pid file, or else the one in nginx's main file, or else the default. */
async function findPidFile({ reload, path, extraFiles }: PidSource): Promise<string> {
  if (reload.kind === "pidFile") return reload.path;
  const text = await readOrEmpty(extraFiles[0] ?? path);
  const [directive] = directivesOf([/^[ \t]*pid\s[^;]*;.*/m.exec(text)?.[0] ?? ""]);
  return directive?.[1] ?? DEFAULT_PID_FILE;
}

/** The master's title joins its arguments without quotes, so a value extends to the next option. */
function optionOf(command: string, letter: "c" | "p"): string | undefined {
  return command
    .split(/ -(?=[cegpq])/)
    .slice(1)
    .findLast((option) => option.startsWith(letter))
    ?.slice(1)
    .trim();
}

/** The oldest worker that is not shutting down. It changes after a successful reload, but not a failed one. */
async function findOldestWorker(
  master: number,
): Promise<{ readonly id: string; readonly startedMs: number } | null> {
  const children = await Promise.all(
    (await childrenOf(master)).map(async (pid) => ({ pid, command: await commandLineOf(pid) })),
  );
  const current = children.filter(
    ({ command }) => command.startsWith("nginx: worker process") && !command.includes("shutting down"),
  );
  const workers = current.flatMap(({ pid }) => identifyProcess(pid) ?? []);
  const [oldest] = workers.sort(
    (left, right) => Number(left.start) - Number(right.start) || left.pid - right.pid,
  );
  if (oldest === undefined) return null;
  return { id: `${oldest.pid} ${oldest.start}`, startedMs: processStartMs(oldest) };
}

/** An error if nginx was started with a different main file. Empty if it was not, or if that is unknown. */
async function wrongFileError(command: string, { path, program }: ApplierOptions["target"]): Promise<string> {
  const given = optionOf(command, "c") ?? (await defaultConfigPath(program));
  if (given === null || !given.startsWith("/")) return "";
  const real = async (file: string): Promise<string> => realpath(file).catch(() => file);
  if ((await real(given)) === (await real(path))) return "";
  return `nginx was started with "${given}"; start it with "nginx -c ${path}", or use mode: include`;
}

async function defaultConfigPath(program: string): Promise<string | null> {
  const { output } = await runCommand({
    file: program,
    args: ["-V"],
    env: {},
    timeoutMs: 5_000,
    outputBytes: 16_384,
  });
  return /--conf-path=(\S+)/.exec(output)?.[1] ?? null;
}
