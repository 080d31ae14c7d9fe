import { readFile, readlink, realpath, stat } from "node:fs/promises";
import { resolve } from "node:path";

import { identify } from "../../common/process/processes.js";
import { ClusterduckError } from "../../common/errors.js";
import { runCommand } from "../../common/process/run-command.js";
import type { ApplierOptions } from "../applier.js";
import type { ProxyLink, RuntimeStatus } from "../file/driver.js";
import {
  childrenOf,
  commandLineOf,
  areWorkersSuspended,
  parsePidFile,
  processStartMs,
} from "../file/process-table.js";

/*
 * nginx tells nobody what it runs, and a listener of ours that would tell keeps it from starting after a crash: it never
 * removes a socket's file. But it reads its files when it starts new workers and at no other time, so its processes are
 * the proof.
 */

const MASTER = "nginx: master process";
/** Where packages let nginx write its master's process id. */
const PID_FILE = "/run/nginx.pid";
/** What two clocks may differ by; somebody who starts nginx that soon after a change costs one reload. */
const TOLERANCE_MS = 500;

type PidSource = Pick<ApplierOptions["target"], "reload" | "path" | "extraFiles">;

export function createProcessLink({ target, mode }: Pick<ApplierOptions, "target" | "mode">): ProxyLink {
  const inspect = async (): Promise<RuntimeStatus> => {
    const pidFile = await pidFileOf(target);
    const master = parsePidFile(await readFile(pidFile, "utf8").catch(() => ""));
    const command = await commandLineOf(master);
    const worker = command.startsWith(MASTER) ? await workerOf(master) : null;
    if (worker === null) {
      const isKnown = target.reload.kind === "pidFile";
      const problem = isKnown
        ? `nginx is not running: no nginx process matches pid file "${pidFile}"`
        : `no nginx process matches pid file "${pidFile}"; set reload: { pid_file: FILE }`;
      return { kind: "unknown", problem, why: isKnown ? "failed" : "notConfigured" };
    }
    const writtenMs = (await stat(target.path).catch(() => null))?.ctimeMs ?? Infinity;
    const difference = mode === "file" ? await otherFileOf(command, target) : "";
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
      const sight = await inspect();
      return sight.kind === "known" ? sight.running.worker : null;
    },
  };
}

/**
 * The folder that relative paths of its files begin in, where nginx was started with one (`-p`); null: the one that it
 * was built with.
 */
export async function prefixOf(target: PidSource): Promise<string | null> {
  const master = parsePidFile(await readFile(await pidFileOf(target), "utf8").catch(() => ""));
  const command = await commandLineOf(master);
  const given = /^nginx: master process .* -p ?(\S+)/.exec(command)?.[1];
  if (given === undefined) return null;
  return resolve(await readlink(`/proc/${master}/cwd`).catch(() => "/"), given);
}

/**
 * nginx tells nobody how it is: one whose processes stand still never answers here either.
 * @throws ClusterduckError UNREACHABLE when there is none.
 */
export async function askAlive(target: PidSource): Promise<null> {
  const pidFile = await pidFileOf(target);
  const master = parsePidFile(await readFile(pidFile, "utf8").catch(() => ""));
  if (!(await commandLineOf(master)).startsWith(MASTER))
    throw new ClusterduckError(
      "UNREACHABLE",
      `nginx is not running: no nginx process matches pid file "${pidFile}"`,
    );
  return (await areWorkersSuspended(master)) ? new Promise(() => undefined) : null;
}

/** The one that reloads go to; else what nginx's own file says. */
async function pidFileOf({ reload, path, extraFiles }: PidSource): Promise<string> {
  if (reload.kind === "pidFile") return reload.path;
  const text = await readFile(extraFiles[0] ?? path, "utf8").catch(() => "");
  return /^[ \t]*pid\s+"?([^\s";]+)/m.exec(text)?.[1] ?? PID_FILE;
}

/**
 * The oldest worker that has not been told to end. Another one takes its place when a reload has worked, which ends all
 * before it, and never when it has failed.
 */
async function workerOf(master: number): Promise<{ readonly id: string; readonly startedMs: number } | null> {
  const found = await Promise.all(
    (await childrenOf(master)).map(async (pid) => ({ pid, command: await commandLineOf(pid) })),
  );
  const current = found.filter(
    ({ command }) => command.startsWith("nginx: worker process") && !command.includes("shutting down"),
  );
  const workers = current.flatMap(({ pid }) => identify(pid) ?? []);
  const [oldest] = workers.sort(
    (left, right) => Number(left.start) - Number(right.start) || left.pid - right.pid,
  );
  if (oldest === undefined) return null;
  return { id: `${oldest.pid} ${oldest.start}`, startedMs: processStartMs(oldest) };
}

/** Says so when nginx was started with another file than ours; empty when it was not, or nobody can tell. */
async function otherFileOf(command: string, { path, program }: ApplierOptions["target"]): Promise<string> {
  const given = / -c ?(\S+)/.exec(command)?.[1] ?? (await builtIn(program));
  if (given === null || !given.startsWith("/")) return "";
  const real = async (file: string): Promise<string> => realpath(file).catch(() => file);
  if ((await real(given)) === (await real(path))) return "";
  return `nginx was started with "${given}"; start it with "nginx -c ${path}", or use mode: include`;
}

/** The file that nginx reads when it is told of none. */
async function builtIn(program: string): Promise<string | null> {
  const { output } = await runCommand({
    file: program,
    args: ["-V"],
    env: {},
    timeoutMs: 5_000,
    outputBytes: 16_384,
  });
  return /--conf-path=(\S+)/.exec(output)?.[1] ?? null;
}
