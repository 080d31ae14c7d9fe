import { statSync } from "node:fs";

import type { Clock } from "../../async/clock.js";
import { ClusterduckError, messageOf, tryOr } from "../../errors.js";
import { ConfigError } from "../problems/problem.js";

/** Why a daemon's configuration file is not in effect, for status reports. Named after the protobuf message. */
export type FileTrouble = {
  /** Names the file, the position and the value. It has no final period. */
  readonly message: string;
  readonly hint: string;
  /** When the file was first rejected, in monotonic milliseconds. */
  readonly sinceMs: number;
  /** The file was not rejected: its change waits for a reload, a restart or a leader. */
  readonly isPending?: true;
};

export type FileTroubleOptions = {
  /** The configuration file. Null if the daemon runs without one. */
  readonly path: string | null;
  /** Re-reads the file and compares it with the running configuration. A rejection counts as false. */
  readonly matchesRunning: () => Promise<boolean>;
  /** Changes whenever the running configuration may have changed. Default: a constant. */
  readonly revision?: () => number;
  readonly clock: Clock;
};

const POLL_INTERVAL_MS = 2_000;

/** Remembers a rejected file until a reload succeeds or the file matches the running configuration again. */
export class FileTroubleTracker {
  readonly #options: FileTroubleOptions;
  #rejection: FileTrouble | null = null;
  #lastFingerprint = "";
  #isClosed = false;
  #cancelPoll: () => void = () => undefined;

  constructor(options: FileTroubleOptions) {
    this.#options = options;
  }

  get current(): FileTrouble | null {
    return this.#rejection;
  }

  recordRejection(error: unknown): void {
    const { path, clock } = this.#options;
    const { message, hint } = describeRejection(error, path);
    this.#rejection = { message, hint, sinceMs: this.#rejection?.sinceMs ?? clock.monotonicMs() };
    this.#lastFingerprint = this.#fingerprint();
    this.#schedulePoll();
  }

  clear(): void {
    this.#rejection = null;
    this.#cancelPoll();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPoll();
  }

  #schedulePoll(): void {
    this.#cancelPoll();
    if (this.#isClosed) return;
    this.#cancelPoll = this.#options.clock.after(POLL_INTERVAL_MS, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const before = this.#rejection;
    const fingerprint = this.#fingerprint();
    const hasChanged = fingerprint !== this.#lastFingerprint;
    this.#lastFingerprint = fingerprint;
    // If the file was edited but not reloaded, and still differs, the original error is kept.
    const matchesRunning = hasChanged && (await this.#options.matchesRunning().catch(() => false));
    // A reload may have finished in the meantime.
    if (this.#rejection !== before || before === null) return;
    if (matchesRunning) this.clear();
    else this.#schedulePoll();
  }

  /** Changes with the file or the running configuration, so that an unchanged file is not parsed again. */
  #fingerprint(): string {
    const { path, revision = () => 0 } = this.#options;
    const stat = path === null ? undefined : tryOr(() => statSync(path), undefined);
    return `${revision()} ${stat?.ino} ${stat?.size} ${stat?.mtimeMs}`;
  }
}

/** Condenses a multi-line error report into one sentence. */
export function describeRejection(
  error: unknown,
  path: string | null,
): Pick<FileTrouble, "message" | "hint"> {
  const hint = "fix the file and reload; `duckctl config validate FILE` lists all problems";
  if (!(error instanceof ConfigError)) {
    const message = messageOf(error);
    const mentionsPath = path === null || message.includes(path);
    const ownHint = error instanceof ClusterduckError ? error.hint : undefined;
    return { message: mentionsPath ? message : `${path}: ${message}`, hint: ownHint ?? hint };
  }
  const [first, ...others] = error.problems;
  if (first === undefined) return { message: messageOf(error), hint };
  const { file, line, column, path: keyPath, message, value } = first;
  const shown = value === null || message.includes(value) ? "" : ` (${value})`;
  const more = others.length === 0 ? "" : `; and ${others.length} more`;
  return {
    message: `${file}:${line}:${column}: ${keyPath === "" ? "" : `${keyPath}: `}${message}${shown}${more}`,
    hint,
  };
}
