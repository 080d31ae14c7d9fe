/** What the runner prints while tests run, and the totals at the end. */
import { cpuMeter } from "./cpu.mjs";
import { skipList } from "./skips.mjs";

/** @typedef {import("./events.mjs").Outcome} Outcome */

const { stdout } = process;
const PROGRESS_EVERY_MS = stdout.isTTY ? 500 : 30_000;
const CLEAR_LINE = stdout.isTTY ? "\r\x1b[K" : "";
/** The summary repeats the start of each error, because CI services often keep only the end of a log. */
const REPEATED_LINES = 12;

export class Progress {
  /** The names of the parts that are running. @type {Set<string>} */
  running = new Set();
  /** @type {Outcome[]} */
  #outcomes = [];
  #timer = setInterval(() => {
    const line = `${Math.round(process.uptime())} s: ${this.#totals()}; now ${[...this.running].join(", ")}`;
    stdout.write(stdout.isTTY ? CLEAR_LINE + line.slice(0, stdout.columns - 1) : `${line}\n`);
  }, PROGRESS_EVERY_MS).unref();

  /** @param {Outcome} outcome */
  add(outcome) {
    this.#outcomes.push(outcome);
    if (outcome.kind === "failed") stdout.write(CLEAR_LINE + failureText(outcome, Infinity));
  }

  /** @param {Outcome["kind"]} kind */
  count(kind) {
    return this.#outcomes.filter((outcome) => outcome.kind === kind).length;
  }

  /** @param {string} table @param {readonly string[]} notes */
  finish(table, notes) {
    clearInterval(this.#timer);
    const failures = this.#outcomes.filter(({ kind }) => kind === "failed");
    const sections = [
      `${CLEAR_LINE}\n${table}`,
      skipList(this.#outcomes),
      ...failures.map((failure) => failureText(failure, REPEATED_LINES)),
      ...notes.map((note) => `\n${note.trim()}\n`),
      `\nFinished in ${Math.round(process.uptime())} s, with ${Math.round(cpuMeter()())} s of CPU time\n`,
      `${this.#totals()}\n`,
    ];
    stdout.write(sections.join(""));
  }

  #totals() {
    return `${this.count("passed")} passed, ${this.count("failed")} failed, ${this.count("skipped")} skipped`;
  }
}

/** @param {Outcome} failure @param {number} maxLines */
function failureText({ file, title, detail }, maxLines) {
  return `\nFAILED ${file}: ${title}\n  ${detail.trim().split("\n").slice(0, maxLines).join("\n  ")}\n`;
}
