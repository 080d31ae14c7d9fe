import type { Clock } from "../../common/async/clock.js";
import { withDeadline } from "../../common/async/deadline.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { ReloadContext, ReloadOutcome } from "../file/driver.js";
import { ask } from "./cli.js";
import { summaryOf } from "./validate.js";

/** Binding a port that is in use keeps HAProxy 2.6 busy for 2 s, and 10,000 servers take 2.5 s. */
const PROOF_MS = 15_000;
/** The master refuses connections for a moment when it starts and while it reloads. */
const START_MS = 1_000;
const POLL_MS = 5;

type Processes = {
  readonly reloads: number;
  /** Failed reloads in a row; null: HAProxy 2.4 does not count them. */
  readonly failed: number | null;
  readonly newestWorker: number | null;
};

/**
 * HAProxy 2.6 answers `reload` with nothing, so the process list is the proof: a worker that has seen no
 * reload, or the master's count of failed ones. From 2.7 on the answer itself tells, with the log.
 */
export async function reloadByMaster(
  socket: string,
  { clock, signal }: ReloadContext,
  timeoutMs: number = PROOF_MS,
): Promise<ReloadOutcome> {
  let before: Processes;
  try {
    before = await patiently(socket, clock, signal);
  } catch (thrown) {
    return {
      kind: "notRunning",
      problem: `${messageOf(thrown)}; check that HAProxy is running with -W -S ${socket}`,
    };
  }
  const answer = await tellReload(socket, clock, timeoutMs, signal);
  if (/^Success=0/m.test(answer)) {
    const words = summaryOf(answer) || answer.replace(/^Success=0\s+--\s+/, "").trim();
    return { kind: "rejected", problem: `HAProxy failed to reload: ${words}` };
  }
  return withDeadline(clock, timeoutMs, async (expired) => {
    // Once told, a reload is seen through: to stop looking now would be to call it failed and undo it.
    while (!expired.aborted) {
      const now = await processes(socket).catch(() => null);
      if (now !== null && now.newestWorker !== null && now.newestWorker !== before.newestWorker) {
        return { kind: "reloaded", isProven: true };
      }
      if (now !== null && now.reloads !== before.reloads && now.failed !== 0) {
        return {
          kind: "rejected",
          problem:
            "HAProxy failed to reload and keeps its previous configuration; see its log for the reason",
        };
      }
      await clock.sleep(POLL_MS);
    }
    return {
      kind: "rejected",
      problem: `HAProxy did not start a new worker within ${formatDuration(timeoutMs)} of the reload; raise reload.timeout if it needs more time`,
    };
  });
}

/** HAProxy from 3.1 on refuses a reload while it still loads what came before, also at its start. */
function tellReload(socket: string, clock: Clock, timeoutMs: number, signal: AbortSignal): Promise<string> {
  return withDeadline(clock, timeoutMs, async (expired) => {
    for (;;) {
      const answer = await ask(socket, "reload").catch((thrown: unknown) => {
        // The master may replace itself before the answer is out.
        if (thrown instanceof ClusterduckError) return "";
        throw thrown;
      });
      const isBusy = answer.includes("Another reload is still in progress");
      if (!isBusy || expired.aborted || signal.aborted) return answer;
      await clock.sleep(10 * POLL_MS, signal);
    }
  });
}

function patiently(socket: string, clock: Clock, signal: AbortSignal): Promise<Processes> {
  return withDeadline(clock, START_MS, async (expired) => {
    for (;;) {
      try {
        return await processes(socket);
      } catch (thrown) {
        if (expired.aborted || signal.aborted) throw thrown;
        await clock.sleep(10 * POLL_MS, signal);
      }
    }
  });
}

async function processes(socket: string): Promise<Processes> {
  return parseProcesses(await ask(socket, "show proc"));
}

/** Reads `show proc` of the master. Current workers are those that have seen no reload. */
export function parseProcesses(text: string): Processes {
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

/** Process ids of those that a reload has left with the connections that they had. Reads `show proc`, too. */
export function oldWorkersIn(text: string): readonly string[] {
  const old = new RegExp(`^(\\d+)\\s+worker\\s+${columnBeforeReloads(text)}[1-9]\\d*\\s`, "gm");
  return [...text.matchAll(old)].map(([, pid = ""]) => pid);
}

/** HAProxy 2.4 has another one. */
function columnBeforeReloads(text: string): string {
  return text.includes("<relative PID>") ? "(?:\\d+|\\[was: \\d+\\])\\s+" : "";
}
