import { readFile } from "node:fs/promises";

import type { ProxyType, ReloadConfig } from "../common/config/model.js";
import { PROXY_RULES } from "../common/config/proxy-rules.js";
import { withDeadline } from "../common/async/deadline.js";
import { formatDuration } from "../common/text/duration.js";
import { messageOf } from "../common/errors.js";
import { runCommand } from "../common/process/run-command.js";
import type { ReloadContext, ReloadOutcome } from "./file/driver.js";
import { parsePidFile } from "./file/process-table.js";
import { describeCommandFailure } from "./file/user-command.js";

const POLL_MS = 5;
const OUTPUT_BYTES = 4_096;

/** Reloads a proxy with a signal or a shell command, and verifies the reload by waiting for a new worker. */
export async function reloadByProcess(
  kind: ProxyType,
  config: Exclude<ReloadConfig, { kind: "master" }>,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  const { title } = PROXY_RULES[kind];
  switch (config.kind) {
    case "pidFile":
      return reloadBySignal(kind, config, context);
    case "command":
      return reloadByCommand(title, config, context);
    case "none":
      return { kind: "skipped" };
  }
}

async function reloadBySignal(
  kind: ProxyType,
  { path, timeoutMs = NEW_WORKER_TIMEOUT_MS }: Extract<ReloadConfig, { kind: "pidFile" }>,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  const { title, reloadSignal } = PROXY_RULES[kind];
  const text = await readFile(path, "utf8").catch((thrown: unknown) => thrown);
  if (typeof text !== "string") {
    return {
      kind: "notRunning",
      problem: `Cannot read pid file "${path}": ${messageOf(text)}; check that ${title} is running`,
    };
  }
  const pid = parsePidFile(text);
  if (!(pid > 1)) return { kind: "notRunning", problem: `Pid file "${path}" contains no process ID` };
  const oldWorker = await context.worker();
  try {
    process.kill(pid, reloadSignal ?? "SIGHUP");
  } catch (thrown) {
    const problem = `Cannot signal ${title} master process ${pid} (pid file "${path}"): ${messageOf(thrown)}`;
    return thrown instanceof Error && "code" in thrown && thrown.code === "ESRCH"
      ? { kind: "notRunning", problem }
      : { kind: "rejected", problem };
  }
  return awaitNewWorker(title, oldWorker, timeoutMs, context);
}

async function reloadByCommand(
  title: string,
  config: Extract<ReloadConfig, { kind: "command" }>,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  const oldWorker = await context.worker();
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
  if (outcome.kind === "exited" && outcome.code === 0)
    return awaitNewWorker(title, oldWorker, Math.max(NEW_WORKER_TIMEOUT_MS, config.timeoutMs), context);
  const output =
    outcome.output.trim() === "" ? "" : `: ${outcome.output.trim().split("\n").slice(-3).join("; ")}`;
  const failure = describeCommandFailure(outcome, config.timeoutMs, "reload.timeout");
  return { kind: "rejected", problem: `Reload command "${config.command}" ${failure}${output}` };
}

/** How long to wait for the new worker after a signal or command. `reload.timeout` can raise it. */
const NEW_WORKER_TIMEOUT_MS = 5_000;

async function awaitNewWorker(
  title: string,
  oldWorker: string | null,
  timeoutMs: number,
  { settleMs = 0, ...context }: ReloadContext,
): Promise<ReloadOutcome> {
  if (oldWorker === null) {
    const hasWorker = (await context.worker()) !== null;
    return { kind: "reloaded", isProven: hasWorker };
  }
  return withDeadline(context.clock, timeoutMs, async (expired) => {
    while (!expired.aborted) {
      const worker = await context.worker();
      if (worker !== null && worker !== oldWorker) {
        if (settleMs > 0) await context.clock.sleep(settleMs);
        if (settleMs === 0 || (await context.worker()) === worker)
          return { kind: "reloaded", isProven: true };
      }
      await context.clock.sleep(POLL_MS);
    }
    const problem = `${title} did not start a new worker within ${formatDuration(timeoutMs)} of the reload; see its log for the reason, or raise reload.timeout`;
    return { kind: "rejected", problem };
  });
}
