/**
 * Brings triggers and alerts up to date after a restore. A backup lacks the alerts that were sent after it, so each
 * coordinator keeps a copy of the open ones outside the log.
 */
import { existsSync } from "node:fs";
import { mkdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import type { Clock } from "../../common/async/clock.js";
import { repeatWithPause } from "../../common/async/repeat.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { isMessageAction } from "../state/triggers/run-config.js";
import type { Replica } from "../replica/replica.js";
import { allows } from "../state/features.js";
import type { SentAlert } from "../state/triggers/model.js";
import { sentAlertKey } from "../state/triggers/sent-alerts.js";
import { alertSubject } from "../state/triggers/subject.js";

const OPEN_ALERTS = "open-alerts.json";
/** Exists from a restore until the recovery is complete, and lists the alerts that were open before. */
const RESTORED = "restored.json";
const POLL_MS = 1_000;
/** The time for health checks and agents to show which causes still last. Until then, all would seem to have ended. */
const REASSESS_MS = 30_000;

type RestoreRecoveryOptions = {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly dataDir: string;
  readonly owner: string;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Call it when the log of a stopped coordinator is replaced by an earlier one. Rejects on a disk error. */
export async function markRestored(dataDir: string): Promise<void> {
  const lists = await Promise.all([RESTORED, OPEN_ALERTS].map((file) => readAlerts(join(dataDir, file))));
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  await writeAlerts(join(dataDir, RESTORED), lists.flat());
}

/** Keeps the copy of the open alerts, and recovers from a marked restore. Returns a function that stops both. */
export function startRestoreRecovery(options: RestoreRecoveryOptions): () => void {
  const { replica, dataDir, clock, logger } = options;
  const stopping = new AbortController();
  if (existsSync(join(dataDir, RESTORED))) void recover(options, stopping.signal);
  const path = join(dataDir, OPEN_ALERTS);
  let saved: readonly SentAlert[] | null = existsSync(path) ? null : [];
  const stopSaving = repeatWithPause(clock, POLL_MS, async () => {
    const alerts = [...replica.state.sentAlerts.values()];
    if (saved?.length === alerts.length && saved.every((each, at) => each === alerts[at])) return;
    try {
      await (alerts.length === 0 ? rm(path, { force: true }) : writeAlerts(path, alerts));
      saved = alerts;
    } catch (thrown) {
      logger.debug("trigger.alerts_not_saved", { error: messageOf(thrown) });
    }
  });
  return () => {
    stopping.abort();
    stopSaving();
  };
}

/** Never rejects. */
async function recover(options: RestoreRecoveryOptions, signal: AbortSignal): Promise<void> {
  const { replica, dataDir, owner, clock, logger } = options;
  const path = join(dataDir, RESTORED);
  const known = new Set(replica.state.sentAlerts.keys());
  for (let isNoted = false; !signal.aborted; await clock.sleep(POLL_MS, signal)) {
    if (!allows(replica.state, "convergentTriggers")) continue;
    try {
      if (!isNoted) await replica.propose({ type: "noteRestore" }, owner);
      isNoted = true;
      const stored = new Map((await readAlerts(path)).map((alert) => [sentAlertKey(alert), alert]));
      const lost = [...stored].filter(([key]) => !known.has(key));
      if (lost.length > 0) await clock.sleep(REASSESS_MS, signal);
      if (signal.aborted) return;
      for (const [key, alert] of lost) {
        await replica.propose({ type: "adoptAlert", alert }, owner);
        known.add(key);
      }
      return await rm(path, { force: true });
    } catch (thrown) {
      logger.debug("trigger.restore_not_recorded", { error: messageOf(thrown) });
    }
  }
}

/** A missing or damaged file must not prevent a restore, so it counts as empty. */
async function readAlerts(path: string): Promise<readonly SentAlert[]> {
  try {
    const alerts = JSON.parse(await readFile(path, "utf8")) as readonly SentAlert[];
    return alerts.filter((alert) => alertSubject(alert.event) !== null && isMessageAction(alert.receiver));
  } catch {
    return [];
  }
}

function writeAlerts(path: string, alerts: readonly SentAlert[]): Promise<void> {
  // Receivers can contain secrets.
  return writeFileAtomic(path, JSON.stringify(alerts), { mode: 0o600 });
}
