import { readFile } from "node:fs/promises";

import type { ProxyKind, ReloadConfig } from "../../common/config/model.js";
import { PROXY_RULES } from "../../common/config/proxy-kinds.js";
import { withDeadline } from "../../common/deadline.js";
import { messageOf } from "../../common/errors.js";
import { runCommand } from "../../common/run-command.js";
import type { ReloadContext, ReloadOutcome } from "./driver.js";
import { pidIn } from "./process-table.js";

const POLL_MS = 5;
const OUTPUT_BYTES = 4_096;

/** Makes a proxy take the new file by its signal or a command; a new worker process is the proof. */
export async function reloadByProcess(
  kind: ProxyKind,
  config: Exclude<ReloadConfig, { kind: "master" }>,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  const { title } = PROXY_RULES[kind];
  switch (config.kind) {
    case "pidFile":
      return reloadBySignal(kind, config.path, context);
    case "command":
      return reloadByCommand(title, config, context);
    case "none":
      return { kind: "skipped" };
  }
}

async function reloadBySignal(kind: ProxyKind, path: string, context: ReloadContext): Promise<ReloadOutcome> {
  const { title, reloadSignal } = PROXY_RULES[kind];
  const text = await readFile(path, "utf8").catch((thrown: unknown) => thrown);
  if (typeof text !== "string") {
    return {
      kind: "notRunning",
      problem: `Cannot read pid file "${path}": ${messageOf(text)}: is ${title} running?`,
    };
  }
  const pid = pidIn(text);
  if (!(pid > 1)) return { kind: "notRunning", problem: `Pid file "${path}" holds no process id` };
  const before = await context.worker();
  try {
    process.kill(pid, reloadSignal ?? "SIGHUP");
  } catch (thrown) {
    const problem = `Cannot signal ${title}'s master ${pid} of "${path}": ${messageOf(thrown)}`;
    return thrown instanceof Error && "code" in thrown && thrown.code === "ESRCH"
      ? { kind: "notRunning", problem }
      : { kind: "rejected", problem };
  }
  return proveByWorker(title, before, context);
}

async function reloadByCommand(
  title: string,
  config: Extract<ReloadConfig, { kind: "command" }>,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  const before = await context.worker();
  const env = Object.fromEntries(
    Object.entries(process.env).filter((entry): entry is [string, string] => entry[1] !== undefined),
  );
  const outcome = await runCommand({
    file: "/bin/sh",
    args: ["-c", config.command],
    env,
    timeoutMs: config.timeoutMs,
    outputBytes: OUTPUT_BYTES,
  });
  const output =
    outcome.output.trim() === "" ? "" : `: ${outcome.output.trim().split("\n").slice(-3).join("; ")}`;
  const what = `Reload command "${config.command}"`;
  switch (outcome.kind) {
    case "exited":
      if (outcome.code !== 0)
        return { kind: "rejected", problem: `${what} exited with ${outcome.code}${output}` };
      return proveByWorker(title, before, context);
    case "timedOut":
      return { kind: "rejected", problem: `${what} did not end within ${config.timeoutMs} ms${output}` };
    case "killed":
      return { kind: "rejected", problem: `${what} was ended by ${outcome.signal}${output}` };
    case "aborted":
      return { kind: "rejected", problem: `${what} was cancelled` };
    case "notStarted":
      return { kind: "rejected", problem: `${what} could not be started: ${outcome.error}` };
  }
}

/** How long a worker of a signalled or commanded reload may take to show. */
const WORKER_MS = 5_000;

async function proveByWorker(
  title: string,
  before: string | null,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  if (before === null) {
    const isThere = (await context.worker()) !== null;
    return { kind: "reloaded", isProven: isThere };
  }
  return withDeadline(context.clock, WORKER_MS, async (expired) => {
    while (!expired.aborted) {
      const now = await context.worker();
      if (now !== null && now !== before) {
        if (context.settleMs > 0) await context.clock.sleep(context.settleMs);
        if (context.settleMs === 0 || (await context.worker()) === now)
          return { kind: "reloaded", isProven: true };
      }
      await context.clock.sleep(POLL_MS);
    }
    const problem = `${title} still runs its old worker ${WORKER_MS / 1_000} s after the reload: its log says why`;
    return { kind: "rejected", problem };
  });
}
