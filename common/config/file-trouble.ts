import { statSync } from "node:fs";

import type { Clock } from "../async/clock.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { ConfigError } from "./problem.js";

/** A configuration file that its program could not take, for whoever asks how things stand. */
export type FileTrouble = {
  /** Names the file, the place in it and the value; a sentence without its end. */
  readonly message: string;
  readonly hint: string;
  /** Monotonic milliseconds. */
  readonly sinceMs: number;
};

export type FileTroubleOptions = {
  /** Null: it runs from no file. */
  readonly path: string | null;
  /**
   * Whether the file, read again, says only what runs already. What it throws is another reason why it does not.
   */
  readonly isSettled: () => Promise<boolean>;
  /** Changes whenever the answer may have changed although the file has not; default: never. */
  readonly revision?: () => number;
  readonly clock: Clock;
};

const LOOK_EVERY_MS = 2_000;

/** Remembers that a file was refused until a later reload succeeds, or the file says again what runs. */
export class FileTroubleKeeper {
  readonly #options: FileTroubleOptions;
  #trouble: FileTrouble | null = null;
  #looked = "";
  #cancel: () => void = () => undefined;

  constructor(options: FileTroubleOptions) {
    this.#options = options;
  }

  get current(): FileTrouble | null {
    return this.#trouble;
  }

  refused(error: unknown): void {
    const { path, clock } = this.#options;
    const { message, hint } = describeRefusal(error, path);
    this.#trouble = { message, hint, sinceMs: this.#trouble?.sinceMs ?? clock.monotonicMs() };
    this.#looked = this.#mark();
    this.#lookLater();
  }

  taken(): void {
    this.#trouble = null;
    this.#cancel();
  }

  close(): void {
    this.#cancel();
  }

  #lookLater(): void {
    this.#cancel();
    this.#cancel = this.#options.clock.after(LOOK_EVERY_MS, () => void this.#look());
  }

  async #look(): Promise<void> {
    const before = this.#trouble;
    const mark = this.#mark();
    const isNews = mark !== this.#looked;
    this.#looked = mark;
    // A file that was edited and not reloaded is no more wrong than before: the first reason stands.
    const isSettled = isNews && (await this.#options.isSettled().catch(() => false));
    // A reload may have decided meanwhile.
    if (this.#trouble !== before || before === null) return;
    if (isSettled) this.taken();
    else this.#lookLater();
  }

  /** Equal while neither the file nor what runs has changed: a large file is not read for nothing. */
  #mark(): string {
    const { path, revision = () => 0 } = this.#options;
    const stat = path === null ? undefined : statSync(path, { throwIfNoEntry: false });
    return `${revision()} ${stat?.ino} ${stat?.size} ${stat?.mtimeMs}`;
  }
}

/** One sentence where the error itself has a page. */
function describeRefusal(error: unknown, path: string | null): Pick<FileTrouble, "message" | "hint"> {
  const hint = "fix the file and reload; `duckctl config validate FILE` lists all problems";
  if (!(error instanceof ConfigError)) {
    const message = messageOf(error);
    const isNamed = path === null || message.includes(path);
    const own = error instanceof ClusterduckError ? error.hint : undefined;
    return { message: isNamed ? message : `${path}: ${message}`, hint: own ?? hint };
  }
  const [first, ...others] = error.problems;
  if (first === undefined) return { message: messageOf(error), hint };
  const { file, line, column, path: place, message, value } = first;
  const shown = value === null || message.includes(value) ? "" : ` (${value})`;
  const more = others.length === 0 ? "" : `; and ${others.length} more`;
  return {
    message: `${file}:${line}:${column}: ${place === "" ? "" : `${place}: `}${message}${shown}${more}`,
    hint,
  };
}
