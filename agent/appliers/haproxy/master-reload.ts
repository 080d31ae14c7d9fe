import type { Clock } from "../../../common/async/clock.js";
import { withDeadline } from "../../../common/async/deadline.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { formatDuration } from "../../../common/text/duration.js";
import { messageOf } from "../../../common/errors.js";
import { reloadRejected, type ReloadContext, type ReloadOutcome } from "../file/driver.js";
import { queryHaproxy } from "./cli.js";
import { summarizeAlerts } from "./validate.js";

/** The master briefly refuses connections while it starts or reloads. */
const CONNECT_RETRY_MS = 1_000;
const POLL_MS = 5;

type MasterStatus = {
  readonly reloads: number;
  /** Consecutive failed reloads. Null for HAProxy 2.4, which does not count them. */
  readonly failed: number | null;
  readonly newestWorker: number | null;
};

/**
 * Reloads HAProxy through its master socket. HAProxy 2.6 sends no response to `reload`, so `show proc` verifies it: it
 * shows a new worker or a failed reload. From 2.7 on, the response has the status and the log.
 */
export async function reloadByMaster(
  socket: string,
  { clock, signal }: ReloadContext,
  timeoutMs: number = CONFIG_DEFAULTS.balancer.masterReloadTimeoutMs,
): Promise<ReloadOutcome> {
  let before: MasterStatus;
  try {
    before = await showProcWithRetry(socket, clock, signal);
  } catch (thrown) {
    return {
      kind: "notRunning",
      problem: `${messageOf(thrown)}; check that HAProxy is running with -W -S ${socket}`,
    };
  }
  const response = await sendReload(socket, clock, timeoutMs, signal);
  if (/^Success=0/m.test(response)) {
    const reason = summarizeAlerts(response) || response.replace(/^Success=0\s+--\s+/, "").trim();
    return reloadRejected(`HAProxy failed to reload: ${reason}`);
  }
  return withDeadline(clock, timeoutMs, async (expired) => {
    // Ignore the caller's abort signal here: giving up would report a failure and roll the reload back.
    while (!expired.aborted) {
      const now = await showProc(socket).catch(() => null);
      if (now !== null && now.newestWorker !== null && now.newestWorker !== before.newestWorker) {
        return { kind: "reloaded", isVerified: true };
      }
      if (now !== null && now.reloads !== before.reloads && now.failed !== 0) {
        return reloadRejected(
          "HAProxy failed to reload and keeps its previous configuration; see its log for the reason",
        );
      }
      await clock.sleep(POLL_MS);
    }
    return reloadRejected(
      `HAProxy did not start a new worker within ${formatDuration(timeoutMs)} of the reload; raise reload.timeout if it needs more time`,
    );
  });
}

/** Sends `reload`. Retries while HAProxy (3.1 and later) refuses because it is still starting or reloading. */
function sendReload(socket: string, clock: Clock, timeoutMs: number, signal: AbortSignal): Promise<string> {
  return withDeadline(clock, timeoutMs, async (expired) => {
    for (;;) {
      // The master may re-execute itself before it responds.
      const response = await queryHaproxy(socket, "reload").catch(() => "");
      const isBusy = response.includes("Another reload is still in progress");
      if (!isBusy || expired.aborted || signal.aborted) return response;
      await clock.sleep(10 * POLL_MS, signal);
    }
  });
}

function showProcWithRetry(socket: string, clock: Clock, signal: AbortSignal): Promise<MasterStatus> {
  return withDeadline(clock, CONNECT_RETRY_MS, async (expired) => {
    for (;;) {
      try {
        return await showProc(socket);
      } catch (thrown) {
        if (expired.aborted || signal.aborted) throw thrown;
        await clock.sleep(10 * POLL_MS, signal);
      }
    }
  });
}

/** Reports a failed reload, also one that another program requested. @throws ClusterduckError UNREACHABLE or TIMED_OUT. */
export async function failedReloads(socket: string): Promise<readonly string[]> {
  return ((await showProc(socket)).failed ?? 0) === 0
    ? []
    : [
        "HAProxy's last reload failed, so it keeps its previous configuration and certificates; see its log for the reason",
      ];
}

async function showProc(socket: string): Promise<MasterStatus> {
  return parseShowProc(await queryHaproxy(socket, "show proc"));
}

/** Parses the master's `show proc`. The current worker is the one with zero reloads. */
export function parseShowProc(text: string): MasterStatus {
  const before = columnBeforeReloads(text);
  const master = new RegExp(`^\\d+\\s+master\\s+${before}(\\d+)(?:\\s+\\[failed: (\\d+)\\])?`, "m").exec(
    text,
  );
  const worker = new RegExp(`^(\\d+)\\s+worker\\s+${before}0\\s`, "m").exec(text);
  return {
    reloads: Number(master?.[1] ?? 0),
    failed: master?.[2] === undefined ? null : Number(master[2]),
    newestWorker: worker === null ? null : Number(worker[1]),
  };
}

/** The process IDs of old workers in `show proc`, which still serve connections from before a reload. */
export function oldWorkersIn(text: string): readonly string[] {
  const old = new RegExp(`^(\\d+)\\s+worker\\s+${columnBeforeReloads(text)}[1-9]\\d*\\s`, "gm");
  return [...text.matchAll(old)].map(([, pid = ""]) => pid);
}

/** A pattern for the extra column that HAProxy 2.4 prints before the reload count. */
function columnBeforeReloads(text: string): string {
  return text.includes("<relative PID>") ? "(?:\\d+|\\[was: \\d+\\])\\s+" : "";
}
