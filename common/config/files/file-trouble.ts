import { statSync } from "node:fs";

import type { Clock } from "../../async/clock.js";
import { ClusterduckError, messageOf, tryOr } from "../../errors.js";
import { shellArg } from "../../text/shell-quote.js";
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
  readonly program: string;
  /** Re-reads the file, and resolves to whether it is in effect. Rejects with the error that a reload would have. */
  readonly recheck: () => Promise<boolean>;
  /** Changes whenever the running configuration may have changed. Default: a constant. */
  readonly revision?: () => number;
  readonly clock: Clock;
};

const POLL_INTERVAL_MS = 2_000;
/** The cause may be outside the file, such as a missing password file, so an unchanged file is checked too. */
export const RECHECK_UNCHANGED_MS = 10_000;

/** Keeps the cause of a rejected file current, until a reload succeeds or the file is in effect again. */
export class FileTroubleTracker {
  readonly #options: FileTroubleOptions;
  #rejection: FileTrouble | null = null;
  #lastFingerprint = "";
  #checkedAtMs = 0;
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
    this.#checkedAtMs = clock.monotonicMs();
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
    if (this.#isClosed || this.#options.path === null) return;
    this.#cancelPoll = this.#options.clock.after(POLL_INTERVAL_MS, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const { clock } = this.#options;
    const before = this.#rejection;
    if (before === null) return;
    const fingerprint = this.#fingerprint();
    const isDue = clock.monotonicMs() - this.#checkedAtMs >= RECHECK_UNCHANGED_MS;
    if (fingerprint !== this.#lastFingerprint || isDue) {
      const trouble = await this.#currentTrouble();
      // A reload may have finished in the meantime.
      if (this.#rejection !== before) return;
      this.#rejection = trouble && { ...trouble, sinceMs: before.sinceMs };
      this.#lastFingerprint = fingerprint;
      this.#checkedAtMs = clock.monotonicMs();
    }
    if (this.#rejection !== null) this.#schedulePoll();
  }

  async #currentTrouble(): Promise<Omit<FileTrouble, "sinceMs"> | null> {
    const { program, path, recheck } = this.#options;
    try {
      if (await recheck()) return null;
    } catch (error) {
      return describeRejection(error, path);
    }
    const message = "The configuration file has changed and needs a reload";
    return { message, hint: reloadCommand(program, path ?? "FILE"), isPending: true };
  }

  /** Changes with the file or the running configuration, so that an unchanged file is not parsed again. */
  #fingerprint(): string {
    const { path, revision = () => 0 } = this.#options;
    const stat = path === null ? undefined : tryOr(() => statSync(path), undefined);
    return `${revision()} ${stat?.ino} ${stat?.size} ${stat?.mtimeMs}`;
  }
}

/** The command that reloads this process. It has --pid, because there is no pid file under systemd or in a container. */
export function reloadCommand(program: string, path: string, flag?: "--yes" | "--keep"): string {
  return `${program} reload ${flag === undefined ? "" : `${flag} `}-c ${shellArg(path)} --pid ${process.pid}`;
}

/** Condenses a multi-line error report into one sentence. */
export function describeRejection(
  error: unknown,
  path: string | null,
): Pick<FileTrouble, "message" | "hint"> {
  const hint = `Fix the file and reload (the program's reload command, or SIGHUP). To list all its errors: duckctl config validate ${shellArg(path ?? "FILE")}`;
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
