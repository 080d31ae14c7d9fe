import type { Clock } from "../../common/async/clock.js";

/*
 * HAProxy refuses its whole configuration for one server with an attribute that it does not take, such as the file of an
 * authority that is not there. It names the line: that server waits behind a #, and all others are served. To leave out
 * the attribute alone could be to leave out TLS.
 */

/** Parsed back from files that released versions wrote, so the text must not change. */
const WAITING = "# HAProxy refuses it: ";
const WAITING_LINE = new RegExp(`^([ \\t]*)${WAITING}`, "gm");
const SERVER_LINE = /^([ \t]*)(server[ \t].*)$/gm;
/** Where HAProxy says what of which line is wrong. */
const COMPLAINT = /\[ALERT\].*?:(\d+)\] : (?:'server [^']*' : )?(.*)$/gm;
/** What it finds wrong only once it has read all of the file, it tells by names. */
const COMPLAINT_BY_NAME = /\[ALERT\].*? : \w+ '([^']*)', server '([^']*)' ?: ?(.*)$/gm;
const SECTION_LINE = /^(?:backend|listen)[ \t]+(\S+)/;
/** What was missing may have come: the next change after so long tries all of them again. Milliseconds. */
const RETRY_MS = 60_000;

/** Which of the servers that one proxy is to have it refuses, and why. */
export class RefusedServers {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Key: the line as `identityOf` has it. */
  readonly #reasons = new Map<string, { readonly name: string; readonly why: string }>();
  #rendered: ReadonlySet<string> = new Set();
  #sinceMs = 0;
  #hasNews = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Whether the last check named servers that `without` did not leave out yet: another try goes further. */
  get hasNews(): boolean {
    return this.#hasNews;
  }

  /** For people, one warning each. */
  get warnings(): readonly string[] {
    return [...this.#reasons]
      .filter(([line]) => this.#rendered.has(line))
      .map(([, { name, why }]) => `server ${name} is omitted because HAProxy rejected it: ${why}`);
  }

  /** A change begins. */
  begin(): void {
    if (this.#reasons.size === 0 || this.#clock.monotonicMs() - this.#sinceMs < RETRY_MS) return;
    this.#reasons.clear();
  }

  /** A text that was rendered, with what is known to be refused left out. */
  without(text: string): string {
    this.#hasNews = false;
    const rendered = new Set<string>();
    const rest = text.replaceAll(SERVER_LINE, (line, indentation: string, server: string) => {
      const identity = identityOf(server);
      rendered.add(identity);
      return this.#reasons.has(identity) ? `${indentation}${WAITING}${server}` : line;
    });
    this.#rendered = rendered;
    return rest;
  }

  /** Takes in what a check has said of a text. */
  learn(text: string, output: string): void {
    const lines = text.split("\n");
    for (const [, number, why = ""] of output.matchAll(COMPLAINT))
      this.#refuse(lines[Number(number) - 1] ?? "", why);
    for (const [, backend, server, why = ""] of output.matchAll(COMPLAINT_BY_NAME))
      this.#refuse(lineOf(lines, backend, server), why);
  }

  #refuse(given: string, why: string): void {
    const line = given.trim();
    const identity = identityOf(line);
    // Others stand in the user's own part.
    if (!this.#rendered.has(identity) || this.#reasons.has(identity)) return;
    if (this.#reasons.size === 0) this.#sinceMs = this.#clock.monotonicMs();
    this.#reasons.set(identity, { name: nameIn(line), why: why.trim() });
    this.#hasNews = true;
  }
}

/** Of a server; empty: there is none. */
function lineOf(lines: readonly string[], backend = "", server = ""): string {
  let section = "";
  return (
    lines.find((line) => {
      section = SECTION_LINE.exec(line)?.[1] ?? section;
      return section === backend && /^\s+server\s/.test(line) && nameIn(line.trim()) === server;
    }) ?? ""
  );
}

function nameIn(line: string): string {
  return line.split(/\s+/, 2)[1] ?? "";
}

/** The text as it was rendered. */
export function withRefused(text: string): string {
  return text.replaceAll(WAITING_LINE, "$1");
}

/** A server line without what changes while it is the same: its weight, and whether it is in use. */
function identityOf(line: string): string {
  return line.replace(/^(server \S+ \S+)( weight \d+)?( disabled)?/, "$1");
}
