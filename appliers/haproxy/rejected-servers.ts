import type { Clock } from "../../common/async/clock.js";

/*
 * HAProxy rejects its whole configuration if one server has an invalid option, such as a missing CA file. That server's
 * line is commented out so that the others keep working. Dropping only the option could disable TLS.
 */

/** Parsed back from files that released versions wrote, so the text must not change. */
const REJECTED_PREFIX = "# HAProxy refuses it: ";
const REJECTED_LINE = new RegExp(`^([ \\t]*)${REJECTED_PREFIX}`, "gm");
const SERVER_LINE = /^([ \t]*)(server[ \t].*)$/gm;
/** An alert with a line number and a reason. */
const ALERT_BY_LINE = /\[ALERT\].*?:(\d+)\] : (?:'server [^']*' : )?(.*)$/gm;
/** An alert from after parsing, which names the backend and server instead of a line. */
const ALERT_BY_NAME = /\[ALERT\].*? : \w+ '([^']*)', server '([^']*)' ?: ?(.*)$/gm;
const SECTION_LINE = /^(?:backend|listen)[ \t]+(\S+)/;
/** After this long, the next update retries all rejected servers, because the cause may have been fixed. */
const RETRY_MS = 60_000;

/** Tracks the servers that one HAProxy has rejected, and why. */
export class RejectedServers {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Keyed by `identityOf` of the server line. */
  readonly #reasons = new Map<string, { readonly name: string; readonly reason: string }>();
  #renderedServers: ReadonlySet<string> = new Set();
  #firstRejectedMs = 0;
  #hasNewRejections = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Whether the last validation rejected further servers, so that a retry may succeed. */
  get hasNewRejections(): boolean {
    return this.#hasNewRejections;
  }

  get warnings(): readonly string[] {
    return [...this.#reasons]
      .filter(([line]) => this.#renderedServers.has(line))
      .map(([, { name, reason }]) => `server ${name} is omitted because HAProxy rejected it: ${reason}`);
  }

  forgetIfExpired(): void {
    if (this.#reasons.size === 0 || this.#clock.monotonicMs() - this.#firstRejectedMs < RETRY_MS) return;
    this.#reasons.clear();
  }

  /** Comments out the rejected servers in rendered text. */
  commentOut(text: string): string {
    this.#hasNewRejections = false;
    const rendered = new Set<string>();
    const result = text.replaceAll(SERVER_LINE, (line, indentation: string, server: string) => {
      const identity = identityOf(server);
      rendered.add(identity);
      return this.#reasons.has(identity) ? `${indentation}${REJECTED_PREFIX}${server}` : line;
    });
    this.#renderedServers = rendered;
    return result;
  }

  /** Records the servers of `text` that the validator's `output` rejects. */
  recordAlerts(text: string, output: string): void {
    const lines = text.split("\n");
    for (const [, number, reason = ""] of output.matchAll(ALERT_BY_LINE))
      this.#reject(lines[Number(number) - 1] ?? "", reason);
    for (const [, backend, server, reason = ""] of output.matchAll(ALERT_BY_NAME))
      this.#reject(findServerLine(lines, backend, server), reason);
  }

  #reject(rawLine: string, reason: string): void {
    const line = rawLine.trim();
    const identity = identityOf(line);
    // A line that was not rendered belongs to the user's part of the file.
    if (!this.#renderedServers.has(identity) || this.#reasons.has(identity)) return;
    if (this.#reasons.size === 0) this.#firstRejectedMs = this.#clock.monotonicMs();
    this.#reasons.set(identity, { name: nameIn(line), reason: reason.trim() });
    this.#hasNewRejections = true;
  }
}

function findServerLine(lines: readonly string[], backend = "", server = ""): string {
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

/** The inverse of `RejectedServers.commentOut`. */
export function uncommentRejected(text: string): string {
  return text.replaceAll(REJECTED_LINE, "$1");
}

/** A server line without its weight and `disabled` flag, which change at run time. */
function identityOf(line: string): string {
  return line.replace(/^(server \S+ \S+)( weight \d+)?( disabled)?/, "$1");
}
