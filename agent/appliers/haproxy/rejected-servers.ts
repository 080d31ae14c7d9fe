import type { Clock } from "../../../common/async/clock.js";
import { declaredNameOf } from "./config-parser.js";

/*
 * HAProxy rejects its whole configuration if one server has an invalid option, such as a missing CA file. That server's
 * line is commented out so that the others keep working. Dropping only the option could disable TLS.
 */

/** Parsed back from files that released versions wrote, so the text must not change. */
const REJECTED_PREFIX = "# HAProxy refuses it: ";
const REJECTED_LINE = new RegExp(`^([ \\t]*)${REJECTED_PREFIX}`, "gm");
const SERVER_LINE = /^([ \t]*)(server[ \t].*)$/gm;
/** Precedes the rendered parameters of a line that lacks some. A node's comment cannot contain a tab. */
const RENDERED_MARK = " #\trendered as:";
/** The part of a server line before its parameters. */
const HEAD = /^([ \t]*server \S+ \S+)(?: weight \d+)?(?: disabled)?/;
/**
 * Parameters whose names are also common labels, such as `track: stable`. If HAProxy rejects one, it is taken for a
 * label and the server stays. A `source` with an IP address is no label.
 */
const LABELS = [
  { reason: /\btrack(ing)?\b/, parameter: / track \S+/ },
  { reason: /'source\b/, parameter: / source (?!\d+\.\d+\.\d+\.\d|\[)\S+/ },
  { reason: /\bnamespace\b/, parameter: / namespace \S+/ },
];
/** An alert with a line number and a reason. */
const ALERT_BY_LINE = /\[ALERT\].*?:(\d+)\] ?: (?:'server [^']*' : )?(.*)$/gm;
/** An alert from after parsing, which names the backend and server instead of a line. */
const ALERT_BY_NAME = /\[ALERT\].*? : \w+ '([^']*)', server '([^']*)' ?: ?(.*)$/gm;
const ALERT_ENDING_IN_LINE = /: (MUX protocol .*) at \[.*:(\d+)\]\.$/gm;
const SECTION_LINE = /^(?:backend|listen)[ \t]+(\S+)/;
/** After this long, the next update retries all rejected servers, because the cause may have been fixed. */
const RETRY_MS = 60_000;
const SHOWN_MAX = 5;

/** `labels` are the parameters that the line is written without. Null if the whole server is omitted. */
type Rejection = { readonly labels: readonly string[] | null; readonly message: string };

/** Tracks the servers that one HAProxy has rejected, and why. */
export class RejectedServers {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Keyed by `identityOf` of the server line. */
  readonly #reasons = new Map<string, Rejection>();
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
    return this.#current().map(({ message }) => message);
  }

  /** Describes the first few omitted servers. */
  get omitted(): readonly string[] {
    const all = this.#current()
      .filter(({ labels }) => labels === null)
      .map(({ message }) => message);
    return all.length <= SHOWN_MAX
      ? all
      : [...all.slice(0, SHOWN_MAX), `HAProxy rejected ${all.length} servers in total`];
  }

  /** Whether a file omits servers whose rejection is old, or unknown because of a restart. */
  isRetryDue(onDisk: string): boolean {
    return onDisk.search(REJECTED_LINE) >= 0 && (this.#reasons.size === 0 || this.#isExpired());
  }

  forgetIfExpired(isForced = false): void {
    // Labels do not expire: finding them again would delay each update by a validation.
    for (const [line, { labels }] of this.#reasons)
      if (isForced || (this.#isExpired() && (labels === null || !this.#renderedServers.has(line))))
        this.#reasons.delete(line);
  }

  /** Comments out the rejected servers and parameters in rendered text. */
  commentOut(text: string): string {
    this.#hasNewRejections = false;
    const rendered = new Set<string>();
    const result = text.replaceAll(SERVER_LINE, (line, indentation: string, server: string) => {
      const identity = identityOf(server);
      rendered.add(identity);
      const labels = this.#reasons.get(identity)?.labels;
      if (labels === undefined) return line;
      if (labels === null) return `${indentation}${REJECTED_PREFIX}${server}`;
      return (
        labels.reduce((rest, label) => rest.replace(label, ""), line) +
        RENDERED_MARK +
        server.replace(HEAD, "")
      );
    });
    this.#renderedServers = rendered;
    return result;
  }

  /** Records the servers of `text` that the validator's `output` rejects. @param running The running proxy's file. */
  recordAlerts(text: string, output: string, running = ""): void {
    const lines = text.split("\n");
    // Some reasons are on an indented line of their own.
    const alerts = output.replaceAll(": \n  ", ": ");
    const reasons = new Map<string, string>();
    for (const [, number, reason = ""] of alerts.matchAll(ALERT_BY_LINE))
      reasons.set(lines[Number(number) - 1] ?? "", reason);
    for (const [, reason = "", number] of alerts.matchAll(ALERT_ENDING_IN_LINE))
      reasons.set(lines[Number(number) - 1] ?? "", reason);
    for (const [, backend, server, reason = ""] of alerts.matchAll(ALERT_BY_NAME))
      reasons.set(findServerLine(lines, backend, server), reason);
    // If a file that all servers share breaks, omitting them would empty a backend that still works.
    const working = new Set(running.match(SERVER_LINE)?.map(identityOf));
    for (const section of text.split(/^(?:backend|listen)[ \t]/m)) {
      const servers = [...(section.match(SERVER_LINE) ?? [])];
      if (servers.every((line) => reasons.has(line)) && servers.some((line) => working.has(identityOf(line))))
        return;
    }
    for (const [line, reason] of reasons) this.#reject(line.trimStart(), reason.trim());
  }

  #reject(line: string, reason: string): void {
    const identity = identityOf(uncommentRejected(line));
    const { labels: known = [] } = this.#reasons.get(identity) ?? {};
    // A line that was not rendered belongs to the user's part of the file.
    if (!this.#renderedServers.has(identity) || known === null) return;
    if (this.#reasons.size === 0 || this.#isExpired()) this.#firstRejectedMs = this.#clock.monotonicMs();
    const [settings = ""] = line.split(" #");
    const found = LABELS.flatMap((each) =>
      each.reason.test(reason) ? (each.parameter.exec(settings)?.[0] ?? []) : [],
    );
    const labels = found.length === 0 ? null : [...known, ...found];
    const effect = labels === null ? "is omitted" : `runs without "${labels.join("").trim()}"`;
    this.#reasons.set(identity, {
      labels,
      message: `server ${declaredNameOf(line)} ${effect} because HAProxy rejected it: ${reason}`,
    });
    this.#hasNewRejections = true;
  }

  #current(): readonly Rejection[] {
    const current = [...this.#reasons].filter(([line]) => this.#renderedServers.has(line));
    // A server is rejected again in the checked copy of its backend, where only the line number differs.
    const byServer = current.map(([, each]) => [each.message.split(" because ")[0], each] as const);
    return [...new Map(byServer).values()];
  }

  #isExpired(): boolean {
    return this.#clock.monotonicMs() - this.#firstRejectedMs >= RETRY_MS;
  }
}

function findServerLine(lines: readonly string[], backend = "", server = ""): string {
  let section = "";
  return (
    lines.find((line) => {
      section = SECTION_LINE.exec(line)?.[1] ?? section;
      return section === backend && /^\s+server\s/.test(line) && declaredNameOf(line.trim()) === server;
    }) ?? ""
  );
}

/** The inverse of `RejectedServers.commentOut`. */
export function uncommentRejected(text: string): string {
  const restored = text.replaceAll(REJECTED_LINE, "$1");
  if (!text.includes(RENDERED_MARK)) return restored;
  return restored.replaceAll(SERVER_LINE, (line) => {
    const [, parameters] = line.split(RENDERED_MARK);
    return parameters === undefined ? line : `${HEAD.exec(line)?.[0]}${parameters}`;
  });
}

/** A server line without its weight and `disabled` flag, which change at run time. */
function identityOf(line: string): string {
  return line.replace(HEAD, "$1");
}
