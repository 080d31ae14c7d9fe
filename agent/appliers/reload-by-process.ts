import { readFile } from "node:fs/promises";

import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import type { ReloadConfig } from "../../common/config/schema/balancers/proxy-target.js";
import { PROXY_RULES } from "../../common/config/proxies/proxy-rules.js";
import { withDeadline } from "../../common/async/deadline.js";
import { formatDuration } from "../../common/text/duration.js";
import { hasCode, messageOf } from "../../common/errors.js";
import type { ReloadContext, ReloadOutcome } from "./file/driver.js";
import { parsePidFile } from "./file/health/process-table.js";
import { runUserCommand } from "./file/user-command.js";

const POLL_MS = 5;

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
  {
    path,
    timeoutMs = CONFIG_DEFAULTS.balancer.newWorkerTimeoutMs,
  }: Extract<ReloadConfig, { kind: "pidFile" }>,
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
    return { kind: hasCode(thrown, "ESRCH") ? "notRunning" : "rejected", problem };
  }
  return awaitNewWorker(title, oldWorker, timeoutMs, context);
}

async function reloadByCommand(
  title: string,
  { command, timeoutMs }: Extract<ReloadConfig, { kind: "command" }>,
  context: ReloadContext,
): Promise<ReloadOutcome> {
  const oldWorker = await context.worker();
  const failure = await runUserCommand({ command, env: "inherit", timeoutMs, setting: "reload.timeout" });
  if (failure !== "") return { kind: "rejected", problem: `Reload command "${command}" ${failure}` };
  return awaitNewWorker(
    title,
    oldWorker,
    Math.max(CONFIG_DEFAULTS.balancer.newWorkerTimeoutMs, timeoutMs),
    context,
  );
}

async function awaitNewWorker(
  title: string,
  oldWorker: string | null,
  timeoutMs: number,
  { settleMs = 0, ...context }: ReloadContext,
): Promise<ReloadOutcome> {
  if (oldWorker === null) {
    const hasWorker = (await context.worker()) !== null;
    return { kind: "reloaded", isVerified: hasWorker };
  }
  return withDeadline(context.clock, timeoutMs, async (expired) => {
    while (!expired.aborted) {
      const worker = await context.worker();
      if (worker !== null && worker !== oldWorker) {
        if (settleMs > 0) await context.clock.sleep(settleMs);
        if (settleMs === 0 || (await context.worker()) === worker)
          return { kind: "reloaded", isVerified: true };
      }
      await context.clock.sleep(POLL_MS);
    }
    const problem = `${title} did not start a new worker within ${formatDuration(timeoutMs)} of the reload; see its log for the reason, or raise reload.timeout`;
    return { kind: "rejected", problem };
  });
}
