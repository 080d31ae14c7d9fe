import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Clock } from "../async/clock.js";
import { systemClock } from "../async/clock.js";
import { withDeadline } from "../async/deadline.js";
import { formatDuration } from "../text/duration.js";
import type { ErrorCode } from "../errors.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { identify, isRunning } from "../process/processes.js";
import type { ProcessId } from "../process/processes.js";

/*
 * SIGHUP carries no word in either direction. Whoever wants one leaves a question in the daemon's own directory
 * before the signal, and finds the answer beside it.
 */

export type ReloadWish = {
  /** Also what takes clusters or most of their nodes away. */
  readonly isAgreed: boolean;
};

type Answer =
  | { readonly kind: "done"; readonly remarks: readonly string[] }
  | { readonly kind: "refused"; readonly code: ErrorCode; readonly message: string; readonly hint: string };

const QUESTION = /^reload-([0-9a-f]+)\.ask$/;
const LOOK_EVERY_MS = 50;

export type ReloadRequest = ReloadWish & {
  readonly program: string;
  readonly process: ProcessId;
  /** Where the daemon keeps its state. */
  readonly stateDir: string;
  /** Sends it the signal. */
  readonly signal: () => void;
  readonly timeoutMs: number;
  readonly clock?: Clock;
};

/**
 * Makes a daemon read its configuration again and waits for the outcome.
 * @returns What it remarked. @throws ClusterduckError with its reason when it refused; TIMED_OUT; NOT_RUNNING when it ended.
 */
export async function askReload(request: ReloadRequest): Promise<readonly string[]> {
  const { program, stateDir, timeoutMs, clock = systemClock } = request;
  const id = randomBytes(8).toString("hex");
  const question = join(stateDir, `reload-${id}.ask`);
  const answer = join(stateDir, `reload-${id}.answer`);
  try {
    writeFileSync(question, JSON.stringify({ isAgreed: request.isAgreed, asker: identify(process.pid) }), {
      mode: 0o644,
    });
  } catch (cause) {
    throw new ClusterduckError(
      "COMMAND_FAILED",
      `Cannot reload ${program}: cannot write the request to "${stateDir}": ${messageOf(cause)}`,
      {
        cause,
        hint: "Run this as root or as the user that started it. If you changed this directory in the configuration, restart the program instead",
      },
    );
  }
  try {
    request.signal();
    return await withDeadline(clock, timeoutMs, async (expired) => {
      for (;;) {
        // Asked first: a last word may have come just before the end.
        const isThere = isRunning(request.process);
        const said = readAnswer(answer);
        if (said?.kind === "done") return said.remarks;
        if (said !== null) {
          const { code, message, hint } = said;
          throw new ClusterduckError(code, message, hint === "" ? {} : { hint });
        }
        if (!isThere)
          throw new ClusterduckError(
            "NOT_RUNNING",
            `${program} exited before it had reloaded its configuration`,
          );
        if (expired.aborted) {
          throw new ClusterduckError(
            "TIMED_OUT",
            `${program} did not confirm the reload within ${formatDuration(timeoutMs)}`,
            {
              hint: `See the log: ${program} log`,
            },
          );
        }
        await clock.sleep(LOOK_EVERY_MS);
      }
    });
  } finally {
    for (const file of [question, answer]) rmSync(file, { force: true });
  }
}

/**
 * The daemon's side: reads again once for all who have asked so far, and tells each of them.
 * @param reload what it throws is the answer; it logs that itself.
 */
export async function answerReload(
  stateDir: string,
  reload: (wish: ReloadWish) => Promise<readonly string[]>,
): Promise<void> {
  const questions = takeQuestions(stateDir);
  // Whoever says yes has seen the same file.
  const isAgreed = questions.some((each) => each.isAgreed);
  let answer: Answer;
  try {
    answer = { kind: "done", remarks: await reload({ isAgreed }) };
  } catch (thrown) {
    const known = thrown instanceof ClusterduckError ? thrown : null;
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    answer = { kind: "refused", code: known?.code ?? "COMMAND_FAILED", message, hint: known?.hint ?? "" };
  }
  for (const { id } of questions) writeAnswer(join(stateDir, `reload-${id}.answer`), answer);
}

function takeQuestions(stateDir: string): readonly (ReloadWish & { readonly id: string })[] {
  let names: readonly string[];
  try {
    names = readdirSync(stateDir);
  } catch {
    // The directory is made at the first start, or was taken away: then nobody has asked.
    return [];
  }
  return names.flatMap((name) => {
    const [, id] = QUESTION.exec(name) ?? [];
    if (id === undefined) return [];
    const asked = readJson(join(stateDir, name)) as { isAgreed?: unknown; asker?: ProcessId | null } | null;
    rmSync(join(stateDir, name), { force: true });
    // Left by one that was killed: its yes was for another file.
    const isAwaited = asked?.asker != null && isRunning(asked.asker);
    return isAwaited ? [{ id, isAgreed: asked.isAgreed === true }] : [];
  });
}

function writeAnswer(path: string, answer: Answer): void {
  try {
    // Appears whole.
    writeFileSync(`${path}.new`, JSON.stringify(answer), { mode: 0o600 });
    renameSync(`${path}.new`, path);
  } catch {
    // A full disk: whoever asked waits in vain and says so; the log has the outcome.
  }
}

function readAnswer(path: string): Answer | null {
  return readJson(path) as Answer | null;
}

/** Null: it is not there, or not whole. */
function readJson(path: string): unknown {
  try {
    return JSON.parse(readFileSync(path, "utf8"));
  } catch {
    return null;
  }
}
